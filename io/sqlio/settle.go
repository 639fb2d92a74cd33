package sqlio

import (
	"fmt"
	"hash/maphash"
	"reflect"
	"slices"

	"github.com/millrace/millrace/io/internal/commitbuffer"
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
	numbers            map[string]int32 // the index in keys, by encoded key
	keys               []keyRows
	keyOfChange        []int32
	scratch            []byte
}

// keyRows describes the changes of one key.
type keyRows struct {
	// inserted has the rows that the batch has inserted and not retracted.
	inserted           []insertedRow
	retractsEarlierRow bool
	lastChange         int32
}

type insertedRow struct {
	hash   uint64
	change int32
}

// newKeyIndex returns the index for rows of a model.KV type that can be encoded.
func newKeyIndex(row reflect.Type) *keyIndex {
	keyCoder, _ := coder.ForFirstField(row)
	rowCoder, _ := coder.ForType(row)
	return &keyIndex{keyCoder: keyCoder, rowCoder: rowCoder, seed: maphash.MakeSeed(), numbers: map[string]int32{}}
}

func (x *keyIndex) reset() {
	x.numbers = map[string]int32{}
	x.keys = nil
	x.keyOfChange = nil
}

// add records the next change of the batch, given pointers to its rows. The writer has already encoded them without an error.
func (x *keyIndex) add(kind transforms.ChangeKind, old, now any) {
	row := now
	if kind == transforms.Delete {
		row = old
	}
	x.scratch, _ = x.keyCoder.Append(x.scratch[:0], row)
	number, isKnown := x.numbers[string(x.scratch)]
	if !isKnown {
		number = int32(len(x.keys))
		x.numbers[string(x.scratch)] = number
		x.keys = append(x.keys, keyRows{})
	}
	k := &x.keys[number]
	k.lastChange = int32(len(x.keyOfChange))
	x.keyOfChange = append(x.keyOfChange, number)

	if kind != transforms.Insert {
		k.retract(x.hash(old))
	}
	if kind != transforms.Delete {
		k.inserted = append(k.inserted, insertedRow{x.hash(now), k.lastChange})
	}
}

func (x *keyIndex) hash(row any) uint64 {
	x.scratch, _ = x.rowCoder.Append(x.scratch[:0], row)
	return maphash.Bytes(x.seed, x.scratch)
}

func (k *keyRows) retract(hash uint64) {
	i := slices.IndexFunc(k.inserted, func(r insertedRow) bool { return r.hash == hash })
	if i < 0 {
		k.retractsEarlierRow = true
		return
	}
	k.inserted = slices.Delete(k.inserted, i, i+1)
}

// settle returns a batch in which the last change of each key has that key's row.
func (x *keyIndex) settle(changes [][]byte) ([][]byte, error) {
	settled := make([][]byte, 0, len(changes))
	for i, change := range changes {
		k := &x.keys[x.keyOfChange[i]]
		if len(k.inserted) > 1 {
			return nil, fmt.Errorf("%d rows have the same key, although the query's plan has one row per key; add SET plan_version = 2, and report this", len(k.inserted))
		}
		if len(k.inserted) == 0 && !k.retractsEarlierRow {
			continue
		}
		settled = append(settled, change)
		if int(k.lastChange) == i && len(k.inserted) == 1 && k.inserted[0].change != k.lastChange {
			settled = append(settled, changes[k.inserted[0].change])
		}
	}
	return settled, nil
}

// lastChanges returns the last change of each key. It bounds the batch of a job without checkpoints by the size of the result.
func lastChanges[T any](codec commitbuffer.Codec[transforms.Change[T]], changes [][]byte) (last [][]byte, _ error) {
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
