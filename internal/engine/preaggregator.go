package engine

import "github.com/millrace/millrace/model"

const (
	// minElementsPerAccumulator is the mean at which pre-aggregation starts to cost less than sending the elements.
	minElementsPerAccumulator = 4
	// trialElements is the number of pre-aggregated elements after which the mean is checked.
	trialElements = 2048
	// bypassedElements is the number of elements that are sent individually after a failed trial.
	bypassedElements = 64 * trialElements
)

// A PreAggregator is the sender of a combine that is pre-aggregated under a trigger. It has two writers for one channel.
// Accumulators are sent first, and the writer of elements carries the watermarks and barriers. A key's window gets its
// input from only one of them in a step, so that input stays in order.
type PreAggregator struct {
	elements, accumulators *ExchangeWriter
	// SendElements is the batch handler that sends each element.
	SendElements func(in *Elements)

	IsBypassed bool
	// Combined counts the elements that the current trial has added to accumulators.
	Combined int64
}

// NewPreAggregator takes over the task's two newest senders, which must be the writers of elements and accumulators.
//
//go:noinline
func NewPreAggregator(op *Op) *PreAggregator {
	t := op.task
	first := len(t.senders) - 2
	p := &PreAggregator{
		elements:     t.senders[first].(*ExchangeWriter),
		accumulators: t.senders[first+1].(*ExchangeWriter),
		SendElements: op.processBatch,
	}
	p.accumulators.sendsAccumulators = true
	t.senders = append(t.senders[:first], p)
	t.preAggregators = append(t.preAggregators, p)
	return p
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
func (p *PreAggregator) chooseMode() {
	switch {
	case p.IsBypassed && p.elements.sentRecords >= bypassedElements:
		p.elements.flushWithoutWatermark() // accumulators must not overtake these elements
		p.IsBypassed = false
	case !p.IsBypassed && p.Combined >= trialElements:
		p.IsBypassed = p.Combined < minElementsPerAccumulator*p.accumulators.sentRecords
		p.Combined = 0
		p.accumulators.sentRecords = 0
		p.elements.sentRecords = 0
	}
}

func (p *PreAggregator) flushAccumulators() {
	p.accumulators.flushAccumulators()
	p.accumulators.flushWithoutWatermark()
}

func (p *PreAggregator) flush(watermark model.Timestamp) {
	p.flushAccumulators()
	p.elements.flush(watermark)
}

func (p *PreAggregator) flushWithoutWatermark() {
	p.flushAccumulators()
	p.elements.flushWithoutWatermark()
}

func (p *PreAggregator) broadcastStatus() {
	p.flushAccumulators()
	p.elements.broadcastStatus()
}

func (p *PreAggregator) sendBarrier(id uint64) {
	p.flushAccumulators()
	p.elements.sendBarrier(id)
}

func (p *PreAggregator) sendEndOfInput() {
	p.flushAccumulators()
	p.elements.sendEndOfInput()
}

// IsBatchPreAggregated reports whether the current batch has the accumulators of a PreAggregator.
func (o *Op) IsBatchPreAggregated() bool { return o.task.receivesAccumulators }
