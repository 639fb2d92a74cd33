// Package blockengine is an in-memory test runner that executes pipelines by key group, as portable runners such as
// Flink do. A pipeline must produce the same results on it as on the direct runner.
//
// All data between tasks is encoded, and each key group's state is stored as a changelog. Between bundles, tasks are
// discarded at random and restored from their logs. Everything runs in one goroutine, in an order determined by a
// seed.
package blockengine

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/internal/runner/blocks"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/sink"
	"github.com/millrace/millrace/runners"
)

// An Engine configures and runs pipelines.
type Engine struct {
	// Groups is the number of key groups. The default is 4.
	Groups int
	Seed   uint64
	// Keep prevents tasks from being discarded between bundles.
	Keep bool
	// Jumps, if set, advances processing time to the time of the test script in one step, possibly past several timers.
	// By default, processing time stops at each timer.
	Jumps bool
	// Settled, if set, is called each time that a batch read from a source has been fully processed. It receives the
	// output watermark of the last stage.
	Settled func(watermark model.Timestamp)
}

// Run runs p until its input ends. Unbounded sources are stopped when they are idle and all other sources have
// ended.
func (e Engine) Run(ctx context.Context, p *model.Pipeline) (runners.Report, error) {
	if e.Groups == 0 {
		e.Groups = 4
	}
	job, err := blocks.NewJob(p, e.Groups)
	if err != nil {
		return runners.Report{State: runners.Failed}, err
	}
	r := &execution{Engine: e, ctx: ctx, job: job, rng: rand.New(rand.NewPCG(e.Seed, 0)), now: model.MinTimestamp, counts: map[*model.Node]engine.Counts{}}
	err = errors.Join(r.run(), r.close())
	return r.report(err), err
}

// An execution holds the tasks of a running pipeline.
type execution struct {
	Engine
	ctx    context.Context
	job    *blocks.Job
	rng    *rand.Rand
	stages []*stage
	now    model.Timestamp // processing time
	counts map[*model.Node]engine.Counts
}

// A stage holds the run-time state of one plan stage. A source stage has a reader, and any other stage has key groups.
type stage struct {
	*plan.Stage
	reader          *sourceReader
	keyGroups       []*keyGroup
	inputWatermarks []model.Timestamp // input watermarks; usually a single watermark for all inputs
	outputWatermark model.Timestamp   // output watermark
}

type keyGroup struct {
	task                *blocks.Task // nil if it must be restored from the log
	changelog           []byte
	pendingBlocks       [][]byte // pending input blocks (batches of encoded elements)
	nextEventTimer      model.Timestamp
	nextProcessingTimer model.Timestamp
	watermarkHold       model.Timestamp
}

func (r *execution) openStage(s *plan.Stage) error {
	st := &stage{Stage: s, outputWatermark: model.MinTimestamp}
	r.stages = append(r.stages, st)
	if spec, ok := s.Head.Spec.(engine.SourceSpec); ok {
		return r.openReader(st, spec)
	}
	for g := range r.Groups {
		st.keyGroups = append(st.keyGroups, &keyGroup{nextEventTimer: model.MaxTimestamp, nextProcessingTimer: model.MaxTimestamp, watermarkHold: model.MaxTimestamp})
		if err := r.runBundle(st, g, nil); err != nil { // run an empty bundle, in which the task can subscribe to all watermark advances
			return err
		}
	}
	return nil
}

// runUntilIdle processes encoded batches of elements and fires timers until no work is pending.
func (r *execution) runUntilIdle() error {
	for more := true; more; {
		more = false
		for _, s := range r.stages {
			if s.reader != nil {
				continue
			}
			for _, g := range r.rng.Perm(len(s.keyGroups)) {
				if len(s.keyGroups[g].pendingBlocks) == 0 {
					continue
				}
				more = true
				if err := r.runBundle(s, g, nil); err != nil {
					return err
				}
			}
			advanced, err := r.advanceWatermarks(s)
			if err != nil {
				return err
			}
			more = more || advanced
		}
	}
	return nil
}

