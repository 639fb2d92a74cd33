// Package rehearsal is the program's side of "millrace rehearse". It rewrites a pipeline so that it has no external
// effects, and runs it on the direct runner from a private copy of a checkpoint.
//
// Invariant: the rewritten pipeline contains no real sink, no ForEach function and no source that acknowledges its
// input. The runner therefore needs no special rehearsal mode to avoid external effects.
//
// Elements pass through reflection here, so that programs compile no code per element type for rehearsals.
package rehearsal

import (
	"context"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strings"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/rehearsal/protocol"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/runners/direct"
)

// Run executes the rehearsal request in dir, and writes the records and the result to dir. The pipeline p must be
// valid. Run modifies p, so the caller must not use p afterwards. Of the options of the program's own runner, Run uses
// only those that have no external effect.
func Run(ctx context.Context, p *model.Pipeline, program direct.Runner, dir string) (err error) {
	q, err := protocol.ReadRequest(dir)
	if err != nil {
		return err
	}
	out, err := createRecordFile(protocol.RecordsFile(dir))
	if err != nil {
		return err
	}
	result := protocol.Result{Inputs: map[string]protocol.Input{}, Tags: map[string]string{}, Timers: map[string]protocol.Timers{}}
	timers := timerLog{now: q.Now, byTransform: map[string]protocol.Timers{}}
	inputs, err := replaceSourcesAndSinks(p, q, out, &result)
	if err == nil {
		ctx = engine.WithFrozenClock(protocol.WithIsolatedJob(ctx), engine.FrozenClock{Now: q.Now, OnSetTimer: timers.record})
		err = runToEnd(ctx, p, program, dir)
	}
	if err = errors.Join(err, out.close()); err != nil {
		return err
	}
	for name, t := range timers.byTransform {
		result.Timers[nameInEarlierRun(p, name, q.Repeat)] = t
	}
	for name, in := range inputs {
		result.Inputs[name] = in.summary
	}
	return result.Write(dir)
}

// replaceSourcesAndSinks replaces the sources and sinks of p with versions that have no external effects. It returns
// the new sources and adds the sinks to the result, under their names in the earlier rehearsal, if any. Transform kinds
// and names in p stay unchanged, so that p remains compatible with the same checkpoints.
func replaceSourcesAndSinks(p *model.Pipeline, q protocol.Request, out *recordFile, result *protocol.Result) (inputs map[string]*boundedSource, err error) {
	inputs = map[string]*boundedSource{}
	var errs []error
	for _, n := range p.Nodes() {
		reject := func(format string, args ...any) {
			errs = append(errs, fmt.Errorf("%v: %s: cannot be rehearsed: %s", n.Site, n.Name, fmt.Sprintf(format, args...)))
		}
		name := nameInEarlierRun(p, n.Name, q.Repeat)
		switch spec := n.Spec.(type) {
		case engine.SourceSpec:
			if reason := rejectionReason(spec); reason != "" {
				reject("%s; compare the versions on a copy of the input instead", reason)
				continue
			}
			inputs[name] = newBoundedSource(n, name, q)
			n.Spec = inputs[name].spec()
		case outputSpec:
			result.Sinks = append(result.Sinks, name)
			result.Tags[name] = structTags(n.Inputs[0].Type, map[reflect.Type]bool{})
			n.Spec = newRecorder(n, name, out)
		case engine.SinkSpec:
			reject("the sink was not added by transforms.Write, so it cannot be replaced")
		default:
			if n.Traits.CallsService && !q.AllowAsync {
				reject("it would call its service; if repeated calls are harmless, pass -allow-async to millrace rehearse")
			}
		}
	}
	if len(result.Sinks) == 0 && len(errs) == 0 {
		errs = append(errs, errors.New("the pipeline has no sink, ForEach or Print, so millrace rehearse has no output to compare"))
	}
	return inputs, errors.Join(errs...)
}

// nameInEarlierRun returns the name that a transform had in the earlier run, or else its current name.
func nameInEarlierRun(p *model.Pipeline, name string, earlier *protocol.Result) string {
	if earlier == nil {
		return name
	}
	candidates := []string{name}
	for _, r := range slices.Backward(p.Renamings()) { // inner transforms before the composites that contain them
		for _, c := range candidates {
			if rest, ok := strings.CutPrefix(c, r.Name); ok && (rest == "" || r.Composite && rest[0] == '/') {
				for _, oldName := range r.Was {
					candidates = append(candidates, oldName+rest)
				}
			}
		}
	}
	for _, c := range candidates {
		if _, ok := earlier.Inputs[c]; ok || slices.Contains(earlier.Sinks, c) || earlier.Timers[c].Set > 0 {
			return c
		}
	}
	return name
}

// runToEnd runs the isolated pipeline until its input has ended and all windows have fired.
func runToEnd(ctx context.Context, p *model.Pipeline, program direct.Runner, dir string) error {
	// Only selected options are copied from the program's runner, so that checkpoint storage, quarantine and any future
	// option stay off. Restarts stay off too, because they would record elements twice. With one task per stage and a
	// watermark after each element, the order of a source's elements and watermarks does not depend on timing.
	runner := direct.Runner{
		Parallelism: 1, SourceBatch: 1, Logger: program.Logger,
		Checkpoints: direct.Checkpoints{
			Dir: protocol.StateDir(dir), Retain: 1, Memory: program.Checkpoints.Memory,
			AllowDropped: program.Checkpoints.AllowDropped, AllowChangedIO: program.Checkpoints.AllowChangedIO,
			Rebuild: program.Checkpoints.Rebuild, ForbidRebuild: program.Checkpoints.ForbidRebuild,
			AllowPartial: program.Checkpoints.AllowPartial,
			EmitPartial:  program.Checkpoints.EmitPartial,
		},
	}
	job := runner.Start(ctx, p)
	// Each split ends by itself, but a source that discovers new splits ends only when the job is drained. The error of
	// the drain request can be ignored: either the job has already ended, or the same error ends the job and Wait returns
	// it.
	_, _ = job.StopWithSavepoint(ctx, "", true)
	_, err := job.Wait()
	return err
}
