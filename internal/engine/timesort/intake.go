package timesort

import (
	"iter"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/model"
)

// This file is the stage before the sorter of SQL's OVER. It drops late rows, and forwards the others at once, as long as the
// sorter can hold them in memory.
//
// Beyond that, rows wait here, in one window for each second of event time. Windows spill in order of time and without
// reads, whereas the sorter would load all waiting rows of a key for each new one. The window of a second is the
// microsecond before it, and so fires just before its rows are due:
//
//	row          window
//	10:00:01.2   [10:00:00.999999, 10:00:01)   in the window of its second
//	10:00:00.5   [10:00:00.5, 10:00:00.500001) in its own window, from an earlier release or ahead of a barrier

const (
	second model.Timestamp = 1_000_000
	// sortedRowBytes and sortedBytesPerByte estimate the memory of a row that waits in the sorter.
	sortedRowBytes, sortedBytesPerByte = 400, 8
)

// InstallIntake turns n into that stage. It is a GroupByKey in fixed windows of one microsecond, with the default trigger, no
// allowed lateness and no retractions. It then emits each row as a group of its own, which is valid only during the call.
//
// The function timeOf returns the timestamp of a row, which a window does not store.
func InstallIntake[K, V ~string](n *model.Node, timeOf func(V) model.Timestamp) {
	x := engine.ExchangeOf(n)
	newWindows := x.NewReceiver
	x.NewReceiver = func(op *engine.Op, outs [][]any) engine.Receiver {
		in := &intake[K, V]{op: op, timeOf: timeOf, watermark: model.MinTimestamp, firedUntil: model.MinTimestamp}
		in.next = engine.Tee[model.KV[K, iter.Seq[V]]](outs[0])
		in.group = func(yield func(V) bool) { yield(in.row) }

		onFiring := engine.Emit[model.KV[K, iter.Seq[V]]](in.emitWindow)
		in.Receiver = newWindows(op, append([][]any{{onFiring}}, outs[1:]...))
		return in
	}
}

// An intake is the [engine.Receiver] of [InstallIntake].
type intake[K, V ~string] struct {
	// The operator of the windows also gets the late rows, which it drops and counts.
	engine.Receiver
	toWindows engine.Records[engine.Record[K, V]]

	op        *engine.Op
	timeOf    func(V) model.Timestamp
	next      engine.Emit[model.KV[K, iter.Seq[V]]]
	watermark model.Timestamp
	forwarded forwardedRows
	// firedUntil is the start of the last window that has begun to fire. All earlier ones have fired.
	firedUntil model.Timestamp

	// The current output. The group has only the row.
	meta  model.Meta
	out   model.KV[K, iter.Seq[V]]
	group iter.Seq[V]
	row   V
}

// Receive implements [engine.Receiver].
func (in *intake[K, V]) Receive(port int, batch any) {
	rows := batch.(*engine.Records[engine.Record[K, V]]).Rows
	store := in.op.Store()
	isSorterFull := store != nil && in.forwarded.bytes > store.BufferBytes()

	forwarded := forwardedBatch{latest: model.MinTimestamp}
	for i := 0; i < len(rows) && !in.op.Failed(); i++ {
		r := &rows[i]
		at := r.Window.Start
		switch {
		case at < in.watermark:
			in.toWindows.Rows = append(in.toWindows.Rows, *r)
		case isSorterFull && in.mayWait(r.Part, at):
			waiting := *r
			waiting.At = startOfSecond(at) - 1
			waiting.Window = model.Window{Start: waiting.At, End: waiting.At + 1}
			in.toWindows.Rows = append(in.toWindows.Rows, waiting)
		default:
			forwarded.latest = max(forwarded.latest, at)
			forwarded.bytes += sortedRowBytes + sortedBytesPerByte*int64(len(r.Key)+len(r.Part))
			in.op.Counts.OnTime++
			in.op.Counts.Panes++
			in.op.Enter(&in.meta, r)
			in.emit(r.Key, r.Part, at)
		}
	}
	in.forwarded.add(forwarded)

	if len(in.toWindows.Rows) > 0 && !in.op.Failed() {
		in.Receiver.Receive(port, &in.toWindows)
	}
	in.toWindows.Reset()
}

// mayWait reports whether the window of a row's second is open, and [intake.emitWindow] would restore the row's timestamp.
func (in *intake[K, V]) mayWait(row V, at model.Timestamp) bool {
	return startOfSecond(at) > in.watermark && in.timeOf(row) == at
}

// emitWindow emits the rows of a key in a window that has fired.
func (in *intake[K, V]) emitWindow(m *model.Meta, rows *model.KV[K, iter.Seq[V]]) {
	w := m.Window
	in.firedUntil = w.Start
	for row := range rows.Value {
		at := in.timeOf(row)
		if startOfSecond(at) != w.End { // the row is in its own window
			at = w.Start
		}
		in.emit(rows.Key, row, at)
		in.op.AddToStepWork(1) // the watermark follows at each pause
		if in.op.Failed() {
			return
		}
	}
}

func (in *intake[K, V]) emit(key K, row V, at model.Timestamp) {
	pane := model.Pane{Timing: model.OnTime, First: true, Last: true}
	in.meta = model.Meta{Timestamp: at, Window: model.Window{Start: at, End: at + 1}, Pane: pane}
	in.row = row
	in.out = model.KV[K, iter.Seq[V]]{Key: key, Value: in.group}
	in.next(&in.meta, &in.out)
}

func startOfSecond(at model.Timestamp) model.Timestamp { return at - (at%second+second)%second }

// Advance implements [engine.Receiver].
func (in *intake[K, V]) Advance(port int, watermark model.Timestamp) {
	in.watermark = watermark
	in.forwarded.removeBefore(watermark)
	in.Receiver.Advance(port, watermark)
}

// Hooks implements [engine.Receiver].
func (in *intake[K, V]) Hooks() engine.Hooks {
	h := in.Receiver.Hooks()
	restore := h.Restore
	h.Restore = func(watermark, now model.Timestamp) {
		in.watermark = watermark
		restore(watermark, now)
	}

	// Otherwise a leap of the watermark would move all waiting rows to the sorter before it could emit any.
	h.PausedWatermark = func() model.Timestamp { return in.firedUntil }
	return h
}