// advanceWatermarks advances the watermarks of stage s and fires the timers that are due. The stage must have no
// pending input.
func (r *execution) advanceWatermarks(s *stage) (advanced bool, err error) {
	for port := len(s.inputWatermarks) - 1; port >= 0; port-- { // side inputs first, since the main input may need them
		in := model.MaxTimestamp
		for _, f := range s.Feeds {
			if len(s.inputWatermarks) == 1 || f.Port == port {
				in = min(in, r.stages[f.From.ID].outputWatermark)
			}
		}
		if in <= s.inputWatermarks[port] {
			continue
		}
		s.inputWatermarks[port], advanced = in, true
		for _, g := range r.rng.Perm(len(s.keyGroups)) {
			if len(s.inputWatermarks) == 1 && s.keyGroups[g].nextEventTimer > in {
				continue
			}
			if err := r.runBundle(s, g, func(t *blocks.Task) error { return t.AdvanceWatermark(port, in) }); err != nil {
				return advanced, err
			}
		}
	}
	out := s.inputWatermarks[0]
	for _, g := range s.keyGroups {
		out = min(out, g.watermarkHold)
	}
	if out > s.outputWatermark {
		s.outputWatermark, advanced = out, true
	}
	return advanced, nil
}

// runBundle runs one bundle of a key group: it processes the pending blocks of elements, and then calls f, if not nil.
func (r *execution) runBundle(s *stage, index int, f func(*blocks.Task) error) (err error) {
	g := s.keyGroups[index]
	if g.task == nil {
		if g.task, err = r.job.Open(r.ctx, s.ID, index, g.changelog); err != nil {
			return err
		}
	}
	t := g.task
	if s.inputWatermarks == nil {
		s.inputWatermarks = slices.Repeat([]model.Timestamp{model.MinTimestamp}, t.InputWatermarkCount())
	}
	for port, in := range slices.Backward(s.inputWatermarks) {
		if in == model.MinTimestamp || f != nil {
			continue
		}
		if err := t.AdvanceWatermark(port, in); err != nil {
			return err
		}
	}
	if r.now > model.MinTimestamp {
		if err := t.AdvanceProcessingTime(r.now); err != nil {
			return err
		}
	}
	for _, data := range g.pendingBlocks {
		if err := t.ProcessBlock(data); err != nil {
			return err
		}
	}
	g.pendingBlocks = nil
	if f != nil {
		if err := f(t); err != nil {
			return err
		}
	}
	if r.rng.IntN(8) == 0 {
		t.RequestFullSnapshot()
		g.changelog = nil
	}
	result, err := t.FinishBundle()
	if err != nil {
		return err
	}
	g.changelog = append(g.changelog, result.Log...)
	g.nextEventTimer, g.nextProcessingTimer, g.watermarkHold = result.Next, result.NextNow, result.Hold
	if err := r.routeOutput(result); err != nil {
		return err
	}
	if r.Keep || r.rng.IntN(2) == 0 {
		return nil
	}
	g.task = nil
	r.addTaskCounts(t, true)
	return t.Close()
}

// routeOutput routes the encoded batches that a bundle emitted to their key groups, and commits prepared sink output.
func (r *execution) routeOutput(result blocks.BundleResult) error {
	for _, b := range result.Blocks {
		g := r.stages[b.Stage].keyGroups[b.Group]
		g.pendingBlocks = append(g.pendingBlocks, b.Data)
	}
	for _, p := range result.Prepared {
		if err := p.Node.Spec.(engine.SinkSpec).Commit(r.ctx, []sink.Committable{p.Committable}); err != nil {
			return fmt.Errorf("%v: %s: %w", p.Node.Site, p.Node.Name, err)
		}
	}
	return nil
}

// advanceProcessingTime advances processing time to now and fires the timers that are due.
func (r *execution) advanceProcessingTime(now model.Timestamp) error {
	for r.now < now {
		r.now = now
		for _, s := range r.stages {
			for _, g := range s.keyGroups {
				if !r.Jumps {
					r.now = min(r.now, g.nextProcessingTimer)
				}
			}
		}
		if err := r.fireDueTimers(); err != nil {
			return err
		}
	}
	return nil
}

// fireDueTimers fires the processing-time timers that are due.
func (r *execution) fireDueTimers() error {
	for _, s := range r.stages {
		for g := range s.keyGroups {
			if s.keyGroups[g].nextProcessingTimer > r.now {
				continue
			}
			if err := r.runBundle(s, g, nil); err != nil {
				return err
			}
		}
	}
	return r.runUntilIdle()
}

func (r *execution) close() (err error) {
	for _, s := range r.stages {
		if s.reader != nil && s.reader.task != nil {
			r.addTaskCounts(s.reader.task, false)
			err = errors.Join(err, s.reader.task.Close())
		}
		for _, g := range s.keyGroups {
			if g.task != nil {
				r.addTaskCounts(g.task, false)
				err = errors.Join(err, g.task.Close())
			}
		}
	}
	return err
}
