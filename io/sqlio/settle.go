package sqlio

import (
	"encoding/binary"
	"fmt"
	"hash/maphash"
	"math"
	"reflect"
	"slices"

	"github.com/millrace/millrace/io/internal/commitbuffer"
	"github.com/millrace/millrace/io/internal/grouping"
	"github.com/millrace/millrace/model/coder"
	"github.com/millrace/millrace/transforms"
)

// A commit takes the last change of each key. This file prepares a batch for that, in the two cases that need it.

// A keyIndex follows the rows of each key in the batch that a writer is building.
//
// If the input has one row per key at each checkpoint, no transform upstream needs to store its rows; see
// [mirror.UniqueKeySink]. In between, the changes of a key arrive in any order, because a row that moves to another join key
// is inserted by one task and retracted by another. A retraction still never precedes its own row:
//
//	changes in the batch   the key's row afterwards
//	+b -a                  b, which is written again after the deletion
//	+b -b                  as before: the key may have another row, so both changes are removed
//	+b -a -b               none, because -a has retracted the row from before the batch
type keyIndex struct {
	keyCoder, rowCoder *coder.Untyped
	seed               maphash.Seed
	// events has an encoded rowEvent for each side of each change. It is smaller than the batch, and never spills.
	events       *grouping.Buffer
	changes      int
	key, scratch []byte
}

// A rowEvent inserts or retracts a row.
type rowEvent struct {
	rowHash uint64
	index   int // see eventIndex
}

func (e rowEvent) change() int { return e.index / int(sides) }

// newKeyIndex returns the index for rows of a model.KV type that can be encoded.
func newKeyIndex(row reflect.Type) *keyIndex {
	keyCoder, _ := coder.ForFirstField(row)
	rowCoder, _ := coder.ForType(row)
	return &keyIndex{keyCoder: keyCoder, rowCoder: rowCoder, seed: maphash.MakeSeed(), events: grouping.New(math.MaxInt, "")}
}

// add records the next change of the batch, given pointers to its rows.
func (x *keyIndex) add(kind transforms.ChangeKind, old, now any) {
	if kind != transforms.Insert {
		x.addEvent(oldSide, old)
	}
	if kind != transforms.Delete {
		x.addEvent(newSide, now)
	}
	x.changes++
}

// addEvent cannot fail, because the writer has already encoded the row.
func (x *keyIndex) addEvent(s side, row any) {
	x.key, _ = x.keyCoder.Append(x.key[:0], row)
	x.scratch, _ = x.rowCoder.Append(x.scratch[:0], row)
	rowHash := maphash.Bytes(x.seed, x.scratch)
	x.scratch = binary.LittleEndian.AppendUint64(x.scratch[:0], rowHash)
	x.scratch = binary.AppendUvarint(x.scratch, uint64(eventIndex(x.changes, s)))
	_ = x.events.Add(x.key, x.scratch)
}

func decodeRowEvent(b []byte) rowEvent {
	index, _ := binary.Uvarint(b[8:])
	return rowEvent{binary.LittleEndian.Uint64(b), int(index)}
}

// remainingRows appends the rows that the events of a key insert and do not retract.
func remainingRows(inserted []rowEvent, events [][]byte) (_ []rowEvent, retractsEarlierRow bool) {
	for _, encoded := range events {
		e := decodeRowEvent(encoded)
		if e.index == eventIndex(e.change(), newSide) {
			inserted = append(inserted, e)
		} else if i := slices.IndexFunc(inserted, func(r rowEvent) bool { return r.rowHash == e.rowHash }); i >= 0 {
			inserted = slices.Delete(inserted, i, i+1)
		} else {
			retractsEarlierRow = true
		}
	}
	return inserted, retractsEarlierRow
}

// settle modifies the batch, so that the last change of each key has that key's row. It empties the index.
func (x *keyIndex) settle(changes [][]byte) (_ [][]byte, err error) {
	var rows []rowEvent
	var repeated []int
	_ = x.events.Each(func(events [][]byte) { // it has no file to read
		var retractsEarlierRow bool
		rows, retractsEarlierRow = remainingRows(rows[:0], events)
		switch {
		case len(rows) > 1:
			err = fmt.Errorf("%d rows have the same key, although the query's plan has one row per key; write a column c of the key as coalesce(c, c), and report this", len(rows))
		case len(rows) == 1 && rows[0] != decodeRowEvent(events[len(events)-1]):
			repeated = append(repeated, rows[0].change())
		case len(rows) == 0 && !retractsEarlierRow:
			for _, e := range events {
				changes[decodeRowEvent(e).change()] = nil
			}
		}
	})
	x.events = grouping.New(math.MaxInt, "")
	x.changes = 0

	slices.Sort(repeated)
	for _, i := range repeated {
		changes = append(changes, changes[i])
	}
	return slices.DeleteFunc(changes, func(c []byte) bool { return c == nil }), err
}

// lastChanges returns the last change of each key. It bounds the batch of a job without checkpoints by the size of the result.
func lastChanges[T any](codec commitbuffer.Codec, changes [][]byte) (last [][]byte, _ error) {
	isSeen := map[any]bool{}
	for _, encoded := range slices.Backward(changes) {
		var c transforms.Change[T]
		if err := codec.Decode(encoded, &c); err != nil {
			return nil, err
		}
		if key := any(rowWithKey(&c)).(keyed).AnyKey(); !isSeen[key] {
			isSeen[key] = true
			last = append(last, encoded)
		}
	}
	slices.Reverse(last)
	return last, nil
}

// rowWithKey returns the new row of a change, or else its old row.
func rowWithKey[T any](c *transforms.Change[T]) *T {
	if c.Kind == transforms.Delete {
		return &c.Old
	}
	return &c.New
}
