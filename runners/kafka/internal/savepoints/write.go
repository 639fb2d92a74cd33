package savepoints

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/internal/runner/blocks"
	"github.com/millrace/millrace/internal/runner/totals"
	"github.com/millrace/millrace/internal/state/backend"
	"github.com/millrace/millrace/internal/state/checkpoint"
	"github.com/millrace/millrace/internal/state/compat"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/runners/kafka/internal/keygroup"
)

// CheckWritable returns an error if the state of the given number of key groups cannot be written to dir. It has no side
// effects.
func CheckWritable(dir string, groups int) error {
	if groups > backend.DefaultKeyGroups {
		return fmt.Errorf("a checkpoint has %d key groups, and cannot hold the %d key groups of this application", backend.DefaultKeyGroups, groups)
	}
	return checkpoint.CheckCopyDestination(vfs.Default, dir)
}

// Write creates a state directory with one checkpoint in dir. The export callback must export all key groups, in order.
func Write(dir string, p *model.Pipeline, now time.Time, export func(keygroup.ExportTarget) error) (err error) {
	f := &exportTarget{totals: totals.ByTransform{}, taskTimesByStage: map[string][]blocks.TaskTimes{}, progressBySource: map[string][]keygroup.SourceProgress{}}
	if f.plan, err = plan.New(p); err != nil {
		return err
	}
	if f.store, err = checkpoint.Open(vfs.Default, dir, checkpoint.Options{KeyGroups: backend.DefaultKeyGroups, Logger: discardLog}); err != nil {
		return err
	}
	defer func() { err = errors.Join(err, f.store.Close()) }()
	if f.store.Recovered() != nil {
		return fmt.Errorf("another process has written a checkpoint to %s meanwhile", dir)
	}
	if err := export(f); err != nil {
		return err
	}
	// Sinks number their output by checkpoint ID, so the ID must exceed every number that the sinks have already used.
	m := &checkpoint.Manifest{ID: max(f.lastPrepareNumber+1, f.store.NextID()), Created: now, Transforms: compat.NewFreshPlan(f.plan).TransformsWithTotals(f.totals), Cells: f.cells, Finished: true}
	describeMirrors(m, f.plan)
	for _, s := range f.plan.Stages {
		if err := f.addStage(m, s); err != nil {
			return err
		}
	}
	if err := f.store.Commit(m); err != nil {
		return err
	}
	return f.store.RecordCommitted(m.ID)
}

// exportTarget implements [keygroup.ExportTarget] by writing a checkpoint of the direct runner.
type exportTarget struct {
	plan              *plan.Plan
	store             *checkpoint.Store
	cells             []checkpoint.Cell
	lastPrepareNumber uint64
	totals            totals.ByTransform
	// One entry per key group, by stage name.
	taskTimesByStage map[string][]blocks.TaskTimes
	progressBySource map[string][]keygroup.SourceProgress
}

func (*exportTarget) Groups() int { return backend.DefaultKeyGroups }

func (f *exportTarget) Written(number uint64) { f.lastPrepareNumber = max(f.lastPrepareNumber, number) }

func (f *exportTarget) AddTotals(t totals.ByTransform) { f.totals.AddAll(t) }

func (f *exportTarget) Reading(s *plan.Stage, r keygroup.SourceProgress) {
	f.progressBySource[s.Head.Name] = append(f.progressBySource[s.Head.Name], r)
}

func (f *exportTarget) State(s *plan.Stage, exported blocks.ExportedState) error {
	if f.taskTimesByStage[s.Head.Name] == nil {
		for _, c := range exported.Cells {
			f.cells = append(f.cells, checkpoint.Cell(c))
		}
	}
	f.taskTimesByStage[s.Head.Name] = append(f.taskTimesByStage[s.Head.Name], exported.Times)
	return f.store.Apply(&exported.Changes)
}

// addStage adds a stage's progress to m. The direct runner infers the progress of omitted stages.
func (f *exportTarget) addStage(m *checkpoint.Manifest, s *plan.Stage) error {
	at := checkpoint.Stage{Name: s.Head.Name, Watermark: model.MaxTimestamp, Out: model.MaxTimestamp, Now: model.MinTimestamp}
	readings, times := f.progressBySource[at.Name], f.taskTimesByStage[at.Name]
	if readings == nil && times == nil {
		m.Finished = m.Finished && s.Head.Class != model.Source
		return nil
	}
	if readings != nil {
		m.Sources = append(m.Sources, checkpointedSource(at.Name, readings))
		for _, r := range readings {
			at.Out = min(at.Out, r.Watermark)
			if r.LastWatermark != nil && (at.LastWatermark == nil || *r.LastWatermark > *at.LastWatermark) {
				at.LastWatermark = r.LastWatermark
			}
		}
		at.Watermark = at.Out
	}
	for _, t := range times {
		at.Watermark, at.Out, at.Now, at.Tasks = min(at.Watermark, t.Watermark), min(at.Out, t.Out), max(at.Now, t.Now), append(at.Tasks, t.Watermark)
	}
	switch {
	case times == nil || slices.Max(at.Tasks) == at.Watermark || engine.IsRedistributionOnly(s.Head):
		at.Tasks = nil
	case engine.HasSideInputs(s.Head): // waiting elements cause the difference, and the state has the input watermark
		at.Tasks = nil
	case backend.DefaultKeyGroups%len(times) != 0:
		return fmt.Errorf("the key groups of %s are at different watermarks, because some splits were idle; let the application run until all have sent elements, and try again", at.Name)
	}
	m.Stages, m.Finished = append(m.Stages, at), m.Finished && at.Out == model.MaxTimestamp
	return nil
}

func checkpointedSource(name string, readings []keygroup.SourceProgress) checkpoint.Source {
	src, left := checkpoint.Source{Name: name}, map[string]bool{}
	for _, r := range readings {
		for _, x := range r.Left {
			src.Splits, left[x.ID] = append(src.Splits, x), true
		}
	}
	src.Ended = slices.DeleteFunc(readings[0].Known, func(id string) bool { return left[id] })
	return src
}
