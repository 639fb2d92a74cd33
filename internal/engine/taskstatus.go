package engine

import (
	"time"

	"github.com/millrace/millrace/internal/state/backend"
	"github.com/millrace/millrace/model"
)

// This file reports what is holding back a task's watermark, for diagnostics. Nothing here affects the task's
// output.

// TaskStatus is a snapshot of a task's watermarks and pending calls.
type TaskStatus struct {
	// In is the main input watermark. Held is the head operator's watermark hold, or MaxTimestamp. Both are
	// MaxTimestamp for a source.
	In, Held model.Timestamp
	// Due is the watermark at which the stage's first operator next has work to do, or MaxTimestamp. Window is the window
	// that the work belongs to, or zero if unknown.
	Due    model.Timestamp
	Window model.Window
	// Idle is set if the task does not hold back downstream watermarks. Loaded is set once it has finished its
	// initial load.
	Idle, Loaded bool
	// IdleUntil is the watermark at which an idle task holds back downstream watermarks again.
	IdleUntil model.Timestamp
	Calls     PendingCallStats
}

// PendingCallStats summarizes a task's outstanding asynchronous calls.
type PendingCallStats struct {
	// Of is the transform furthest downstream that has outstanding calls, or nil if there are none. Oldest is the
	// sequence number of that transform's oldest outstanding call.
	Of     *model.Node
	Oldest uint64
	// Waiting is the approximate number of outstanding calls in all transforms.
	Waiting int64
	// Hold is set if the calls are holding back the task's watermark.
	Hold bool
	CallLimits
}

// CallLimits holds the timeout and attempt limit of a transform's asynchronous calls.
type CallLimits struct {
	// Paced is set if the transform only delays elements and calls no external service.
	Paced bool
	// Timeout applies to each attempt; 0 means no timeout.
	Timeout  time.Duration
	Attempts int
}

// Status returns the task's current status. It is cheaper than processing a message.
func (t *Task) Status() TaskStatus {
	s := TaskStatus{In: model.MaxTimestamp, Held: model.MaxTimestamp, Due: model.MaxTimestamp, Idle: t.idle, Loaded: t.initialLoadReported || t.done || !t.cfg.TracksInitialLoad}
	s.IdleUntil = t.idleUntil
	if t.receiver != nil && !t.done {
		s.In, s.Held, s.Due = t.in.mainWatermarks().min, t.receiver.Hold(), t.receiver.NextWatermark()
	}
	if t.hooks.DescribeDue != nil {
		s = t.hooks.DescribeDue(s)
	}
	if t.hasAsync {
		s.Calls = t.pendingCallSummary()
		s.Calls.Hold = s.Calls.Of != nil && t.pendingWatermarkHold() < t.inputWatermark
	}
	return s
}

// pendingCallSummary summarizes the outstanding calls. It reports the most downstream operator, because those upstream
// may merely be backpressured.
func (t *Task) pendingCallSummary() (c PendingCallStats) {
	for _, o := range t.ops {
		if o.async == nil {
			continue
		}
		oldest, newest := o.async.Outstanding()
		if oldest == 0 {
			continue
		}
		if c.Waiting += int64(max(newest, oldest) - oldest + 1); c.Of == nil {
			c.Of, c.Oldest, c.CallLimits = o.Node, oldest, o.async.Limits()
		}
	}
	return c
}

// A HoldCauseKind classifies the cause of a watermark hold.
type HoldCauseKind uint8

// The causes of a watermark hold.
const (
	HoldByTimer     HoldCauseKind = iota + 1 // a timer's output timestamp is earlier than its firing time
	HoldByPane                               // a pending pane has an early timestamp or retracts an earlier pane
	HoldBySideInput                          // elements wait for a side input
)

// A HoldCause describes the cause of a task's watermark hold. Key is "" if the key is not in memory.
type HoldCause struct {
	Kind     HoldCauseKind
	Key      string
	KeyGroup int
	Window   model.Window
	// Timer is the name of the timer that holds the watermark, and Due is its firing time. ByClock is true if Due is a
	// processing time rather than an event time.
	Timer   string
	Due     model.Timestamp
	ByClock bool
}

// HoldCause returns the cause of the hold reported in TaskStatus.Held. It formats a key, so it is too expensive to call
// in every step. After an error, it returns the zero HoldCause.
func (t *Task) HoldCause() HoldCause {
	if t.err != nil || t.hooks.HoldCause == nil {
		return HoldCause{}
	}
	return t.hooks.HoldCause()
}

// HoldByKey returns the cause of a hold by window w of key k.
func (o *Op) HoldByKey(kind HoldCauseKind, keys backend.Keys, k backend.Entry, w model.Window) HoldCause {
	return HoldCause{
		Kind:     kind,
		Key:      formatTruncated(backend.KeyOf(keys, k)),
		KeyGroup: backend.KeyGroup(backend.HashOf(keys, k), o.task.cfg.KeyGroups),
		Window:   w,
	}
}

// A DroppedSample describes an element that was dropped as late.
type DroppedSample struct {
	// Element is "" if the dropped record was an accumulator of pre-aggregated elements. In that case, the At field is
	// the end of the accumulator's window.
	Key, Element  string
	At, Watermark model.Timestamp
}

// maxDroppedSamples is the maximum number of dropped elements that a task records between calls to TakeDroppedSamples, which
// keeps the cost low when many are dropped.
const maxDroppedSamples = 3

// NeedsDroppedSample reports whether the task has room to record another dropped element with RecordDroppedSample.
func (o *Op) NeedsDroppedSample() bool { return len(o.task.droppedSamples) < maxDroppedSamples }

// RecordDroppedSample records, for diagnostics, an element that the stage's first operator dropped as late.
func (o *Op) RecordDroppedSample(key, value any, at, watermark model.Timestamp) {
	d := DroppedSample{Key: formatTruncated(key), At: at, Watermark: watermark}
	if value != nil {
		d.Element = formatTruncated(value)
	}
	o.task.droppedSamples = append(o.task.droppedSamples, d)
}

// ReportDroppedRecord is RecordDroppedSample for a *Record.
func (o *Op) ReportDroppedRecord(row any, watermark model.Timestamp) {
	o.TraceDroppedRecord(row)
	if !o.NeedsDroppedSample() {
		return
	}
	r := row.(ShuffledRecord)
	key, value := reflectedRecord{r}.keyAndValue()
	w, _, at := r.Header()
	if o.receivesAccumulators() {
		value, at = nil, w.End
	}
	o.RecordDroppedSample(key, value, at, watermark)
}

// TakeDroppedSamples returns the first few elements that were dropped since the last call.
func (t *Task) TakeDroppedSamples() []DroppedSample {
	list := t.droppedSamples
	t.droppedSamples = nil
	return list
}
