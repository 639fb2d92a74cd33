package sinkwriter

import (
	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/model"
)

// convertToUpserts converts the atomic updates in a sink's input into upserts. It drops a retraction if the same update
// later inserts an element with the same key. The remaining retractions are deletions and get the update's timestamp.
// The key function appends an element's key to a byte slice.
//
//go:noinline
func convertToUpserts[T any](op *engine.Op, key func([]byte, *T) []byte, next engine.Emit[T]) engine.Emit[T] {
	type row struct {
		_    engine.Incomparable
		meta model.Meta
		v    T
	}
	var rows []row
	var keys atomicUpdateKeys
	op.OnUpdateEnd(func() {
		keys.finish()
		for i := range rows {
			r := &rows[i]
			if r.meta.Pane.Retraction {
				if keys.isReplaced(i) {
					continue
				}
				r.meta.Timestamp = max(r.meta.Timestamp, op.UpdateTime())
			}
			next(&r.meta, &r.v)
		}
		clear(rows)
		rows = rows[:0]
		if keys.reset(); cap(rows) > maxReusedUpdateLen {
			rows, keys = nil, atomicUpdateKeys{}
		}
	})
	return func(m *model.Meta, v *T) {
		if !op.InUpdate() {
			next(m, v)
			return
		}
		op.Enter(m, v)
		keys.add(key(keys.bytes, v), m.Pane.Retraction)
		rows = append(rows, row{meta: *m, v: *v})
	}
}

// maxReusedUpdateLen is the largest update buffer, in elements, that is kept for reuse.
const maxReusedUpdateLen = 4096

// atomicUpdateKeys are the keys of the elements of an atomic update, in order.
type atomicUpdateKeys struct {
	bytes []byte // concatenated keys
	ends  []int  // end offset of each key in bytes
	// lastInsert maps each key to the index of its last insertion. It is used only for updates of more than two
	// elements.
	lastInsert   map[string]int
	isRetraction []bool // whether the element is a retraction
}

// add records the key of the next element. The caller appends the key to k.bytes and passes the resulting slice.
func (k *atomicUpdateKeys) add(bytes []byte, retraction bool) {
	k.bytes, k.ends, k.isRetraction = bytes, append(k.ends, len(bytes)), append(k.isRetraction, retraction)
}

func (k *atomicUpdateKeys) keyAt(i int) []byte {
	from := 0
	if i > 0 {
		from = k.ends[i-1]
	}
	return k.bytes[from:k.ends[i]]
}

// finish must be called after the last key is added.
func (k *atomicUpdateKeys) finish() {
	if len(k.ends) <= 2 {
		return
	}
	if k.lastInsert == nil {
		k.lastInsert = map[string]int{}
	}
	for i, old := range k.isRetraction {
		if !old {
			k.lastInsert[string(k.keyAt(i))] = i
		}
	}
}

// isReplaced reports whether retraction i is followed by an insertion with the same key.
func (k *atomicUpdateKeys) isReplaced(i int) bool {
	switch len(k.ends) {
	case 1:
		return false
	case 2:
		return i == 0 && !k.isRetraction[1] && string(k.keyAt(0)) == string(k.keyAt(1))
	}
	last, ok := k.lastInsert[string(k.keyAt(i))]
	return ok && last > i
}

func (k *atomicUpdateKeys) reset() {
	clear(k.lastInsert)
	k.bytes, k.ends, k.isRetraction = k.bytes[:0], k.ends[:0], k.isRetraction[:0]
}
