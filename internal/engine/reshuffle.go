package engine

import (
	"cmp"

	"github.com/millrace/millrace/internal/state/backend"
	"github.com/millrace/millrace/model"
)

// A ReshuffleSpec is the ExchangeSpec that spreads elements evenly over the tasks of the
// next stage. Elements keep their timestamp, window and pane.
//
// If the input has retractions, elements that are in the same window and were produced by the same key group all go to
// the same task, so that a retraction never overtakes the element that it retracts.
type ReshuffleSpec struct {
	// Tasks is the number of tasks that receive elements; 0 means all.
	Tasks int
	// Ordered is set if an element may replace an element of another window. If the input has retractions, all elements
	// produced by the same key group then go to the same task, regardless of their window.
	Ordered bool
	// Turn is the number of consecutive records sent to each task in round-robin order; 0 selects a small default.
	Turn int

	batch           any // a nil *Records, which identifies the batch type
	sender          func(op *Op, port int, d *partitioner) any
	newBatchHandler func(op *Op, outs [][]any) func(batch any)
}

// NewReshuffleSpec returns the spec for elements of type T.
//
//go:noinline
func NewReshuffleSpec[T any]() *ReshuffleSpec {
	return &ReshuffleSpec{
		batch: (*Records[shuffled[T]])(nil),
		sender: func(op *Op, port int, d *partitioner) any {
			out := NewExchangeOutput[shuffled[T]](op, port)
			return Emit[T](func(m *model.Meta, v *T) {
				task := d.taskOf(m, out.Batches[d.next] == nil)
				r := AppendRecordForTask(out, task)
				r.meta, r.v = *m, *v
				if d.byOrigin {
					b := out.Batches[task]
					d.noteKeyGroupAndAtomicUpdate(&b.Updates, len(b.Rows))
				}
			})
		},
		newBatchHandler: func(op *Op, outs [][]any) func(any) {
			next := Tee[T](outs[0])
			return func(batch any) {
				b := batch.(*Records[shuffled[T]])
				op.forEachRecord(&b.Updates, len(b.Rows), func(i int) { next(&b.Rows[i].meta, &b.Rows[i].v) })
			}
		},
	}
}

// IsRedistributionOnly reports whether n is an exchange that only redistributes elements, without keeping state or counting
// them by window.
func IsRedistributionOnly(n *model.Node) bool {
	_, ok := n.Spec.(interface{ redistributesOnly() })
	return ok
}

func (s *ReshuffleSpec) redistributesOnly() {}

type shuffled[T any] struct {
	_    Incomparable
	meta model.Meta
	v    T
}

// Sender implements [ExchangeSpec]. It returns the Emit that distributes elements to the downstream tasks.
func (s *ReshuffleSpec) Sender(op *Op, port int) any {
	first, taskCount := op.TaskIndexAndCount()
	if s.Tasks > 0 {
		taskCount = min(taskCount, s.Tasks)
	}
	w := op.Node.Inputs[port].Windowing
	_, merging := w.Strategy.Windows.(model.MergingWindowFn) // a merged window retracts elements of other windows
	forSink := feedsOrderedSink(op.Node)
	return s.sender(op, port, &partitioner{
		op: op, taskCount: taskCount, byOrigin: w.Retractions || forSink, byWindow: !merging && !s.Ordered && !forSink,
		next: first % taskCount, recordsPerTask: cmp.Or(s.Turn, defaultRecordsPerTask),
	})
}

// A partitioner chooses the destination task for each element of a reshuffle.
type partitioner struct {
	op        *Op
	taskCount int // number of destination tasks

	byOrigin bool // route by the key group that produced the element (its origin), so that retractions follow it
	byWindow bool // the windows of one origin key group may go to different tasks
	origin   int  // origin key group of the last element

	next                        int // current round-robin destination
	recordsSent, recordsPerTask int // records sent to the current destination, and the maximum
}

// taskOf returns the destination task for an element. The boolean argument is true if the batch for the current
// destination has already been sent, in which case round-robin distribution moves on to the next task.
func (d *partitioner) taskOf(m *model.Meta, sent bool) int {
	if d.byOrigin {
		groups := d.op.task.cfg.KeyGroups
		if d.origin = d.op.OriginKeyGroup(); d.byWindow {
			d.origin = keyGroupForWindow(d.origin, m.Window, groups)
		}
		return backend.OwnerOfGroup(d.origin, groups, d.taskCount)
	}
	// Send several consecutive records to each task, for locality. Also move on when the batch has been sent, or a slow
	// stream would never reach the next task.
	if d.recordsSent++; d.recordsSent > d.recordsPerTask || sent {
		d.recordsSent = 1
		if d.next++; d.next == d.taskCount {
			d.next = 0
		}
	}
	return d.next
}

// noteKeyGroupAndAtomicUpdate annotates the record that was just appended to a batch, whose length is now rows. It
// records the key group that produced the record and, if the record is part of an atomic update, that update.
//
//go:noinline
func (d *partitioner) noteKeyGroupAndAtomicUpdate(updates *Updates, rows int) {
	if updates.noteOriginKeyGroup(rows, d.origin); d.op.InUpdate() {
		updates.Add(rows, d.op)
	}
}

// defaultRecordsPerTask is the default number of consecutive records that a reshuffle sends to one task.
const defaultRecordsPerTask = 16

// keyGroupForWindow derives a key group from an origin key group and a window, so that windows spread over all key groups.
func keyGroupForWindow(origin int, w model.Window, groups int) int {
	const multiplier = 0x9e3779b97f4a7c15 // Fibonacci hashing multiplier
	return (origin + backend.KeyGroup((uint64(w.Start)*multiplier+uint64(w.End))*multiplier, groups)) % groups
}

// Batch implements [ExchangeSpec]. It returns a nil batch of the type that the senders produce.
func (s *ReshuffleSpec) Batch(*model.Node, int) any { return s.batch }

// Receiver implements [ExchangeSpec].
func (s *ReshuffleSpec) Receiver(op *Op, outs [][]any) Receiver {
	return &passThroughReceiver{s.newBatchHandler(op, outs)}
}

// passThroughReceiver is the Receiver of a ReshuffleSpec. It has no state.
type passThroughReceiver struct{ processBatch func(batch any) }

func (p *passThroughReceiver) Receive(_ int, batch any) { p.processBatch(batch) }

func (p *passThroughReceiver) Advance(int, model.Timestamp)          {}
func (p *passThroughReceiver) AdvanceProcessingTime(model.Timestamp) {}
func (p *passThroughReceiver) NextProcessingTime() model.Timestamp   { return model.MaxTimestamp }
func (p *passThroughReceiver) NextWatermark() model.Timestamp        { return model.MaxTimestamp }
func (p *passThroughReceiver) Hold() model.Timestamp                 { return model.MaxTimestamp }
func (p *passThroughReceiver) Hooks() Hooks                          { return Hooks{} }
