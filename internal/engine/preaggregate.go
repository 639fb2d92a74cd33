package engine

import (
	"reflect"

	"github.com/millrace/millrace/internal/state/backend"
	"github.com/millrace/millrace/model"
)

// This file pre-aggregates a combine whose trigger waits for a processing time or for the watermark. Such a trigger does
// not depend on the number of on-time elements, so the elements of one scheduling step may arrive as one accumulator per
// key and window. A hot key then costs its task one merge per step.
//
// Unlike combiner lifting (lift.go), which it reuses, this keeps nothing beyond a step, because an early pane must not
// wait for the sender. A step with mostly different keys gains nothing, so the sender also measures whether it pays.
//
// Invariant: the stored state and the panes are the same as if the step's elements had arrived in one batch.

const (
	// minElementsPerAccumulator is the mean at which pre-aggregation starts to cost less than sending the elements.
	minElementsPerAccumulator = 4
	// trialElements is the number of pre-aggregated elements after which the mean is checked.
	trialElements = 2048
	// bypassedElements is the number of elements that are sent individually after a failed trial.
	bypassedElements = 64 * trialElements
)

// MergesCheaply reports whether a combiner has declared that it may be pre-aggregated under a trigger. Its types are no
// evidence: a program may never have needed its Merge before.
func MergesCheaply(combiner any) bool {
	switch c := combiner.(type) {
	case model.CheapMerger:
		return c.MergesCheaply()
	case Counter, Summer:
		return true
	}
	return false
}

// preAggregatesUnderTrigger reports whether the senders of the combine op may send accumulators to its triggerOp.
//
//go:noinline
func preAggregatesUnderTrigger(op *Op, combiner any) bool {
	// Encoded batches have a stored format. Traces, quarantine and a dropped-elements output need the elements.
	cfg := &op.task.cfg
	if !cfg.BatchesInMemory || cfg.Inspector != nil || op.QuarantineEnabled() || len(op.Node.Outputs) > 1 {
		return false
	}

	w := windowingOf(op.Node)
	if w.Retractions || canUseAlignedWindowOp(w) || !firesOnlyOnTime(w.Strategy.Trigger) {
		return false
	}
	if _, merging := w.Strategy.Windows.(model.MergingWindowFn); merging {
		return false
	}
	if !w.Assigned && disjointWindowFn(w.Strategy.Windows) == nil {
		return false
	}
	// The earliest timestamp counts only if it is not behind the receiver's watermark, which the sender does not know.
	if w.Strategy.Timestamps == model.Earliest {
		return false
	}

	return MergesCheaply(combiner)
}

// A preAggregator is the sender of a combine that is pre-aggregated under a trigger. It has two writers for one channel.
// Accumulators are sent first, and the writer of elements carries the watermarks and barriers. A key's window gets its
// input from only one of them in a step, so that input stays in order.
type preAggregator struct {
	elements, accumulators *exchangeWriter
	// sendElements is the batch handler that sends each element.
	sendElements func(in *Elements)

	isBypassed bool
	// combined counts the elements that the current trial has added to accumulators.
	combined int64
}

// newPreAggregator takes over the task's two newest senders, which must be the writers of elements and accumulators.
//
//go:noinline
func newPreAggregator(op *Op) *preAggregator {
	t := op.task
	first := len(t.senders) - 2
	p := &preAggregator{
		elements:     t.senders[first].(*exchangeWriter),
		accumulators: t.senders[first+1].(*exchangeWriter),
		sendElements: op.processBatch,
	}
	p.accumulators.sendsAccumulators = true
	t.senders = append(t.senders[:first], p)
	t.preAggregators = append(t.preAggregators, p)
	return p
}

// withLatestTimes updates the latest timestamp of each accumulator. Element i has times[i], and was added to entries[i].
func withLatestTimes(latest []model.Timestamp, entries []backend.Entry, times []model.Timestamp) []model.Timestamp {
	for i, j := range entries {
		latest = withLatestTime(latest, j, times[i])
	}
	return latest
}

func withLatestTime(latest []model.Timestamp, j backend.Entry, at model.Timestamp) []model.Timestamp {
	if int(j) == len(latest) {
		return append(latest, at)
	}
	latest[j] = max(latest[j], at)
	return latest
}

// EndStep sends the accumulators that must not wait for the next scheduling step. A runner that sets
// Config.BatchesInMemory calls it after each step, before [Task.Outbox].
func (t *Task) EndStep() error {
	if t.err == nil && len(t.preAggregators) > 0 {
		t.endPreAggregation()
	}
	return t.err
}

func (t *Task) endPreAggregation() {
	defer t.recover()
	for _, p := range t.preAggregators {
		p.flushAccumulators()
		p.chooseMode()
	}
}

// chooseMode decides whether the next step pre-aggregates. No accumulator may be buffered.
func (p *preAggregator) chooseMode() {
	switch {
	case p.isBypassed && p.elements.sentRecords >= bypassedElements:
		p.elements.flushWithoutWatermark() // accumulators must not overtake these elements
		p.isBypassed = false
	case !p.isBypassed && p.combined >= trialElements:
		p.isBypassed = p.combined < minElementsPerAccumulator*p.accumulators.sentRecords
		p.combined = 0
		p.accumulators.sentRecords = 0
		p.elements.sentRecords = 0
	}
}

func (p *preAggregator) flushAccumulators() {
	p.accumulators.flushAccumulators()
	p.accumulators.flushWithoutWatermark()
}

func (p *preAggregator) flush(watermark model.Timestamp) {
	p.flushAccumulators()
	p.elements.flush(watermark)
}

func (p *preAggregator) flushWithoutWatermark() {
	p.flushAccumulators()
	p.elements.flushWithoutWatermark()
}

func (p *preAggregator) broadcastStatus() {
	p.flushAccumulators()
	p.elements.broadcastStatus()
}

func (p *preAggregator) sendBarrier(id uint64) {
	p.flushAccumulators()
	p.elements.sendBarrier(id)
}

func (p *preAggregator) sendEndOfInput() {
	p.flushAccumulators()
	p.elements.sendEndOfInput()
}

// receiveAccumulators merges a batch of a preAggregator into the windows of its keys.
func (g *triggerOp) receiveAccumulators(batch any) {
	rows := reflect.ValueOf(batch).Elem().Field(0)
	for i := range rows.Len() {
		if g.op.Failed() || g.op.task.stopsBefore(batch, i) {
			return
		}
		if i%prefetchKeys == 0 {
			g.prefetch(batch, i)
		}
		g.mergeAccumulator(rows.Index(i).Addr().Interface())
		g.evictExcess()
	}
}

func (g *triggerOp) mergeAccumulator(record any) {
	w, n, at := record.(shuffledRecord).header()
	g.op.setCurrentRecord(w, record)
	k, known := g.findKey(record)
	if o := g.admitToDelayedPane(w, k, n, at); o != nil {
		g.combiner.add(g.accs.Value(o.acc), record, true)
		return
	}

	o, _ := g.admitElement(w, k, known, n, at)
	if o == nil {
		g.op.reportDroppedRecord(record, g.watermark)
		return
	}
	g.combiner.add(g.accs.Value(o.acc), record, true)

	// The watermark may have passed the window while the sender was idle. A late trigger may count elements.
	if w.End <= g.watermark && !g.usesDefaultTrigger {
		for range n - 1 {
			g.ctx.Trigger().OnElement(g.ctx)
		}
	}
	g.afterElement(k)
}
