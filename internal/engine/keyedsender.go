package engine

import "github.com/millrace/millrace/model"

// A KeyedElement is an element and its key, as delivered to the task that owns the key.
type KeyedElement[K comparable, V any] struct {
	_     Incomparable
	Hash  uint64
	Key   K
	Meta  model.Meta // has exactly one window
	Value V
}

//go:noinline
func (e *KeyedElement[K, V]) keyAndValue() (key, part any) { return e.Key, model.KVOf(e.Key, e.Value) }

// NewKeyedSender sends an element once for each of its windows, since state is kept by window.
//
//go:noinline
func NewKeyedSender[K comparable, V any](op *Op, port int, hash func(*K) uint64) any {
	out := NewExchangeOutput[KeyedElement[K, V]](op, port)
	return ExplodeWindows(op, op.Node.Inputs[port].Windowing, Emit[model.KV[K, V]](func(m *model.Meta, kv *model.KV[K, V]) {
		h := hash(&kv.Key)
		r := AppendRecordForTask(out, out.Writer.TaskOf(h))
		r.Hash, r.Key, r.Meta, r.Value = h, kv.Key, *m, kv.Value
	}))
}

// NewBroadcastingSender is like NewKeyedSender, but sends some values to all tasks, whatever their key.
func NewBroadcastingSender[K comparable, V any](op *Op, port int, hash func(*K) uint64, isForAll func(*V) bool) any {
	out := NewExchangeOutput[KeyedElement[K, V]](op, port)
	return ExplodeWindows(op, op.Node.Inputs[port].Windowing, Emit[model.KV[K, V]](func(m *model.Meta, kv *model.KV[K, V]) {
		h := hash(&kv.Key)
		first := out.Writer.TaskOf(h)
		end := first + 1
		if isForAll(&kv.Value) {
			first, end = 0, len(out.Batches)
		}
		for task := first; task < end; task++ {
			r := AppendRecordForTask(out, task)
			r.Hash, r.Key, r.Meta, r.Value = h, kv.Key, *m, kv.Value
		}
	}))
}
