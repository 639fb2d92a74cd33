package scheduler

import (
	"time"

	"github.com/millrace/millrace/model"
)

// This file aligns the event times of joined sources. If one source is ahead of the other in event time, the join
// buffers its elements, so joining two long backlogs could exhaust memory.
//
// A source that is ahead is throttled rather than paused, because it may feed another branch whose results are
// needed now.

const (
	// throttleFactor is the slowdown of a source task that is ahead of a joined source. The task reads 1/throttleFactor
	// of the usual elements per scheduling step, and then sleeps for the duration of a full step.
	throttleFactor = 64
	// maxStalledSteps is the number of scheduling steps without a watermark advance after which a source task no longer
	// throttles other sources. The limit is needed because some watermarks never advance.
	maxStalledSteps = 128
)

// A watermarkRateTracker tracks the event-time progress of a source task. It is owned by the scheduler.
type watermarkRateTracker struct {
	watermark            model.Timestamp
	maxAdvancePerStep    time.Duration // decaying maximum of the watermark advance per step
	stalledSteps         int           // steps since the task's watermark moved
	yieldedToLaggingTask bool          // the task gave its turn to a lagging task, and has not run since
	throttled            bool          // the task was ahead of a joined source when its last scheduling step began
}

// recordStep records the watermark that a step ended with.
func (m *watermarkRateTracker) recordStep(to model.Timestamp) {
	from := m.watermark
	m.watermark = to
	if to <= from {
		m.stalledSteps++
		return
	}
	m.stalledSteps = 0
	if from > model.MinTimestamp {
		m.maxAdvancePerStep = max(m.maxAdvancePerStep/8*7, to.Sub(from))
	}
}

// isAheadOfJoinedSource reports whether the watermark of source task t leads that of a joined source by more than t
// advances in one scheduling step. Tasks of the same source are not compared, because their splits are already read in
// event-time order.
func (s *Scheduler) isAheadOfJoinedSource(t *taskState) bool {
	if !s.stepsTimeLimited || s.feedsAwaitedSideInput(t) {
		return false
	}
	limit := t.watermarkRate.watermark.Add(-t.watermarkRate.maxAdvancePerStep)
	for _, st := range t.stage.joinedSources {
		for _, other := range st.tasks {
			reads := !other.finished && (!other.parked || other.watermarkRate.throttled)
			if reads && other.watermarkRate.stalledSteps < maxStalledSteps && other.watermarkRate.watermark < limit {
				return true
			}
		}
	}
	return false
}

// throttleSourceIfAhead parks t after a step in which it was ahead, and wakes the throttled tasks that are no longer ahead.
func (s *Scheduler) throttleSourceIfAhead(t *taskState) {
	if t.parked || t.finished {
		t.watermarkRate.throttled = false
	}
	if t.watermarkRate.throttled {
		t.parked = true
		s.scheduleSourceUnpark(t, time.Duration(float64(s.maxElementsPerStep(t)*throttleFactor)*t.stage.elementCost.nanosPerElement))
	}
	for _, st := range t.stage.joinedSources {
		for _, other := range st.tasks {
			if other.watermarkRate.throttled && other.state == idle && !s.isAheadOfJoinedSource(other) {
				other.watermarkRate.throttled = false
				s.unparkSourceTask(other)
			}
		}
	}
}

// nextReadyIndex returns the index in s.ready of the task to run next. That is the first task, unless it is a source
// task that is more than a step ahead of another runnable task of its source. Otherwise any skew between the tasks would
// persist, and downstream operators would buffer the elements in between. A task never yields twice in a row, so it
// cannot starve.
func (s *Scheduler) nextReadyIndex() int {
	t := s.ready[0].taskState
	if s.stepsTimeLimited && t.stage.splits != nil && !t.watermarkRate.yieldedToLaggingTask && !s.isBarrierPending(t) {
		limit := t.watermarkRate.watermark.Add(-t.watermarkRate.maxAdvancePerStep)
		for i, other := range s.ready {
			if other.stage == t.stage && other.watermarkRate.stalledSteps == 0 && other.watermarkRate.watermark < limit {
				t.watermarkRate.yieldedToLaggingTask = true
				return i
			}
		}
	}
	t.watermarkRate.yieldedToLaggingTask = false
	return 0
}

// linkJoinedSources records which sources are joined, meaning that they share a downstream stage.
func (s *Scheduler) linkJoinedSources() {
	upstreamSources := map[*stage][]*stage{} // the upstream sources of each stage
	for _, st := range s.stages {
		if st.splits == nil {
			continue
		}
		seen := map[*stage]bool{st: true}
		for _, b := range st.descendants {
			for _, other := range upstreamSources[b] {
				if !seen[other] {
					seen[other] = true
					st.joinedSources = append(st.joinedSources, other)
					other.joinedSources = append(other.joinedSources, st)
				}
			}
			upstreamSources[b] = append(upstreamSources[b], st)
		}
	}
}
