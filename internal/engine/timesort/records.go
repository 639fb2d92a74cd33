package timesort

import (
	"cmp"
	"reflect"
	"slices"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/state/backend"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/coder"
)

// typedRecords implements [records] for the elements of a keyed operator.
type typedRecords[K comparable, V any] struct {
	sorter *sorter
	// isSorted, if not nil, selects the values that may wait in the queue.
	isSorted func(*V) bool
	// emit emits the values of a key, in arrival order. The meta has their timestamp and window. It must not keep the slice.
	emit  func(m *model.Meta, key K, values []V)
	sizer sizer

	waiting     []engine.KeyedElement[K, V]
	freeIndexes []int
	toBacking   engine.Records[engine.KeyedElement[K, V]]

	// The current group. Its keys are numbered in order of arrival, and the first ones have been emitted.
	keys     backend.Index[K]
	values   [][]V
	keyCount int
	emitted  int
	meta     model.Meta
	current  currentKey
}

func newTypedRecords[K comparable, V any](s *sorter) *typedRecords[K, V] {
	record := reflect.TypeFor[engine.KeyedElement[K, V]]()
	return &typedRecords[K, V]{sorter: s, sizer: newSizer(s.op, reflect.TypeFor[K](), reflect.TypeFor[V](), record)}
}

// waits reports whether r belongs in the queue: the backing operator would emit it exactly when the watermark passes it.
func (t *typedRecords[K, V]) waits(r *engine.KeyedElement[K, V]) bool {
	// A value at the last instant of its window, or beyond, may be emitted when the window expires.
	at := r.Meta.Timestamp
	return at >= t.sorter.watermark && at < r.Meta.Window.MaxTimestamp() && (t.isSorted == nil || t.isSorted(&r.Value))
}

func (t *typedRecords[K, V]) anyWaits(batch any) bool {
	rows := batch.(*engine.Records[engine.KeyedElement[K, V]]).Rows
	for i := range rows {
		if t.waits(&rows[i]) {
			return true
		}
	}
	return false
}

func (t *typedRecords[K, V]) receive(batch any) {
	s := t.sorter
	rows := batch.(*engine.Records[engine.KeyedElement[K, V]]).Rows
	for i := range rows {
		if s.op.Failed() || s.op.StopsBefore(batch, i) {
			return
		}

		r := &rows[i]
		if !t.waits(r) {
			// An operator does not pause before the first record of a batch.
			t.toBacking.Rows = append(t.toBacking.Rows, *r)
			s.Receiver.Receive(0, &t.toBacking)
			t.toBacking.Reset()
			continue
		}

		t.meta = model.Meta{Timestamp: r.Meta.Timestamp, Window: r.Meta.Window}
		s.op.Enter(&t.meta, r) // the type may have its own encoder
		record := slot{index: len(t.waiting), bytes: t.sizer.bytesOf(&r.Key, &r.Value)}
		if last := len(t.freeIndexes) - 1; last >= 0 {
			record.index = t.freeIndexes[last]
			t.freeIndexes = t.freeIndexes[:last]
			t.waiting[record.index] = *r
		} else {
			if n := len(t.waiting); n == cap(t.waiting) { // append would grow a large slice by a quarter at a time
				t.waiting = append(make([]engine.KeyedElement[K, V], 0, max(1, 2*n)), t.waiting...)
			}
			t.waiting = append(t.waiting, *r)
		}
		s.enqueue(r.Meta.Timestamp, r.Meta.Window, record)
	}
}

func (t *typedRecords[K, V]) sortByKey(indexes []int) {
	keyed := make([]hashedIndex, len(indexes))
	for position, i := range indexes {
		keyed[position] = hashedIndex{hash: t.waiting[i].Hash, position: position, index: i}
	}
	sortByHash(keyed)
	for position := range keyed {
		indexes[position] = keyed[position].index
	}
}

// A hashedIndex is a waiting record, with the hash of its key and its position in the queue.
type hashedIndex struct {
	hash            uint64
	position, index int
}

