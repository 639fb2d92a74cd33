package keygroup

import (
	"maps"
	"slices"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/runner/blocks"
	"github.com/millrace/millrace/model"
)

// This file reports the status of a key group.

// A StageStatus is the status of a stage in one key group.
type StageStatus struct {
	blocks.Mark
	Counts map[*model.Node]engine.Counts
	// Elements is the number of elements that the stage has read or received.
	Elements   int64
	TaskStatus engine.TaskStatus
	// Others holds the stage's last watermark status received from each key group. It is nil if the stage broadcasts none.
	Others []blocks.Mark
	// Dropped samples the elements dropped since the last call of Status.
	Dropped []engine.DroppedSample
	// Spill has the task's counts of spilled entries and its memory use.
	Spill blocks.SpillStats
	// For a source: the active splits, the number of waiting splits, and the overall progress.
	Splits      []engine.SplitProgress
	Waiting     int
	Done, Total int64
	// LagUnknown reports that an unbounded source has yet to receive or open its splits, so Total omits their input.
	LagUnknown bool
}

// Status returns the status of each stage.
func (g *Group) Status() []StageStatus {
	list := make([]StageStatus, len(g.stages))
	for i, s := range g.stages {
		l := &list[i]
		l.Mark, l.Counts = s.outputWatermark.Mark, map[*model.Node]engine.Counts{}
		if g.hasRemoteConsumers(s) {
			l.Others = make([]blocks.Mark, len(s.watermarksByKeyGroup))
			for group, m := range s.watermarksByKeyGroup {
				l.Others[group] = m.Mark
			}
		}
		if s.sinkBuf != nil {
			l.Counts, l.Elements = maps.Clone(s.sinkBuf.counts), s.sinkBuf.counts[s.sinkBuf.sink].Written
			if !s.outputWatermark.hasEnded() {
				l.Watermark = g.sinkInputWatermark(s)
			}
			l.TaskStatus = engine.TaskStatus{In: l.Watermark, Held: model.MaxTimestamp, Due: model.MaxTimestamp, Loaded: true}
			continue
		}
		l.TaskStatus, l.Dropped = s.task.EngineTask().Status(), s.task.EngineTask().TakeDroppedSamples()
		addTaskCounts(l.Counts, s.task)
		l.Spill = s.task.SpillStats()
		l.Elements = s.task.Taken + l.Counts[s.Head].Read
		if r := s.reader; r != nil {
			p, _ := s.task.Progress() // the next Read returns the same error
			l.Splits, l.Waiting, l.Done, l.Total = s.task.EngineTask().Source().AppendSplits(nil), len(r.unopenedSplits()), p.Done, p.Total
			l.LagUnknown = !r.spec.Bounded() && (!r.saved.Dealt || len(l.Splits) == 0 && !r.isDone())
			for _, x := range r.unopenedSplits() {
				l.Total += x.Size
			}
		}
	}
	for _, n := range g.plan.Plan.Pipeline.Nodes() {
		if t, ok := g.restoredTotals[n.Name]; ok { // reports add up the counts of all stages
			c := list[0].Counts[n]
			c.Add(t.AsRestoredCounts())
			list[0].Counts[n] = c
		}
	}
	g.failing.VisitCounts(func(stage int, n *model.Node, rows int64) { // a task counts only since it was opened
		c := list[stage].Counts[n]
		c.Failing = rows
		list[stage].Counts[n] = c
	})
	return list
}

// AwaitsSplits reports whether the key group has yet to learn which splits of a source it reads, if any.
func (g *Group) AwaitsSplits() bool {
	return slices.ContainsFunc(g.stages, func(s *stage) bool { return s.reader != nil && !s.reader.saved.Dealt })
}

func addTaskCounts(into map[*model.Node]engine.Counts, t *blocks.Task) {
	t.VisitCounts(func(n *model.Node, c engine.Counts) {
		c.Add(into[n])
		into[n] = c
	})
}

// EngineTask returns a stage's engine task, for read-only use. It is nil for a sink's buffer.
func (g *Group) EngineTask(stage int) *engine.Task {
	if t := g.stages[stage].task; t != nil {
		return t.EngineTask()
	}
	return nil
}

// FailedElement returns the element on which a task has failed, or nil.
func (g *Group) FailedElement() *engine.FailedElement {
	for _, s := range g.stages {
		if s.task != nil && s.task.EngineTask().FailedElement() != nil {
			return s.task.EngineTask().FailedElement()
		}
	}
	return g.failedElement
}
