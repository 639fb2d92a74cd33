package sqlio

import (
	"context"
	"encoding/binary"
	"math"
	"strconv"
	"time"

	"github.com/millrace/millrace/internal/util/stalls"
	"github.com/millrace/millrace/io/internal/dbcatalog"
	"github.com/millrace/millrace/io/internal/grouping"
)

// This file reduces the changelog of a whole commit to its net difference.
//
// Each side of a change is an event: a row leaves its key, or is written to it. Grouping the events by key reveals the last
// one of each key. The result is a role for each event, so the rows stay in the prepared output and keep their order:
//
//	change             old side       new side
//	delete 1:a
//	update 2:b to 3:b  netDeletion    netWrite, newKey
//	insert 1:c                        stepWrite
//	update 1:c to 1:d                 netWrite
//
// Invariant: a key has either one netWrite or only deletions, so a key that stays in the result is not deleted.

// A role is the part that an event has in the net difference. Roles are bits, so that they form sets.
type role uint8

const (
	netWrite role = 1 << iota
	netDeletion
	// departure deletes the key unless another element has taken it over in an earlier commit; see [keyOwners].
	departure
	// stepWrite is an intermediate state. Only rows that exchange unique values need it.
	stepWrite
	// newKey accompanies the netWrite of a key that was not in the result, and that the table must hold apart from all others.
	newKey
	// transient accompanies the netDeletion of a key that was not in the result.
	transient

	deletions = netDeletion | departure
)

// A netDifference has the role of each event, by [eventIndex].
type netDifference struct {
	roles []role
	// gains has, for each netWrite, the change in the number of elements that have its key. It is nil for a mirror.
	gains []int8
	// allRoles is the union of roles.
	allRoles role
}

func eventIndex(position int, s side) int { return position*int(sides) + int(s) }

func (n *netDifference) has(roles role) bool { return n.allRoles&roles != 0 }

// A keyEvent is an event of a known key.
type keyEvent struct {
	index int
	// gain is 1 if an element arrives at the key, -1 if it leaves, and 0 if it is updated in place.
	gain int8
	// identity is the result of identify. It is 0 for a row that deletes its key whichever element has written it.
	identity uint64
}

func (e keyEvent) appendTo(dst []byte) []byte {
	dst = append(dst, byte(e.gain))
	dst = binary.AppendUvarint(dst, uint64(e.index))
	return binary.AppendUvarint(dst, e.identity)
}

func decodeKeyEvent(b []byte) keyEvent {
	index, n := binary.Uvarint(b[1:])
	identity, _ := binary.Uvarint(b[1+n:])
	return keyEvent{index: int(index), gain: int8(b[0]), identity: identity}
}

// maxEventBytes is the memory for the events of a commit, about a million. Further ones go to a temporary file.
const maxEventBytes = 16 << 20

// A netter computes a netDifference.
type netter struct {
	netDifference
	keys *upsertPlan
	// tracksOwners is set unless a transform upstream resolves the rows that share a key.
	tracksOwners bool
	// deletesLate is set if deletions follow the writes, so that a key can have steps before its deletion.
	deletesLate bool
	// isCompacted is set if the writer may have removed the insertions of keys.
	isCompacted bool
	events      *grouping.Buffer
	scratch     []byte
}

// computeNet nets the table's chunks.
func (t *tableCommit) computeNet(ctx context.Context, tempDir string) (*netDifference, error) {
	n := &netter{keys: t.table, tracksOwners: t.tracksOwners(), deletesLate: t.deletesLate(), events: grouping.New(maxEventBytes, tempDir)}
	n.isCompacted = t.useSingleTransaction.Load()
	defer n.events.Close()

	err := t.eachElement(t.chunks, everyPosition, func(position int, _ rowID, element any) error {
		if position%maxChunkRows == maxChunkRows-1 {
			stalls.ReportProgress(ctx)
			if ctx.Err() != nil {
				return ctx.Err()
			}
		}
		return n.addChange(t.rowOf(element, oldSide), t.rowOf(element, newSide))
	})
	if err != nil {
		return nil, err
	}
	if err := n.assignRoles(); err != nil {
		return nil, err
	}
	for _, r := range n.roles {
		n.allRoles |= r
	}
	return new(n.netDifference), nil
}