func sortByHash(list []hashedIndex) {
	slices.SortFunc(list, func(a, b hashedIndex) int { return cmp.Or(cmp.Compare(a.hash, b.hash), a.position-b.position) })
}

func (t *typedRecords[K, V]) deliver(indexes []int) {
	for _, i := range indexes {
		t.toBacking.Rows = append(t.toBacking.Rows, t.waiting[i])
	}
	t.free(indexes)
	t.sorter.Receiver.Receive(0, &t.toBacking)
	t.toBacking.Reset()
}

func (t *typedRecords[K, V]) free(indexes []int) {
	for _, i := range indexes {
		clear(t.waiting[i : i+1])
	}
	t.freeIndexes = append(t.freeIndexes, indexes...)
	if len(t.freeIndexes) == len(t.waiting) {
		t.waiting = emptied(t.waiting)
		t.freeIndexes = emptied(t.freeIndexes)
	}
}

func (t *typedRecords[K, V]) group(indexes []int) {
	if !t.keys.Clear() {
		t.values = nil
	}
	t.keyCount = 0
	t.emitted = 0

	for _, i := range indexes {
		r := &t.waiting[i]
		k, isNew := t.keys.FindOrInsert(r.Hash, &r.Key)
		if isNew {
			t.keyCount++
			t.meta = model.Meta{Timestamp: r.Meta.Timestamp, Window: r.Meta.Window}
		}
		if int(k) == len(t.values) {
			t.values = append(t.values, nil)
		}
		t.values[k] = append(t.values[k], r.Value)
	}
	t.free(indexes)
}

func (t *typedRecords[K, V]) hasKeysToEmit() bool { return t.emitted < t.keyCount }

func (t *typedRecords[K, V]) emitKey() {
	k := backend.Entry(t.emitted)
	t.emitted++
	t.current = currentKey{&t.keys, k}
	t.sorter.op.Enter(&t.meta, &t.current)

	values := t.values[k]
	t.emit(&t.meta, *t.keys.At(k), values)
	clear(values)
	t.values[k] = values[:0]
	if cap(values) > maxReusedValues {
		t.values[k] = nil
	}
}

// maxReusedValues is the largest list of ties whose memory is reused for another key.
const maxReusedValues = 16

func (t *typedRecords[K, V]) outputKey() (backend.Keys, backend.Entry) {
	return t.current.keys, t.current.k
}

// A currentKey attributes an error to the key that is being emitted.
type currentKey struct {
	keys backend.Keys
	k    backend.Entry
}

// AnyKey returns the key.
func (c currentKey) AnyKey() any { return backend.KeyOf(c.keys, c.k) }

// String returns "", because the error belongs to no single element.
func (currentKey) String() string { return "" }

// A sizer estimates the memory of a waiting record from its encoding. The zero value is for a task without a budget.
type sizer struct {
	keys, values *coder.Untyped
	fixedBytes   int
	encoded      []byte // scratch
}

//go:noinline
func newSizer(op *engine.Op, key, value, record reflect.Type) sizer {
	if store := op.Store(); store == nil || !store.IsSpillable() {
		return sizer{}
	}

	// The store reports a type that cannot be encoded.
	keys, keyErr := coder.ForKeyType(key)
	values, valueErr := coder.ForType(value)
	if keyErr != nil || valueErr != nil {
		return sizer{}
	}
	return sizer{keys: keys, values: values, fixedBytes: int(record.Size() + reflect.TypeFor[entry]().Size())}
}

// bytesOf takes pointers. It ignores a value that cannot be encoded, which is an error only if a checkpoint needs the value.
func (z *sizer) bytesOf(key, value any) int64 {
	if z.keys == nil {
		return 0
	}
	z.encoded, _ = z.keys.Append(z.encoded[:0], key)
	z.encoded, _ = z.values.Append(z.encoded, value)

	const garbageFactor = 2
	return garbageFactor * int64(z.fixedBytes+len(z.encoded))
}
