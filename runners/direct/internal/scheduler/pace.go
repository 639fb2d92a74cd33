package scheduler

import (
	"sync/atomic"
	"time"

	"github.com/millrace/millrace/internal/runner/env"
)

// This file limits the duration of a scheduling step, and the time needed to process a task's queued input. A
// checkpoint or a stop waits for all running steps and queued messages, so both must stay short even if user code is
// slow.
//
// The scheduler measures each stage's processing time per element. It sizes batches so that the receiving stage can
// process one in a fraction of targetStepTime. In one step, a source reads as many elements as can be processed in
// about targetStepTime. Any other task ends its step after processing messages for targetStepTime.
//
// A task cannot pause while it processes a single element, or while it fires an in-memory window that all keys share.
// If the job has a state directory, a task can pause between the firings of other windows and timers. During such a
// pause, it processes any checkpoint barrier that has waited too long.
//
// Time that a task is blocked on asynchronous calls counts as well (backpressure.go).
//
// Simulations and jobs with test sources do not measure elapsed time, because they must be deterministic.

const (
	// targetStepTime is the target duration of a scheduling step.
	targetStepTime = 10 * time.Millisecond
	// maxUninterruptedStepTime is the duration after which a task pauses while closing windows or firing timers.
	maxUninterruptedStepTime = 100 * time.Millisecond
	// targetBatchesPerStep is the number of full batches that a task can process in targetStepTime.
	targetBatchesPerStep = 4
	// maxWatermarkDelay is the maximum time that a source reads a batch without emitting its watermark.
	maxWatermarkDelay = 200 * time.Millisecond
	// These are the batch size and the number of elements that a source reads per scheduling step, until the cost per
	// element has been measured.
	initialBatchLimit      = 16
	initialElementsPerStep = 16
)

const (
	// BatchSize is the number of records per message: large enough to amortize the message overhead, and small
	// enough to stay in the CPU cache.
	BatchSize = 1024
	// MailboxLimit is the number of queued batches at which a mailbox blocks its senders. The output of one step
	// may exceed it.
	MailboxLimit = 16
	// MessagesPerStep is how many messages a task takes in one step.
	MessagesPerStep = 8
	// saveEntriesPerStep is the number of state entries that a task saves in one scheduling step.
	saveEntriesPerStep = 2048
	// barrierInterruptDelay is how long a checkpoint waits for a watermark advance before interrupting it.
	barrierInterruptDelay = time.Second
)

// DefaultStepLimits returns the limits of a scheduling step outside simulations.
func DefaultStepLimits() env.Limits {
	return env.Limits{Batch: BatchSize, Mailbox: MailboxLimit, Messages: MessagesPerStep, Cells: saveEntriesPerStep, OvertakeAfter: barrierInterruptDelay}
}

// An elementCostEstimator estimates a stage's processing time per element, including the work that the element causes
// downstream. Only the scheduler accesses its fields, except for batchLimit.
type elementCostEstimator struct {
	decayedElementCount, decayedNanos float64 // exponentially decayed sums of element counts and durations of scheduling steps
	nanosPerElement                   float64 // estimated nanoseconds per element
	costsPerBatch                     bool    // see engine.CostsPerBatch
	// batchLimit is the maximum number of elements in a batch. Upstream tasks read it during their steps.
	batchLimit atomic.Int64
}

func (p *elementCostEstimator) initEstimate() {
	p.nanosPerElement = float64(targetStepTime) / targetBatchesPerStep / initialBatchLimit
	p.batchLimit.Store(initialBatchLimit)
}

// recordStep adds a step's element count and its duration in nanoseconds.
func (p *elementCostEstimator) recordStep(rows int64, time float64) {
	const decay = 7.0 / 8
	p.decayedElementCount = p.decayedElementCount*decay + float64(rows)
	p.decayedNanos = p.decayedNanos*decay + time
	if p.nanosPerElement = max(p.decayedNanos/p.decayedElementCount, 1); p.costsPerBatch {
		p.nanosPerElement = min(p.nanosPerElement, float64(targetStepTime)/targetBatchesPerStep/BatchSize)
	}
	p.batchLimit.Store(max(1, int64(float64(targetStepTime)/targetBatchesPerStep/p.nanosPerElement)))
}

// maxElementsPerStep returns how many elements a source may read in a step.
func (p *elementCostEstimator) maxElementsPerStep() int {
	if p.decayedElementCount == 0 {
		return initialElementsPerStep
	}
	return max(1, int(float64(targetStepTime)/p.nanosPerElement))
}

// updateElementCost updates the estimated time per element of t's stage with the measurements of one scheduling step.
// The caused argument is the estimated time that downstream stages need for the step's output.
func (s *Scheduler) updateElementCost(t *taskState, w stepMeasurements, caused float64) {
	if s.stepsTimeLimited && w.elementCount > 0 {
		t.stage.elementCost.recordStep(w.elementCount, float64(w.elapsed+t.load.blockedTime)+caused)
		t.load.blockedTime = 0
	}
}

// maxElementsPerStep returns how many elements the source task t may read in a step.
func (s *Scheduler) maxElementsPerStep(t *taskState) int {
	if !s.stepsTimeLimited {
		return s.cfg.SourceBatch
	}
	n := min(s.cfg.SourceBatch, t.stage.elementCost.maxElementsPerStep())
	if t.watermarkRate.throttled {
		return max(1, n/throttleFactor)
	}
	return n
}