// addChange adds the events of the next change.
func (n *netter) addChange(old, now tableRow) error {
	leaves := keyEvent{index: len(n.roles), gain: -1}
	arrives := keyEvent{index: len(n.roles) + 1, gain: 1}
	n.roles = append(n.roles, 0, 0)

	// No row was written with a NULL key, so an old row with such a key needs no deletion.
	oldKey := n.keyOf(old.row)
	key := n.keyOf(now.row)
	if oldKey == key {
		arrives.gain = 0
	} else if oldKey != "" {
		if n.tracksOwners && n.keys.isIdentifiable(old) {
			leaves.identity = identify(old.value)
		}
		if err := n.addEvent(oldKey, leaves); err != nil {
			return err
		}
	}

	switch {
	case now.row == nil:
		return nil
	case key == "": // writing the row reports its invalid key
		n.roles[arrives.index] = netWrite
		return nil
	case n.tracksOwners:
		arrives.identity = identify(now.value)
	}
	return n.addEvent(key, arrives)
}

// keyOf is keyOrEmpty, with the nanoseconds of times, which only SQLite stores.
func (n *netter) keyOf(row any) string {
	key := n.keys.keyOrEmpty(row)
	if key == "" || n.keys.dialect != dbcatalog.SQLite {
		return key
	}
	for _, i := range n.keys.keyFieldIndexes {
		if t, isTime := n.keys.driverValue(row, i).(time.Time); isTime {
			key += strconv.Itoa(t.Nanosecond()) + ","
		}
	}
	return key
}

func (n *netter) addEvent(key string, e keyEvent) error {
	n.scratch = append(n.scratch[:0], key...)
	n.scratch = e.appendTo(n.scratch)
	return n.events.Add(n.scratch[:len(key)], n.scratch[len(key):])
}

func (n *netter) assignRoles() error {
	if n.tracksOwners {
		n.gains = make([]int8, len(n.roles))
	}
	var events []keyEvent
	return n.events.Each(func(encoded [][]byte) {
		events = events[:0]
		for _, e := range encoded {
			events = append(events, decodeKeyEvent(e))
		}
		n.assignRolesOfKey(events)
	})
}

// assignRolesOfKey takes all events of one key, in order.
func (n *netter) assignRolesOfKey(events []keyEvent) {
	lastWrite := -1
	deletion := -1
	gain := 0
	for i, e := range events {
		gain += int(e.gain)
		switch {
		case e.gain >= 0:
			lastWrite = i
			deletion = -1
		case e.identity == 0, lastWrite >= 0 && e.identity == events[lastWrite].identity:
			deletion = i
		}
	}

	switch {
	case deletion >= 0:
		// The deletion remains also after an insertion, because the table may have had the key before the job.
		n.roles[events[deletion].index] = netDeletion
		if gain >= 0 {
			n.roles[events[deletion].index] |= transient
		}
		if n.deletesLate {
			n.assignSteps(events[:deletion])
		}
	case lastWrite >= 0:
		index := events[lastWrite].index
		n.roles[index] = netWrite
		if gain > 0 || n.isCompacted {
			n.roles[index] |= newKey
		}
		n.assignSteps(events[:lastWrite])
		if n.tracksOwners {
			n.gains[index] = int8(min(max(gain, math.MinInt8), math.MaxInt8))
		}
	default:
		for _, e := range events {
			n.roles[e.index] = departure
		}
	}
}

func (n *netter) assignSteps(events []keyEvent) {
	for _, e := range events {
		if e.gain >= 0 {
			n.roles[e.index] = stepWrite
		}
	}
}
