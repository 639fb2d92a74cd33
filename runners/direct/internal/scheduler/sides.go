package scheduler

import (
	"slices"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/plan"
)

// This file pauses a source while many of its elements wait for side inputs, because those elements stay in memory
// and are saved by every checkpoint.
//
// A source pauses only while some stage that produces the awaited side inputs has work to do. Stages that produce side
// inputs are never paused in this way, so the pause always ends.

// sideInputDependencies holds a stage's side-input dependencies.
type sideInputDependencies struct {
	// For a stage with side inputs, producerStages lists all stages upstream of the side inputs, and waitingElements
	// counts the elements that wait for the side inputs.
	producerStages  []*stage
	waitingElements int64
	// consumerStages lists the stages whose side inputs this stage feeds. backpressuringStages is set only for a source that
	// feeds no side input, and lists the stages whose waiting elements can pause the source.
	consumerStages, backpressuringStages []*stage
	// sourcesToWake are the sources whose pause may end with a step of this stage.
	sourcesToWake []*stage
}

// linkSideInputs fills in the side-input dependencies of all stages.
func (s *Scheduler) linkSideInputs() {
	if s.scriptedTime { // the test script determines the order of the inputs
		return
	}
	lookups := slices.DeleteFunc(slices.Clone(s.stages), func(st *stage) bool { return !engine.HasSideInputs(st.Head) })
	for _, st := range s.stages {
		isSideInput := func(f plan.StageInput) bool {
			return f.Port > 0 && (f.From == st.Stage || slices.Contains(st.descendants, s.stages[f.From.ID]))
		}
		for _, to := range lookups {
			if slices.ContainsFunc(to.Feeds, isSideInput) {
				to.sideInputs.producerStages, st.sideInputs.consumerStages = append(to.sideInputs.producerStages, st), append(st.sideInputs.consumerStages, to)
			}
		}
	}
	for _, src := range s.stages {
		for _, to := range lookups {
			if src.splits == nil || src.sideInputs.consumerStages != nil || !slices.Contains(src.descendants, to) {
				continue
			}
			src.sideInputs.backpressuringStages = append(src.sideInputs.backpressuringStages, to)
			for _, st := range append([]*stage{to}, to.sideInputs.producerStages...) {
				st.sideInputs.sourcesToWake = append(st.sideInputs.sourcesToWake, src)
			}
		}
	}
}

// hasSideInputBacklog reports whether the number of elements waiting for st's side inputs has reached the total
// capacity of st's mailboxes.
func (s *Scheduler) hasSideInputBacklog(st *stage) bool {
	limits := s.cfg.Host.Limits
	return st.sideInputs.waitingElements >= int64(limits.Batch*limits.Mailbox*len(st.tasks))
}

// isPausedForSideInputs reports whether t is a source task that is paused for side inputs.
func (s *Scheduler) isPausedForSideInputs(t *taskState) bool {
	for _, to := range t.stage.sideInputs.backpressuringStages {
		if s.stopping || !s.hasSideInputBacklog(to) {
			continue
		}
		for _, st := range to.sideInputs.producerStages {
			if !s.isExcluded(st) && slices.ContainsFunc(st.tasks, hasPendingInput) {
				return true
			}
		}
	}
	return false
}

// hasPendingInput reports whether t has more to read or process. The result changes from true to false only when t
// itself runs.
func hasPendingInput(t *taskState) bool {
	if t.stage.splits != nil {
		return !t.finished && !t.parked
	}
	return !t.finished && (t.state == running || t.load.watermarkAdvancePaused || t.mailbox.len() > 0)
}

// feedsAwaitedSideInput reports whether t is a source task that feeds a side input for which many elements are waiting.
func (s *Scheduler) feedsAwaitedSideInput(t *taskState) bool {
	return slices.ContainsFunc(t.stage.sideInputs.consumerStages, s.hasSideInputBacklog)
}

// updateWaitingElementCount recounts the waiting elements after a step of t, and wakes the sources that may resume.
func (s *Scheduler) updateWaitingElementCount(t *taskState) {
	st := t.stage
	if st.sideInputs.producerStages != nil {
		st.sideInputs.waitingElements = 0
		for _, u := range st.tasks {
			st.sideInputs.waitingElements += u.stats.waitingElements(st.Head)
		}
	}
	s.enqueueRunnableTasks(st.sideInputs.sourcesToWake...)
}
