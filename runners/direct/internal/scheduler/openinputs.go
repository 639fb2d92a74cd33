package scheduler

import (
	"slices"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/model"
)

// This file keeps a time filter running after its bounded input has ended ([plan.Stage.OutlivesInput]). Downstream
// operators release their state at the final watermark, so the filter must not receive that watermark while the job
// continues. The scheduler therefore presents each ended channel as idle, and sends its barriers. The channels end with the
// job's last unbounded source.

// An openChannel is an input channel of a task that outlives its input.
type openChannel struct {
	isExhausted         bool // the sender has sent its final watermark
	isKeptOpen          bool // the sender has ended, and the receiver has not been told
	hasDeliveredBarrier bool // of the pending checkpoint
}

// prepareOpenInputs finds the tasks that outlive their input, and warns about time filters that cannot.
func (s *Scheduler) prepareOpenInputs() {
	for _, st := range s.stages {
		if st.EndAwaitedBy != nil {
			s.cfg.Log.Warn("a time filter stops following the clock when its bounded input ends, because a downstream transform waits for that end; "+
				"if other results must keep changing, give them their own filter", "transform", st.Head.Name, "downstream", st.EndAwaitedBy.Name)
		}
		if !st.OutlivesInput {
			continue
		}
		if st.tasks[0].task.Watermark() == model.MaxTimestamp {
			s.cfg.Log.Warn("a time filter had ended in the restored checkpoint, so its rows no longer expire; to follow the clock again, start with an empty state directory",
				"transform", st.Head.Name)
			continue
		}
		for _, t := range st.tasks {
			t.openChannels = make([]openChannel, len(st.Feeds)*s.cfg.Parallelism)
			s.outlivingTasks = append(s.outlivingTasks, t)
		}
	}
}

// deliverWithoutEnd delivers a message to a task that outlives its input.
func (s *Scheduler) deliverWithoutEnd(to *taskState, m engine.Message) {
	c := &to.openChannels[m.Channel]
	if m.Barrier != 0 {
		c.hasDeliveredBarrier = true
	}
	if m.Watermark == model.MaxTimestamp {
		c.isExhausted = true
	}

	// A sender that holds a result of the global window stops just short of the final watermark. An idle stream that is
	// joined with the filter would advance to that time, and all its later elements would be late.
	if m.Watermark >= model.GlobalWindow.MaxTimestamp() {
		m.Watermark = model.MinTimestamp
	}

	// A channel that ends without its final watermark belongs to a job that is stopping.
	if m.End && c.isExhausted {
		c.isKeptOpen = true
		m.End = false
		m.Idle = true
		m.IdleUntil = model.MaxTimestamp
	}

	// All of a bounded input belongs to its initial load, including the results that its end causes.
	m.Loaded = c.isKeptOpen
	s.deliver(to, m)
}

// updateOpenInputs sends the pending barrier on the channels that are kept open, or ends them.
func (s *Scheduler) updateOpenInputs() {
	if s.outlivingTasks == nil {
		return
	}
	runsOn := slices.ContainsFunc(s.tasks, func(t *taskState) bool { return t.stage.splits != nil && !t.stage.bounded && !t.finished })
	for _, t := range s.outlivingTasks {
		for i := range t.openChannels {
			c := &t.openChannels[i]
			m := engine.Message{Channel: i, Watermark: model.MinTimestamp, Loaded: true}
			switch {
			case !c.isKeptOpen:
				continue
			case !runsOn:
				c.isKeptOpen = false
				m.End = true
				if !s.sourceStoppedEarly {
					m.Watermark = model.MaxTimestamp
				}
			case s.pendingCheckpoint != nil && !c.hasDeliveredBarrier:
				c.hasDeliveredBarrier = true
				m.Barrier = s.pendingCheckpoint.ID
				m.Idle = true
				m.IdleUntil = model.MaxTimestamp
			default:
				continue
			}
			s.deliver(t, m)
		}
	}
}
