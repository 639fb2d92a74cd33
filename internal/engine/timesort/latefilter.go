package timesort

import (
	"iter"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/model"
)

// InstallLateFilter makes n, a GroupByKey in fixed windows of one microsecond, emit each on-time value at once, as a group
// of its own. A group is valid only during the call that receives it. The windows must have the default trigger, no allowed
// lateness and no retractions.
//
// SQL's OVER uses n to drop late rows before it sorts. The windows remain because running jobs have stored the transform,
// its rows in flight, and possibly rows that wait in it.
func InstallLateFilter[K comparable, V any](n *model.Node) {
	x := engine.ExchangeOf(n)
	newWindows := x.NewReceiver
	x.NewReceiver = func(op *engine.Op, outs [][]any) engine.Receiver {
		f := &lateFilter[K, V]{Receiver: newWindows(op, outs), op: op, watermark: model.MinTimestamp}
		f.next = engine.Tee[model.KV[K, iter.Seq[V]]](outs[0])
		f.group = func(yield func(V) bool) { yield(f.value) }
		return f
	}
}

// A lateFilter is the [engine.Receiver] of [InstallLateFilter].
type lateFilter[K comparable, V any] struct {
	// The operator of the windows gets the late rows, which it drops and counts.
	engine.Receiver

	op        *engine.Op
	next      engine.Emit[model.KV[K, iter.Seq[V]]]
	watermark model.Timestamp
	late      engine.Records[engine.Record[K, V]]

	// The current output. The group has only the value.
	meta  model.Meta
	out   model.KV[K, iter.Seq[V]]
	group iter.Seq[V]
	value V
}

// Receive implements [engine.Receiver].
func (f *lateFilter[K, V]) Receive(port int, batch any) {
	rows := batch.(*engine.Records[engine.Record[K, V]]).Rows
	for i := 0; i < len(rows) && !f.op.Failed(); i++ {
		if r := &rows[i]; r.Window.End <= f.watermark {
			f.late.Rows = append(f.late.Rows, *r)
		} else {
			f.emit(r)
		}
	}
	if len(f.late.Rows) > 0 && !f.op.Failed() {
		f.Receiver.Receive(port, &f.late)
	}
	f.late.Reset()
}

func (f *lateFilter[K, V]) emit(r *engine.Record[K, V]) {
	f.op.Counts.OnTime++
	f.op.Counts.Panes++
	f.meta = model.Meta{Timestamp: r.Window.Start, Window: r.Window, Pane: model.Pane{Timing: model.OnTime, First: true, Last: true}}
	f.value = r.Part
	f.out = model.KV[K, iter.Seq[V]]{Key: r.Key, Value: f.group}
	f.op.Enter(&f.meta, r)
	f.next(&f.meta, &f.out)
}

// Advance implements [engine.Receiver].
func (f *lateFilter[K, V]) Advance(port int, watermark model.Timestamp) {
	f.watermark = watermark
	f.Receiver.Advance(port, watermark)
}

// Hooks implements [engine.Receiver].
func (f *lateFilter[K, V]) Hooks() engine.Hooks {
	h := f.Receiver.Hooks()
	restore := h.Restore
	h.Restore = func(watermark, now model.Timestamp) {
		f.watermark = watermark
		restore(watermark, now)
	}
	return h
}
