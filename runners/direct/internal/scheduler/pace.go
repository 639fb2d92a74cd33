package scheduler

import (
	"sync/atomic"
	"time"

	"github.com/millrace/millrace/internal/runner/env"
)

// This file bounds, by time, the work of one step and the input queued for a task. A checkpoint or a stop waits for
// all running steps and queued messages, so slow user code must not make either large.
//
// The scheduler measures each stage's cost per element. A batch holds at most the elements that its stage can process in a
// fraction of targetStepTime. A source reads about targetStepTime's worth of elements per step. A task that has processed
// messages for that long yields.
//
// A single element cannot be divided, nor can an in-memory window that all keys share. With a state directory,
// however, a task pauses between other due windows and timers, and lets a long-waiting barrier pass.
//
// Time that a task is blocked on asynchronous calls counts as well (backpressure.go).
//
// Simulations and jobs with test sources do not measure elapsed time, because they must be deterministic.

const (
	// targetStepTime is the target duration of a step.
	targetStepTime = 10 * time.Millisecond
	// longStep is the duration after which a task pauses while closing windows or firing timers.
	longStep = 100 * time.Millisecond
	// stepBatches is the number of full batches that a task can process in targetStepTime.
	stepBatches = 4
	// maxWatermarkDelay is the maximum time that a source reads a batch without emitting its watermark.
	maxWatermarkDelay = 200 * time.Millisecond
	// The batch size and the elements per source step before the first measurement.
	initialBatchLimit = 16
	initialElements   = 16
)

const (
	// BatchSize is the number of records per message: large enough to amortize the message overhead, and small
	// enough to stay in the CPU cache.
	BatchSize = 1024
	// MailboxLimit is the number of queued messages at which a mailbox blocks its senders. The output of one step
	// may exceed it.
	MailboxLimit = 16
	// StepMessages is how many messages a task takes in one step.
	StepMessages = 8
	// saveEntriesPerStep is the number of state entries that a task saves in one step.
	saveEntriesPerStep = 2048
	// barrierOvertakeAfter is how long a checkpoint waits for a watermark advance before interrupting it.
	barrierOvertakeAfter = time.Second
)

// DefaultStepLimits returns the limits of a step on a real machine.
func DefaultStepLimits() env.Limits {
	return env.Limits{Batch: BatchSize, Mailbox: MailboxLimit, Messages: StepMessages, Cells: saveEntriesPerStep, OvertakeAfter: barrierOvertakeAfter}
}

// An elementCostEstimator estimates a stage's cost per element, including the work that the element causes downstream. Except
// for batchLimit, it is owned by the scheduler.
type elementCostEstimator struct {
	rows, time float64 // exponentially decayed sums over past steps
	cost       float64 // estimated nanoseconds per element
	// batchLimit is the maximum number of elements in a batch. Upstream tasks read it during their steps.
	batchLimit atomic.Int64
}

func (p *elementCostEstimator) initEstimate() {
	p.cost = float64(targetStepTime) / stepBatches / initialBatchLimit
	p.batchLimit.Store(initialBatchLimit)
}

// recordStep adds a step's element count and its duration in nanoseconds.
func (p *elementCostEstimator) recordStep(rows int64, time float64) {
	const kept = 7.0 / 8
	p.rows = p.rows*kept + float64(rows)
	p.time = p.time*kept + time
	p.cost = max(p.time/p.rows, 1)
	p.batchLimit.Store(max(1, int64(float64(targetStepTime)/stepBatches/p.cost)))
}

// maxElementsPerStep returns how many elements a source may read in a step.
func (p *elementCostEstimator) maxElementsPerStep() int {
	if p.rows == 0 {
		return initialElements
	}
	return max(1, int(float64(targetStepTime)/p.cost))
}

// updateElementCost updates the element cost of t's stage with a step's measurements. The caused argument is the estimated
// downstream time for the step's output.
func (s *Scheduler) updateElementCost(t *taskState, w stepMeasurements, caused float64) {
	if s.timeBounded && w.rows > 0 {
		t.stage.elementCost.recordStep(w.rows, float64(w.time+t.load.blockedTime)+caused)
		t.load.blockedTime = 0
	}
}

// maxElementsPerStep returns how many elements the source task t may read in a step.
func (s *Scheduler) maxElementsPerStep(t *taskState) int {
	if !s.timeBounded {
		return s.cfg.SourceBatch
	}
	n := min(s.cfg.SourceBatch, t.stage.elementCost.maxElementsPerStep())
	if t.progress.throttled {
		return max(1, n/throttleFactor)
	}
	return n
}
