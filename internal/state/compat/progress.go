package compat

import (
	"slices"
	"time"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/internal/state/backend"
	"github.com/millrace/millrace/internal/state/checkpoint"
	"github.com/millrace/millrace/internal/upgrade"
	"github.com/millrace/millrace/model"
)

// A StageProgress is the checkpointed progress from which a stage resumes.
type StageProgress struct {
	checkpoint.Stage
	// ClockRewind is how far the stage's checkpointed processing time is ahead of the current clock. The stage's processing
	// time is rewound by that amount, because otherwise no processing-time timer would fire until the clock caught up.
	ClockRewind time.Duration
}

// Progress returns the progress from which s resumes.
func (f *RestorePlan) Progress(s *plan.Stage) StageProgress { return f.stageProgress[s] }

// MaxClockRewind returns the largest processing-time rewind of any stage.
func (f *RestorePlan) MaxClockRewind() (rewind time.Duration) {
	for _, p := range f.stageProgress {
		rewind = max(rewind, p.ClockRewind)
	}
	return rewind
}

// WatermarkRange returns the lowest and highest checkpointed watermark among a task's key groups.
func (p StageProgress) WatermarkRange(index, tasks int) (lowest, highest model.Timestamp) {
	first, end := backend.OwnedGroups(backend.DefaultKeyGroups, index, tasks)
	if len(p.Tasks) == 0 || first == end {
		return p.Watermark, p.Watermark
	}
	lowest, highest = model.MaxTimestamp, model.MinTimestamp
	for g := first; g < end; g++ {
		watermark := p.GroupWatermark(g)
		lowest, highest = min(lowest, watermark), max(highest, watermark)
	}
	return lowest, highest
}

// PartialAdvanceOf returns the progress of each of a task's key groups in an unfinished watermark advance, or nil if all had
// finished.
func (p StageProgress) PartialAdvanceOf(index, tasks int) []engine.PartialWatermarkAdvance {
	var groups []engine.PartialWatermarkAdvance
	first, end := backend.OwnedGroups(backend.DefaultKeyGroups, index, tasks)
	found := false
	for g := first; g < end; g++ {
		at := engine.PartialWatermarkAdvance{First: g, Fired: g + 1, End: g + 1, At: p.GroupWatermark(g)}
		for _, m := range p.Midway {
			if m.First <= g && g < m.End {
				at.Fired, at.At, found = m.Fired, m.At, true
			}
		}
		groups = append(groups, at)
	}
	if !found {
		return nil
	}
	return groups
}

// GroupWatermark returns the checkpointed watermark of a key group.
func (p StageProgress) GroupWatermark(group int) model.Timestamp {
	if len(p.Tasks) == 0 {
		return p.Watermark
	}
	return p.Tasks[backend.OwnerOfGroup(group, backend.DefaultKeyGroups, len(p.Tasks))]
}

// HighestWatermark returns the highest watermark of the tasks.
func (p StageProgress) HighestWatermark() model.Timestamp {
	if len(p.Tasks) == 0 {
		return p.Watermark
	}
	return slices.Max(p.Tasks)
}

// progressByStage returns the checkpointed progress of each stage.
//
// The in-flight elements of an Async transform hold back its stage's output watermark. After an upgrade, the transform
// may be fused into a stage whose watermark was further ahead. That stage's output watermark is then lowered, so that
// the in-flight elements are not late.
func progressByStage(pl *plan.Plan, from *checkpoint.Manifest, now model.Timestamp) map[*plan.Stage]StageProgress {
	holds := map[string]model.Timestamp{} // by transform name: lowest output watermark held back by in-flight elements
	for _, p := range from.Stages {
		for _, cell := range p.Waiting {
			name := upgrade.TransformOf(cell)
			if at, ok := holds[name]; !ok || p.Out < at {
				holds[name] = p.Out
			}
		}
	}
	sameTransforms := slices.EqualFunc(from.Transforms, pl.Pipeline.Nodes(), func(t checkpoint.Transform, n *model.Node) bool { return t.Name == n.Name && t.Kind == n.Kind })
	at := map[*plan.Stage]StageProgress{}
	for _, s := range pl.Stages {
		p := checkpointedStageOf(s, from, at)
		if !sameTransforms && engine.IsRedistributionOnly(s.Head) { // a reshuffle is stateless, and may now have the name of another reshuffle
			for _, f := range s.Feeds {
				p.Watermark, p.Tasks = min(p.Watermark, at[f.From].Out), nil
			}
			p.Out = min(p.Out, p.Watermark)
		}
		for _, n := range s.Body {
			if out, ok := holds[n.Name]; ok {
				p.Out = min(p.Out, out)
			}
		}
		at[s] = StageProgress{Stage: p}
	}
	for s, p := range at {
		if p.Now > now {
			p.ClockRewind, p.Now = p.Now.Sub(now), now
			at[s] = p
		}
	}
	return at
}

// checkpointedStageOf returns a stage's checkpointed progress. A new stage has no in-flight input, so it starts at the
// minimum output watermark of the stages that feed it.
func checkpointedStageOf(s *plan.Stage, from *checkpoint.Manifest, at map[*plan.Stage]StageProgress) checkpoint.Stage {
	if i := slices.IndexFunc(from.Stages, func(p checkpoint.Stage) bool { return p.Name == s.Head.Name }); i >= 0 {
		return from.Stages[i]
	}
	p := checkpoint.Stage{Name: s.Head.Name, Watermark: model.MinTimestamp, Now: model.MinTimestamp}
	for i, f := range s.Feeds {
		if from := at[f.From]; i == 0 {
			p.Watermark, p.Now = from.Out, from.Now
		} else {
			p.Watermark, p.Now = min(p.Watermark, from.Out), min(p.Now, from.Now)
		}
	}
	p.Out = p.Watermark
	return p
}
