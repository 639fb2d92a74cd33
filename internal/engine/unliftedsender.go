package engine

import "github.com/millrace/millrace/model"

// NewUnliftedSender returns a sender that sends each element without pre-aggregation.
//
//go:noinline
func NewUnliftedSender[K comparable, V any](op *Op, port int, hashOf func(*K) uint64) Emit[model.KV[K, V]] {
	out, assign := NewExchangeOutput[Record[K, V]](op, port), NewWindowAssigner(WindowingOf(op.Node))
	sliding, slicesEarly := EarlySlicing(op)
	if slicesEarly {
		assign.slicing = sliding
	}
	emit := func(m *model.Meta, kv *model.KV[K, V]) {
		hash := hashOf(&kv.Key)
		task, n := out.Writer.TaskOf(hash), int64(1)
		if m.Pane.Retraction {
			n = -1
		}
		if w, ok := assign.SingleWindow(m); ok && !(slicesEarly && op.InUpdate()) { // a sliceCombiner does not keep updates atomic
			r := AppendRecordForTask(out, task) // a composite literal would be built on the stack, and then copied
			r.Hash, r.Key, r.Window, r.N, r.At, r.Part = hash, kv.Key, w, n, m.Timestamp, kv.Value
			if op.InUpdate() {
				b := out.Batches[task]
				if b.Updates.Add(len(b.Rows), op); len(b.Rows) == cap(b.Rows)-cap(b.Rows)/4 {
					out.Writer.sendBeforeFull(task, cap(b.Rows))
				}
			}
			return
		}
		op.Enter(m, kv)
		ws, err := assign.AssignWindows(op, m)
		if err != nil {
			op.Fail(m, *kv, err)
			return
		}
		for _, w := range ws {
			*AppendRecordForTask(out, task) = Record[K, V]{Hash: hash, Key: kv.Key, Window: w, N: n, At: m.Timestamp, Part: kv.Value}
			if op.InUpdate() {
				b := out.Batches[task]
				b.Updates.Add(len(b.Rows), op)
			}
		}
	}
	op.OnBatch(func(in *Elements) {
		kvs := in.Values.([]model.KV[K, V])[:len(in.Times)]
		for i := 0; i < len(kvs); {
			w, end := assign.WindowSpan(op, in, i)
			if end == i {
				emit(in.MetaOf(i), &kvs[i])
				i++
			}
			for ; i < end; i++ {
				in.At = i
				kv := &kvs[i]
				hash := hashOf(&kv.Key)
				r := AppendRecordForTask(out, out.Writer.TaskOf(hash))
				r.Hash, r.Key, r.Window, r.N, r.At, r.Part = hash, kv.Key, w, 1, in.Times[i], kv.Value
				if assign.sessionGap > 0 {
					r.Window.Start, r.Window.End = r.At, r.At+assign.sessionGap
				}
			}
		}
	})
	return emit
}

// NewTwoInputExchange returns an exchange that shuffles the elements of two inputs without pre-aggregation.
//
//go:noinline
func NewTwoInputExchange[K comparable, A, B any](hash func(*K) uint64, receiver func(*Op, [][]any) Receiver) *Exchange {
	return &Exchange{
		NewSender: func(op *Op, port int) any {
			if port == 0 {
				return NewUnliftedSender[K, A](op, port, hash)
			}
			return NewUnliftedSender[K, B](op, port, hash)
		},
		NewReceiver: receiver,
		Batches:     [2]any{(*Records[Record[K, A]])(nil), (*Records[Record[K, B]])(nil)},
		Hash:        hash,
	}
}
