package keyholders

import (
	"slices"

	"github.com/millrace/millrace/internal/sql/value"
	"github.com/millrace/millrace/model"
)

// A keyState is the state of one declared key. It is a stored format, as are the types of its fields.
type keyState struct {
	// Holders is in the order of arrival.
	Holders []holder
	// Early has the departures that have matched no holder. Kafka spreads records without keys over the partitions, so the
	// arrival may still follow.
	Early []earlyDeparture
	// Floor is a timestamp that the table's row has instead of its own, earlier one. It is nil for most keys.
	Floor *model.Timestamp
	// SharesRecordKey is set once a row has left a record key to one that arrived later. It outlasts the holders, because
	// Debezium may repeat the later row's whole history, and the departure, without the earlier row's arrival.
	SharesRecordKey bool
}

// A holder is a row of the source that has the key.
type holder struct {
	// Row is the version with the latest timestamp, At. The other fields describe the last event.
	Row value.Row
	At  model.Timestamp

	Identity                          Identity
	RecordKey, Partition, Transaction uint64
	Sent                              model.Timestamp
	// Twins counts the further rows that are equal in all columns, and Events has the IDs of the events that were counted.
	Twins  int
	Events []uint64
	// HasOutlasted is set if another row of the partition has left the key. Debezium may repeat that departure without the
	// arrival of this row, so only a departure that matches this row may remove it.
	HasOutlasted bool
}

// snapshotTransaction is the Transaction of a row in a snapshot.
const snapshotTransaction = 1

type earlyDeparture struct {
	Identity  Identity
	Partition uint64
	Sent, At  model.Timestamp
}

// A Change is the arrival of a row at its key, or its departure if Deleted is set.
type Change struct {
	// Row has at least the key. In the departure of a Move, it is the former row.
	Row     value.Row
	Deleted bool
	Event   Event
}

// An Upsert is a row of the table, or the deletion of its key.
type Upsert struct {
	Row     value.Row
	Deleted bool
	// IsConditional is set for a deletion that applies only if the table has Row. The key has no known holder, but the table
	// may have a row from before the holders were stored: either the one that leaves, or one that has taken its key.
	IsConditional bool
}

// An outcome is the effect of a change. The table is unchanged if the upsert has no row.
type outcome struct {
	Upsert
	at    model.Timestamp
	doubt doubt
}

// A doubt is a choice between two histories that have the same events.
type doubt uint8

const (
	noDoubt doubt = iota
	assumedTruncated
	assumedSameRow
	assumedOtherRow
	assumedShared
	assumedPresent
	assumedUnheld
	assumedAllRows
	foundTruncated
	doubts
)

// apply applies a change with the given timestamp. The outcome never has an earlier one.
func (s *keyState) apply(c *Change, at model.Timestamp) outcome {
	switch {
	case c.Event.IsUnique:
		at = s.atLeastFloor(at)
		*s = keyState{}
		return outcome{Upsert: Upsert{Row: c.Row, Deleted: c.Deleted}, at: at}
	case c.Deleted:
		return s.depart(c, at)
	}
	return s.arrive(c, at)
}

func (s *keyState) isEmpty() bool {
	return len(s.Holders) == 0 && len(s.Early) == 0 && s.Floor == nil && !s.SharesRecordKey
}

func (s *keyState) atLeastFloor(at model.Timestamp) model.Timestamp {
	if s.Floor == nil {
		return at
	}
	return max(at, *s.Floor)
}

// A version is a row with its timestamp. The row is "" if there is none.
type version struct {
	row value.Row
	at  model.Timestamp
}

var noVersion = version{at: model.MinTimestamp}

// latest returns the row that the table has: the last of those with the latest timestamp.
func (s *keyState) latest() version {
	found := noVersion
	for i := range s.Holders {
		if h := &s.Holders[i]; h.At >= found.at {
			found = version{h.Row, h.At}
		}
	}
	return found
}

// remove removes the holders that match, and returns the latest of their rows.
func (s *keyState) remove(matches func(i int, h *holder) bool) version {
	removed := noVersion
	kept := s.Holders[:0]
	for i := range s.Holders {
		h := &s.Holders[i]
		if !matches(i, h) {
			kept = append(kept, *h)
		} else if h.At >= removed.at {
			removed = version{h.Row, h.At}
		}
	}
	clear(s.Holders[len(kept):])
	s.Holders = kept
	return removed
}

