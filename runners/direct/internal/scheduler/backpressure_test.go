package scheduler

import (
	"testing"

	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/model"
)

// With 64 consecutive joins of two branches each, there are 2^64 paths to the last stage. The backpressure check must
// not enumerate them.
func TestBackpressuredTasksAreFoundDownstreamOfManyJoins(t *testing.T) {
	s := &Scheduler{}
	add := func(feeds ...*stage) *stage {
		st := &stage{Stage: &plan.Stage{ID: len(s.stages), Head: new(model.Node)}}
		for _, f := range feeds {
			f.Tails = append(f.Tails, plan.StageOutput{To: st.Stage})
		}
		s.stages = append(s.stages, st)
		return st
	}
	first := add()
	last := first
	for range 64 {
		last = add(add(last), add(last))
	}
	s.linkStages()
	for _, c := range []struct {
		overfed, task *stage
		want          bool
	}{{last, first, true}, {s.stages[1], first, true}, {s.stages[1], s.stages[2], false}, {first, first, false}, {first, last, false}} {
		s.overloadedTaskCount, c.overfed.overloadedTaskCount = 1, 1
		if got := s.hasOverloadedDownstream(&taskState{stage: c.task}); got != c.want {
			t.Errorf("stage %d is upstream of the overloaded stage %d: %v", c.task.ID, c.overfed.ID, got)
		}
		c.overfed.overloadedTaskCount = 0
	}
}
