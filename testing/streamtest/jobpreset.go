package streamtest

import (
	"context"
	"fmt"
	"path/filepath"
	"slices"

	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/state"
	"github.com/millrace/millrace/savepoint"
	"github.com/millrace/millrace/testing/internal/scriptedjob"
	"github.com/millrace/millrace/transforms"
	"github.com/millrace/millrace/windowing"
)

// Preset replaces the whole state of the function, which must be in the global window. It calls set for each of the keys, and
// set may write the cells and timers that were passed to [StateOf]:
//
//	rides.Preset(func(ride string, s state.Scope) {
//		started.Set(s, true)
//		deadline.Set(s, noon)
//	}, "r1", "r2")
//
// Preset stops the job, edits its checkpoint with [savepoint.Write], and restarts it. The sinks therefore commit, and metrics
// count from 0 again. An event-time timer must be later than the watermark.
//
// [CheckVariations] varies the input before and after the preset separately, and calls set once more.
func (s *State[K]) Preset(set func(key K, s state.Scope), keys ...K) {
	s.keyed.job.t.Helper()
	s.keyed.preset(func(p *model.Pipeline, to savepoint.Target) {
		elements := make([]model.KV[K, struct{}], len(keys))
		for i, key := range keys {
			elements[i].Key = key
		}
		savepoint.Write(transforms.Create(p, elements...), to, func(c model.PCollection[model.KV[K, struct{}]]) {
			transforms.ParDoKeyed(c, presetFn[K]{s.keyed.cells, set}, model.Name(to.Transform))
		})
	})
}

// A presetFn is the keyed function that writes the state of Preset.
type presetFn[K comparable] struct {
	cells []state.Cell
	set   func(K, state.Scope)
}

func (f presetFn[K]) Cells() []state.Cell { return f.cells }

func (f presetFn[K]) Process(_ context.Context, e *transforms.Keyed[K, struct{}], _ transforms.Output[struct{}]) error {
	f.set(e.Key, e)
	return nil
}

// OnTimer fails, because the program's function would never see the timer.
func (presetFn[K]) OnTimer(_ context.Context, f *transforms.Firing[K], _ transforms.Output[struct{}]) error {
	return fmt.Errorf("the watermark has already passed a timer of the key %s; set a later time, or call Preset earlier", formatValue(f.Key))
}

// OnWindowExpiration is never called, but a function with a processing-time timer must have it.
func (presetFn[K]) OnWindowExpiration(context.Context, *transforms.Firing[K], transforms.Output[struct{}]) error {
	return nil
}

// preset restarts the job from the savepoint that the given function's pipeline writes.
func (s keyedState) preset(write func(*model.Pipeline, savepoint.Target)) {
	j := s.job
	j.t.Helper()

	// savepoint.Write would also add an unknown transform or cell, or change the type of the keys.
	s.read(func(savedKey) {})
	nodes := j.running.Pipeline().Nodes()
	i := slices.IndexFunc(nodes, func(n *model.Node) bool { return n.Name == s.name })
	if i >= 0 && !isInGlobalWindow(nodes[i].Inputs[0]) {
		j.t.Fatalf("Preset: %q has windows; build its state by adding elements instead", s.name)
	}

	if j.running.IsRunning() {
		j.Stop()
	}
	edited, err := s.editCheckpoint(j.running, write)
	if err == nil {
		err = j.running.ImportCheckpoint(edited)
	}
	if err != nil {
		j.t.Fatalf("Preset: %v", err)
	}
	if j.caught == nil {
		j.record(s.presetStep(write), "preset "+s.name)
	}
	j.Restart()
}

// presetStep returns the step for the repetitions. They share one edited checkpoint, because all have the same input before it.
// The script's own checkpoint does not fit them, because they replace other sinks, and may run a later version.
func (s keyedState) presetStep(write func(*model.Pipeline, savepoint.Target)) scriptedjob.Step {
	var edited string
	edit := func(job *scriptedjob.Job) (err error) {
		if edited == "" {
			edited, err = s.editCheckpoint(job, write)
		}
		if err != nil {
			return err
		}
		return job.ImportCheckpoint(edited)
	}
	return scriptedjob.Step{Kind: scriptedjob.Preset, Edit: &edit}
}

// editCheckpoint returns a state directory with an edited copy of the latest checkpoint of a job.
func (s keyedState) editCheckpoint(job *scriptedjob.Job, write func(*model.Pipeline, savepoint.Target)) (dir string, err error) {
	original := s.job.t.TempDir()
	if err := job.ExportCheckpoint(original); err != nil {
		return "", err
	}

	to := savepoint.Target{Dir: filepath.Join(s.job.t.TempDir(), "preset"), Transform: s.name, Now: job.Now()}
	err = runOnSavepoint(original, func(p *model.Pipeline, from *savepoint.Savepoint) {
		to.From = from
		write(p, to)
	})
	if err != nil {
		return "", err
	}
	return to.Dir, nil
}

func isInGlobalWindow(c *model.Collection) bool {
	_, isGlobal := c.Windowing.Strategy.Windows.(windowing.Global)
	return isGlobal || c.Windowing.Strategy.Windows == nil
}
