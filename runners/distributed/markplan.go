package distributed

import (
	"fmt"
	"slices"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/internal/runner/blocks"
)

// A markPlan selects the stage inputs that receive marks; see marks.go.
type markPlan struct {
	job *blocks.Job
	// By stage: whether all its sources are bounded; whether a downstream stage waits for its load; and whether an unbounded
	// side input holds back the portable runner's watermark for it.
	isBounded, isAwaited, isHeldBack []bool
}

// newMarkPlan returns nil if job needs no marks.
func newMarkPlan(job *blocks.Job) *markPlan {
	stages := job.Plan.Stages
	hasSideInputs := func(s *plan.Stage) bool { return job.InputWatermarkCount(s.ID) > 1 }
	if len(scriptedStages(job)) > 0 || !slices.ContainsFunc(stages, hasSideInputs) { // a script orders its own input
		return nil
	}

	l := &markPlan{job: job, isBounded: make([]bool, len(stages)), isAwaited: make([]bool, len(stages)), isHeldBack: make([]bool, len(stages))}
	for _, s := range stages {
		if spec, ok := s.Head.Spec.(engine.SourceSpec); ok {
			l.isBounded[s.ID] = spec.Bounded()
		} else {
			l.isBounded[s.ID] = !slices.ContainsFunc(s.Feeds, l.isUnboundedFeed)
		}
		holdsBack := func(f plan.StageInput) bool {
			return l.isHeldBack[f.From.ID] || f.Port > 0 && hasSideInputs(s) && l.isUnboundedFeed(f)
		}
		l.isHeldBack[s.ID] = !isSinkStage(s) && slices.ContainsFunc(s.Feeds, holdsBack) // a sink does not use its watermark
	}
	for _, s := range slices.Backward(stages) {
		for _, f := range s.Feeds {
			if l.tracksLoad(s, f.Port) && l.isUnboundedFeed(f) {
				l.isAwaited[f.From.ID] = true
			}
		}
	}
	return l
}

func (l *markPlan) isUnboundedFeed(f plan.StageInput) bool { return !l.isBounded[f.From.ID] }

// tracksLoad reports whether an input of s is on a path to a side input that waits for its initial load.
func (l *markPlan) tracksLoad(s *plan.Stage, port int) bool {
	return l != nil && (l.isAwaited[s.ID] || blocks.AwaitsLoad(s, port))
}

// tracksWatermark reports whether an input of s needs every advance of its watermark as a mark.
func (l *markPlan) tracksWatermark(s *plan.Stage, port int) bool {
	switch {
	case l == nil || !l.isHeldBack[s.ID]:
		return false
	case port == 0 || l.job.InputWatermarkCount(s.ID) < 2:
		return true
	}
	// A sideInputStep has a watermark of its own.
	return slices.ContainsFunc(s.Feeds, func(f plan.StageInput) bool { return f.Port == port && l.isHeldBack[f.From.ID] })
}

// tracks reports whether an input of s receives marks.
func (l *markPlan) tracks(s *plan.Stage, port int) bool {
	return l.tracksLoad(s, port) || l.tracksWatermark(s, port)
}

// sendsMarks reports whether a stage sends marks. A relay sends those of a bounded stage.
func (l *markPlan) sendsMarks(stage int) bool {
	if l == nil || l.isBounded[stage] {
		return false
	}
	return slices.ContainsFunc(l.job.Plan.Stages[stage].Tails, func(t plan.StageOutput) bool { return l.tracks(t.To, t.Port) })
}

// relayOf returns the ID of the [loadRelayStep] on a feed of s, or "" if it has none.
func (l *markPlan) relayOf(s *plan.Stage, f plan.StageInput) string {
	if !l.tracks(s, f.Port) || l.isUnboundedFeed(f) {
		return ""
	}
	return fmt.Sprint("relay.", stageOutputName(l.job, s.ID, f.Port))
}

// relaysOf returns the relays of s, with a port that each of them feeds.
func (l *markPlan) relaysOf(s *plan.Stage) map[string]int {
	ports := map[string]int{}
	for _, f := range s.Feeds {
		if id := l.relayOf(s, f); id != "" {
			ports[id] = f.Port
		}
	}
	return ports
}
