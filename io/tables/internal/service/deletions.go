package service

import (
	"maps"
	"unsafe"

	"github.com/millrace/millrace/internal/sql/expr"
	"github.com/millrace/millrace/internal/sql/script"
	"github.com/millrace/millrace/internal/sql/value"
	"github.com/millrace/millrace/model"
)

// A deletionTimer assigns timestamps to the deletions of one split, for a temporal join.
//
// A deletion has no event-time column, so it takes the time at which its message says that it has happened. It does not
// advance the watermark, because the clock of the messages may be far ahead of the column, as when history is loaded.
//
// Invariant: a deletion is not late, and is not earlier than a preceding row of its key. It therefore always applies.
type deletionTimer struct {
	table     *script.Table
	eventTime expr.Eval
	// restored is the latest event time before the reader was opened. The keys of those rows are unknown.
	restored model.Timestamp
	// recent has the latest timestamp of each key, if that may be ahead of the watermark.
	recent map[value.Row]model.Timestamp
	// pruneAt is the size of recent at which it is pruned next.
	pruneAt int
}

// minPruneSize keeps a small map from being scanned for each row.
const minPruneSize = 1024

// newDeletionTimer returns nil unless a temporal join reads the table by an event-time column. Other queries need only the
// order of the changes, which must not depend on the clock of the messages.
func newDeletionTimer(t *script.Table, restored model.Timestamp) *deletionTimer {
	if t.EventTime == nil || !t.IsJoinedAsOf() {
		return nil
	}
	return &deletionTimer{table: t, eventTime: t.EventTime(columnsOf(t)), restored: restored, recent: map[value.Row]model.Timestamp{}}
}

// timestampOf returns the timestamp of a row or a deletion. The argument at is the event time of a row, and the watermark
// for a deletion. The argument latest is the latest event time of the split.
func (d *deletionTimer) timestampOf(e *Element, at, latest model.Timestamp) model.Timestamp {
	if !e.Deleted {
		d.remember(e, at, latest)
		return at
	}

	earliest := at
	if d.table.Delay == 0 {
		earliest = latest
	} else if previous, ok := d.recent[normalizedKey(d.table, e.Row)]; ok {
		earliest = max(earliest, previous)
	}

	// The clock of such a message is behind the column, so only its position in the split shows when it has happened.
	stated := d.statedTime(e)
	if stated < earliest {
		return latest
	}
	return max(stated, d.restored)
}

// remember records the timestamp of a row, and forgets the keys whose rows the watermark has passed.
func (d *deletionTimer) remember(e *Element, at, latest model.Timestamp) {
	// Without a delay, no row is ahead of the watermark.
	if d.table.Delay == 0 {
		return
	}
	key := normalizedKey(d.table, e.Row)
	if previous, ok := d.recent[key]; !ok || at > previous {
		d.recent[key] = at
	}

	if len(d.recent) >= d.pruneAt {
		watermark := latest.Add(-d.table.Delay)
		maps.DeleteFunc(d.recent, func(_ value.Row, at model.Timestamp) bool { return at < watermark })
		d.pruneAt = max(2*len(d.recent), minPruneSize)
	}
}

// statedTime returns the time of a deletion according to its message, or NoTimestamp.
func (d *deletionTimer) statedTime(e *Element) model.Timestamp {
	switch {
	case e.MovedAt != 0 && d.advancesEventTime(e):
		// The row leaves one key exactly when it takes the other.
		return e.MovedAt
	case e.ChangedAt == 0:
		return model.NoTimestamp
	case d.table.HasLocalEventTime:
		return model.Timestamp(value.ToLocal(int64(e.ChangedAt), d.table.Zone))
	}
	return e.ChangedAt
}

// advancesEventTime reports whether a change of the key is known to have increased the event time of its row.
func (d *deletionTimer) advancesEventTime(e *Element) bool {
	var former value.Value
	err := value.Try(func() { former = d.eventTime(unsafe.Pointer(e)) }) // the former row may lack the column
	return err == nil && model.Timestamp(former.N) < e.MovedAt
}
