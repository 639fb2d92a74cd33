// Package reloads makes a side input of periodic loads send and save only the rows that change. A connector passes its loads
// through [Mark] to transforms.AsSingleton. The graph and its schemas are those of any other singleton.
//
// Invariant: a task first sends a whole load, which replaces all rows. It sends differences only under
// [engine.Config.OwnsSplits], so each applies to the rows that the side input has, and the previous load need not be saved.
package reloads

import (
	"cmp"
	"encoding/binary"
	"maps"
	"reflect"
	"slices"
	"sync"
	"sync/atomic"
	"weak"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/engine/sideinput"
	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/coder"
)

// A Table holds the parts of a singleton that differ for loads.
type Table struct {
	// View is a [sideinput.SideView] of the map type.
	View any
	// Differ turns loads into the elements of the view's panes, all with the key struct{}{}.
	Differ engine.FuseFunc
}

// Mark declares that each element of c has all rows of a table, and returns c. One task must emit all elements, in the global
// window, with a trigger that fires a discarding pane for each. They may feed only one side input.
func Mark[K comparable, V any](c model.PCollection[map[K]V]) model.PCollection[map[K]V] {
	values, err := coder.ForType(reflect.TypeFor[V]())
	if err != nil || c.Collection() == nil { // AsSingleton reports the error
		return c
	}

	// A difference can replace a row only if its decoded key is == to the stored one.
	keys, err := coder.ForKeyType(reflect.TypeFor[K]())
	if err != nil || !isComparedByValue(reflect.TypeFor[K]()) {
		return c
	}
	hash, err := coder.HashOf[K]()
	if err != nil {
		return c
	}

	equal := func(a, b *V) bool {
		isEqual, err := values.Equal(a, b)
		return isEqual && err == nil // saving the row reports the error
	}
	plan.Annotate(c.Collection().Producer, plan.EmitsLoads{Table: &Table{
		View: sideinput.NewLoadsView(sideinput.LoadFuncs[K, V]{
			Equal:      equal,
			AppendRow:  func(dst []byte, key *K, value *V) []byte { return appendRow(dst, keys, values, key, value) },
			SortedKeys: func(rows map[K]V) []K { return keysByHash(rows, hash) },
			ShareRow:   new(weakPool[sideinput.LoadedRow[K, V]]).get,
			ShareMap:   new(weakPool[map[K]V]).get,
		}),
		Differ: func(op *engine.Op, outs [][]any) any {
			d := &differ[K, V]{op: op, equal: equal, next: engine.Tee[model.KV[struct{}, map[K]V]](outs[0])}
			return engine.Emit[map[K]V](d.receive)
		},
	}})
	return c
}

// Of returns the table of a collection that [Mark] has returned, or nil.
func Of(c model.Input) *Table {
	if c.Collection() == nil {
		return nil
	}
	table, _ := plan.LoadedTableOf(c.Collection().Producer).(*Table)
	return table
}

// isComparedByValue reports whether t has no pointers, which includes the zone of a time, and no floats, which may be NaN.
func isComparedByValue(t reflect.Type) bool {
	switch t.Kind() {
	case reflect.Pointer, reflect.Interface, reflect.Float32, reflect.Float64, reflect.Complex64, reflect.Complex128:
		return false
	case reflect.Array:
		return isComparedByValue(t.Elem())
	case reflect.Struct:
		for i := range t.NumField() {
			if !isComparedByValue(t.Field(i).Type) {
				return false
			}
		}
	}
	return true
}

// keysByHash returns the keys in the order of their hashes, which is the same in all processes.
func keysByHash[K comparable, V any](rows map[K]V, hash func(*K) uint64) []K {
	keys := slices.AppendSeq(make([]K, 0, len(rows)), maps.Keys(rows))
	if len(keys) < 2 {
		return keys
	}

	type hashedKey struct {
		hash uint64
		key  K
	}
	hashed := make([]hashedKey, len(keys))
	for i := range keys {
		hashed[i] = hashedKey{hash(&keys[i]), keys[i]}
	}
	slices.SortFunc(hashed, func(a, b hashedKey) int { return cmp.Compare(a.hash, b.hash) })
	for i := range hashed {
		keys[i] = hashed[i].key
	}
	return keys
}

// unencodableRows counts the rows whose encoding has failed.
var unencodableRows atomic.Uint64

// appendRow appends the encoding of a row, which is also what the comparison of rows uses.
func appendRow(dst []byte, keys, values *coder.Untyped, key, value any) []byte {
	row, err := keys.Append(append(dst, 0), key)
	if err == nil {
		row, err = values.Append(row, value)
	}
	if err != nil { // saving the row reports the error; until then, the row must not pass for another one
		return binary.AppendUvarint(append(dst, 1), unencodableRows.Add(1))
	}
	return row
}

// A differ compares each load with the previous one of its task.
type differ[K comparable, V any] struct {
	op       *engine.Op
	equal    func(a, b *V) bool
	next     engine.Emit[model.KV[struct{}, map[K]V]]
	previous map[K]V // nil if the next load must be sent whole
}

func (d *differ[K, V]) receive(m *model.Meta, load *map[K]V) {
	d.op.Enter(m, load)
	if d.previous != nil {
		d.sendDifference(m, *load)
	} else {
		d.send(m, *load)
	}
	if d.op.Config().OwnsSplits {
		d.previous = *load
	}
}

func (d *differ[K, V]) sendDifference(m *model.Meta, load map[K]V) {
	changed, deleted := d.compare(load)
	switch size := len(changed) + len(deleted); {
	case size == 0:
	case size >= len(load):
		d.send(m, load)
	default:
		// The trigger fires after an atomic update, so both maps arrive in one pane.
		d.op.BeginUpdate(model.MinTimestamp)
		d.send(m, changed)
		d.send(m, deleted)
		d.op.EndUpdate()
	}
}

func (d *differ[K, V]) compare(load map[K]V) (changed, deleted map[K]V) {
	changed = map[K]V{}
	deleted = map[K]V{}

	// The rows are declared once, because they escape.
	var key K
	var before, now V
	var existed bool
	for key, now = range load {
		before, existed = d.previous[key]
		if !existed || !d.equal(&before, &now) {
			changed[key] = now
		}
	}
	for key, before = range d.previous {
		if _, stays := load[key]; !stays {
			deleted[key] = before
		}
	}
	return changed, deleted
}

func (d *differ[K, V]) send(m *model.Meta, rows map[K]V) {
	d.next(m, &model.KV[struct{}, map[K]V]{Value: rows})
}

// A weakPool holds the rows or maps that the tasks of a process share. Its pointers are weak, so a task need not release a
// value when it fails. The zero value is empty.
type weakPool[T any] struct {
	mu       sync.Mutex
	byDigest map[sideinput.Digest]weak.Pointer[T]
	pruneAt  int // the size at which collected values are next removed
}

func (p *weakPool[T]) get(digest sideinput.Digest, build func() *T) *T {
	p.mu.Lock()
	defer p.mu.Unlock()
	if value := p.byDigest[digest].Value(); value != nil {
		return value
	}

	if p.byDigest == nil {
		p.byDigest = map[sideinput.Digest]weak.Pointer[T]{}
	}
	if len(p.byDigest) >= p.pruneAt {
		maps.DeleteFunc(p.byDigest, func(_ sideinput.Digest, value weak.Pointer[T]) bool { return value.Value() == nil })
		p.pruneAt = 2 * len(p.byDigest)
	}
	value := build()
	p.byDigest[digest] = weak.Make(value)
	return value
}
