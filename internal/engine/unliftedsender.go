package engine

import "github.com/millrace/millrace/model"

// newUnliftedSender returns a sender that sends each element without pre-aggregation.
//
//go:noinline
func newUnliftedSender[K comparable, V any](op *Op, port int, hashOf func(*K) uint64) Emit[model.KV[K, V]] {
	out, assign := newExchangeOutput[Record[K, V]](op, port), newWindowAssigner(windowingOf(op.Node))
	sliding, slicesEarly := earlySlicing(op)
	if slicesEarly {
		assign.slicing = sliding
	}
	emit := func(m *model.Meta, kv *model.KV[K, V]) {
		hash := hashOf(&kv.Key)
		task, n := out.writer.taskOf(hash), int64(1)
		if m.Pane.Retraction {
			n = -1
		}
		if w, ok := assign.singleWindow(m); ok && !(slicesEarly && op.InUpdate()) { // a sliceCombiner does not keep updates atomic
			r := appendRecordForTask(out, task) // a composite literal would be built on the stack, and then copied
			r.Hash, r.Key, r.Window, r.N, r.At, r.Part = hash, kv.Key, w, n, m.Timestamp, kv.Value
			if op.InUpdate() {
				b := out.batches[task]
				if b.Updates.add(len(b.Rows), op); len(b.Rows) == cap(b.Rows)-cap(b.Rows)/4 {
					out.writer.sendBeforeFull(task, cap(b.Rows))
				}
			}
			return
		}
		op.Enter(m, kv)
		ws, err := assign.assignWindows(op, m)
		if err != nil {
			op.Fail(m, *kv, err)
			return
		}
		for _, w := range ws {
			*appendRecordForTask(out, task) = Record[K, V]{Hash: hash, Key: kv.Key, Window: w, N: n, At: m.Timestamp, Part: kv.Value}
			if op.InUpdate() {
				b := out.batches[task]
				b.Updates.add(len(b.Rows), op)
			}
		}
	}
	op.OnBatch(func(in *Elements) {
		kvs := in.Values.([]model.KV[K, V])[:len(in.Times)]
		for i := 0; i < len(kvs); {
			w, end := assign.windowSpan(op, in, i)
			if end == i {
				emit(in.MetaOf(i), &kvs[i])
				i++
			}
			for ; i < end; i++ {
				in.At = i
				kv := &kvs[i]
				hash := hashOf(&kv.Key)
				r := appendRecordForTask(out, out.writer.taskOf(hash))
				r.Hash, r.Key, r.Window, r.N, r.At, r.Part = hash, kv.Key, w, 1, in.Times[i], kv.Value
				if assign.sessionGap > 0 {
					r.Window.Start, r.Window.End = r.At, r.At+assign.sessionGap
				}
			}
		}
	})
	return emit
}