func (s *keyState) arrive(c *Change, at model.Timestamp) outcome {
	e := &c.Event
	shown := s.latest()
	arrived := holder{Row: c.Row, At: at, Identity: e.After, RecordKey: e.RecordKey, Partition: e.Partition, Transaction: e.Transaction, Sent: e.Sent}

	r := release{removed: noVersion}
	switch e.Kind {
	case Insert:
		before := len(s.Holders)
		if e.HasKey {
			s.forgetTruncated(e)
		}
		if len(s.Holders) < before {
			r.doubt = foundTruncated
		}
	case Update:
		r = s.release(e, at)
	case Snapshot:
		// A snapshot has committed rows, so every earlier holder has left.
		arrived.Transaction = snapshotTransaction
		r.removed = s.remove(func(_ int, h *holder) bool { return h.Partition == e.Partition || h.Sent < e.Sent || h.isArrivalOf(e) })
	}

	if s.hasLeftEarly(e) {
		if s.latest() == shown {
			return outcome{doubt: r.doubt}
		}
		return s.replace(shown, c.Row, at, r.doubt)
	}

	// Repeated events may have given an equal holder the version of a row that was deleted before this insert.
	equal := s.absorbEqualRow(&arrived, e)
	if e.Kind == Insert && e.HasKey {
		if equal.at > at {
			s.Floor = new(s.atLeastFloor(equal.at))
		}
		equal = noVersion
	}

	// As in the table, a version does not replace one with a later timestamp.
	arrived.keepLater(r.removed)
	arrived.keepLater(equal)
	s.Holders = append(s.Holders, arrived)

	// The table ignores an older version, but a temporal join needs it.
	if s.latest().at == at {
		at = s.atLeastFloor(at)
	}
	return outcome{Upsert{Row: c.Row}, at, r.doubt}
}

func (h *holder) keepLater(v version) {
	if v.at > h.At {
		h.Row = v.row
		h.At = v.at
	}
}

func (h *holder) isArrivalOf(e *Event) bool { return h.Identity == e.After && h.hasRecordKeyOf(e) }

func (h *holder) hasRecordKeyOf(e *Event) bool {
	return h.RecordKey == e.RecordKey || h.RecordKey == 0 || e.RecordKey == 0
}

// wasCommittedBefore reports whether h is known to have held the key at a commit that precedes e.
func (h *holder) wasCommittedBefore(e *Event) bool {
	areKnown := h.Transaction != 0 && e.Transaction != 0
	return h.Partition == e.Partition && (h.Transaction == snapshotTransaction || areKnown && h.Transaction != e.Transaction)
}

// hasLeftEarly reports whether the departure of an arriving row has been read already, and forgets that departure.
func (s *keyState) hasLeftEarly(e *Event) bool {
	i := slices.IndexFunc(s.Early, func(d earlyDeparture) bool {
		return d.Partition != e.Partition && d.Sent >= e.Sent && d.Identity.agrees(e.After)
	})
	if i >= 0 {
		s.Early = slices.Delete(s.Early, i, i+1)
	}
	return i >= 0
}

// absorbEqualRow merges the holder that equals an arriving row into that row, and returns the holder's version.
func (s *keyState) absorbEqualRow(arrived *holder, e *Event) version {
	removed := s.remove(func(_ int, h *holder) bool {
		if !h.isArrivalOf(e) {
			return false
		}
		arrived.Events = h.Events
		arrived.Twins = h.Twins
		switch {
		case slices.Contains(h.Events, e.ID):
		case e.HasKey && h.wasCommittedBefore(e):
			// The holder was one row at its commit, however often it had been loaded.
			arrived.Events = nil
			arrived.Twins = 1
		default:
			arrived.Twins++
		}
		return true
	})
	if !slices.Contains(arrived.Events, e.ID) {
		arrived.Events = append(arrived.Events, e.ID)
	}
	return removed
}

func (s *keyState) depart(c *Change, at model.Timestamp) outcome {
	e := &c.Event
	shown := s.latest()
	r := s.release(e, at)

	switch remaining := s.latest(); {
	case e.Kind == Skipped && remaining == noVersion:
		// The row becomes an unknown holder.
		return outcome{}
	case e.Kind == Move && shown == noVersion:
		// The table gives its row this timestamp, whether or not the deletion applies.
		at = s.atLeastFloor(at)
		s.Floor = new(at)
		return outcome{Upsert: Upsert{Row: c.Row, Deleted: true, IsConditional: true}, at: at, doubt: assumedUnheld}
	case remaining != noVersion && remaining == shown && (r.isKnown || e.Kind == Tombstone):
		return outcome{doubt: r.doubt}
	}

	// The latest holder has left, or an unknown one, whose timestamp may have been later still.
	return s.replace(shown, c.Row, at, r.doubt)
}

// replace returns the outcome that replaces the table's row by the latest holder, or deletes the key.
func (s *keyState) replace(shown version, key value.Row, at model.Timestamp, d doubt) outcome {
	at = s.atLeastFloor(max(at, shown.at))
	if len(s.Holders) == 0 {
		s.Floor = nil
		return outcome{Upsert{Row: key, Deleted: true}, at, d}
	}
	s.Floor = new(at)
	return outcome{Upsert{Row: s.latest().row}, at, d}
}
