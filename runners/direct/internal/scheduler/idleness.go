package scheduler

import (
	"iter"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/model"
)

// This file tells idle splits which watermark to confirm; see [engine.IdlePeers].

// A taskIdleness is the part of a source task's last scheduling step that concerns idle splits.
type taskIdleness struct {
	isIdle bool
	target model.Timestamp // the watermark that the task was asked to confirm
}

func (s *Scheduler) linkIdlePeers() {
	for _, st := range s.stages {
		st.idlePeers = engine.IdlePeersOf(s.cfg.Plan, st.Stage)
	}
}

// idleTarget returns the watermark that the idle splits of a stage should confirm.
func (s *Scheduler) idleTarget(st *stage) model.Timestamp {
	if st.idlePeers == nil {
		return model.MinTimestamp
	}
	return st.idlePeers.Target(s.sourceWatermarks)
}

func (s *Scheduler) sourceWatermarks(source *plan.Stage) iter.Seq2[model.Timestamp, bool] {
	return func(yield func(model.Timestamp, bool) bool) {
		for _, t := range s.stages[source.ID].tasks {
			if !yield(t.discovery.uncapped, t.idleness.isIdle) {
				return
			}
		}
	}
}

// wakeIdleSplits polls the splits that have a watermark to confirm, once a source task has run out of input. Otherwise results
// would wait for the next regular poll, which under simulated time comes only when the clock advances.
func (s *Scheduler) wakeIdleSplits(t *taskState, r *stepResult) {
	if t.stage.splits == nil || !r.outOfWork && !r.done {
		return
	}
	for _, st := range s.stages {
		if st.idlePeers == nil {
			continue
		}
		target := s.idleTarget(st)
		for _, other := range st.tasks {
			if other.finished || other.needsSplits || other.idleness.target >= target {
				continue
			}
			other.readerHasInput = true
			s.unparkSourceTask(other)
		}
	}
}
