package timesort

import (
	"reflect"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/state/backend"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/coder"
)

// A header has the parts of a shuffled record that a sorter reads.
type header[K comparable, V any] struct {
	hash   uint64
	key    *K
	value  *V
	at     model.Timestamp
	window model.Window
	// mayWait is set if the backing operator would emit the record exactly when the watermark passes its timestamp.
	mayWait bool
}

func (h *header[K, V]) waitsAt(watermark model.Timestamp) bool { return h.mayWait && h.at >= watermark }

func elementHeader[K comparable, V any](r *engine.KeyedElement[K, V]) header[K, V] {
	at, w := r.Meta.Timestamp, r.Meta.Window

	// A value at the last instant of its window, or beyond, may be emitted when the window expires.
	return header[K, V]{hash: r.Hash, key: &r.Key, value: &r.Value, at: at, window: w, mayWait: at < w.MaxTimestamp()}
}

// typedRecords implements [records] for shuffled records of type R.
type typedRecords[K comparable, V, R any] struct {
	sorter   *sorter
	headerOf func(*R) header[K, V]
	// emit emits the values of a key, in arrival order. The meta has their timestamp and window. It must not keep the slice.
	emit  func(m *model.Meta, key K, values []V)
	sizer sizer

	waiting     []R
	freeIndexes []int
	toBacking   engine.Records[R]

	// The current group. Its keys are numbered in order of arrival, and the first ones have been emitted.
	keys     backend.Index[K]
	values   [][]V
	keyCount int
	emitted  int
	meta     model.Meta
	current  currentKey
}

// install puts a sorter in front of the operator of n.
func install[K comparable, V, R any](n *model.Node, headerOf func(*R) header[K, V], newEmit func(*engine.Op, []any) func(*model.Meta, K, []V)) {
	x := engine.ExchangeOf(n)
	newBacking := x.NewReceiver
	x.NewReceiver = func(op *engine.Op, outs [][]any) engine.Receiver {
		s := newSorter(op, newBacking(op, outs))
		records := newTypedRecords(s, headerOf)
		records.emit = newEmit(op, outs[0])
		s.records = records
		return s
	}
}

func newTypedRecords[K comparable, V, R any](s *sorter, headerOf func(*R) header[K, V]) *typedRecords[K, V, R] {
	return &typedRecords[K, V, R]{
		sorter:   s,
		headerOf: headerOf,
		sizer:    newSizer(s.op, reflect.TypeFor[K](), reflect.TypeFor[V](), reflect.TypeFor[R]()),
	}
}

func (t *typedRecords[K, V, R]) anyWaits(batch any) bool {
	rows := batch.(*engine.Records[R]).Rows
	for i := range rows {
		if h := t.headerOf(&rows[i]); h.waitsAt(t.sorter.watermark) {
			return true
		}
	}
	return false
}

func (t *typedRecords[K, V, R]) receive(batch any) {
	s := t.sorter
	rows := batch.(*engine.Records[R]).Rows
	for i := range rows {
		if s.op.Failed() || s.op.StopsBefore(batch, i) {
			return
		}

		h := t.headerOf(&rows[i])
		if !h.waitsAt(s.watermark) {
			// An operator does not pause before the first record of a batch.
			t.toBacking.Rows = append(t.toBacking.Rows, rows[i])
			s.Receiver.Receive(0, &t.toBacking)
			t.toBacking.Reset()
			continue
		}

		t.meta = model.Meta{Timestamp: h.at, Window: h.window}
		s.op.Enter(&t.meta, &rows[i]) // the type may have its own encoder
		record := slot{index: len(t.waiting), bytes: t.sizer.bytesOf(h.key, h.value)}
		if last := len(t.freeIndexes) - 1; last >= 0 {
			record.index = t.freeIndexes[last]
			t.freeIndexes = t.freeIndexes[:last]
			t.waiting[record.index] = rows[i]
		} else {
			if n := len(t.waiting); n == cap(t.waiting) { // append would grow a large slice by a quarter at a time
				t.waiting = append(make([]R, 0, max(1, 2*n)), t.waiting...)
			}
			t.waiting = append(t.waiting, rows[i])
		}
		s.enqueue(h.at, h.window, record)
	}
}

func (t *typedRecords[K, V, R]) deliver(indexes []int) {
	for _, i := range indexes {
		t.toBacking.Rows = append(t.toBacking.Rows, t.waiting[i])
	}
	t.free(indexes)
	t.sorter.Receiver.Receive(0, &t.toBacking)
	t.toBacking.Reset()
}

func (t *typedRecords[K, V, R]) free(indexes []int) {
	for _, i := range indexes {
		clear(t.waiting[i : i+1])
	}
	t.freeIndexes = append(t.freeIndexes, indexes...)
	if len(t.freeIndexes) == len(t.waiting) {
		t.waiting = emptied(t.waiting)
		t.freeIndexes = emptied(t.freeIndexes)
	}
}

func (t *typedRecords[K, V, R]) group(indexes []int) {
	if !t.keys.Clear() {
		t.values = nil
	}
	t.keyCount = 0
	t.emitted = 0

	for _, i := range indexes {
		h := t.headerOf(&t.waiting[i])
		k, isNew := t.keys.FindOrInsert(h.hash, h.key)
		if isNew {
			t.keyCount++
			t.meta = model.Meta{Timestamp: h.at, Window: h.window}
		}
		if int(k) == len(t.values) {
			t.values = append(t.values, nil)
		}
		t.values[k] = append(t.values[k], *h.value)
	}
	t.free(indexes)
}

func (t *typedRecords[K, V, R]) hasKeysToEmit() bool { return t.emitted < t.keyCount }

func (t *typedRecords[K, V, R]) emitKey() {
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

func (t *typedRecords[K, V, R]) outputKey() (backend.Keys, backend.Entry) {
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
