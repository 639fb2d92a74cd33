package streamtest

import (
	"context"
	"log/slog"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/runners"
	"github.com/millrace/millrace/runners/direct"
	"github.com/millrace/millrace/testing/internal/runby"
)

// An Option adjusts a [Run].
type Option func(*options)

type options struct {
	parallelism int
	sourceBatch int
	run         func(context.Context, *model.Pipeline) (runners.Report, error)
	bubble      bool
	stopAfter   time.Duration
}

// Parallelism runs the pipeline with n tasks per stage, instead of one per core. The
// panes stay the same.
func Parallelism(n int) Option { return func(o *options) { o.parallelism = n } }

// RunBy runs the pipeline by run instead of the direct runner. Run must read lockstep
// sources as source.Lockstep says, and must stop sources that never end.
func RunBy(run func(context.Context, *model.Pipeline) (runners.Report, error)) Option {
	return func(o *options) { o.run = run }
}

// BubbleClock plays the scripts by the clock of the testing/synctest bubble that the test
// is in. Processing time starts at the bubble's time, and Elapse waits, which takes no
// real time there. The option is for pipelines with a part that uses package time, such
// as a source that polls. The package's doc says more. A step is played a nanosecond
// after the one before it.
func BubbleClock() Option { return func(o *options) { o.bubble = true } }

// StopAfter stops the sources once the run has lasted for d, so that a run with unbounded
// sources ends. The elements that were read until then are processed; windows that are
// still open do not fire. StopAfter waits for d, so use it in a testing/synctest bubble.
func StopAfter(d time.Duration) Option { return func(o *options) { o.stopAfter = d } }

// Run runs p, so that the captured collections can be checked. If the pipeline fails or
// has mistakes, the test fails at once. Unbounded sources without a script are stopped
// when the scripts have ended.
//
// Run may run a pipeline again. Its scripts and captures then start anew. Side effects of
// the pipeline happen again, too.
func Run(t testing.TB, p *model.Pipeline, opts ...Option) {
	t.Helper()
	if out, err := runs(t, p, opts); err != nil {
		t.Fatalf("the pipeline failed %s:\n%v", out.where(), err)
	}
}

// runs runs p, and returns the error that it failed with. A pipeline with mistakes fails
// the test.
func runs(t testing.TB, p *model.Pipeline, opts []Option) (*outcome, error) {
	t.Helper()
	var o options
	for _, opt := range opts {
		opt(&o)
	}
	out := &outcome{}
	for _, s := range scriptsOf(p) {
		if err := s.unended(); err != nil && p.Err() == nil {
			t.Fatal(err)
		}
		out.play = s.play
	}
	if o.bubble && !inBubble() {
		t.Fatal("BubbleClock outside of a bubble: run the test, or this part of it, by synctest.Test")
	}
	for _, n := range p.Nodes() {
		if c, ok := n.Spec.(interface{ begin(*outcome) }); ok {
			c.begin(out)
		}
	}
	err := o.runs(t, p, out)
	if err != nil && p.Err() != nil {
		t.Fatalf("the pipeline has mistakes:\n%v", err)
	}
	return out, err
}

// runs runs p, and puts the runner's report in out.
func (o *options) runs(t testing.TB, p *model.Pipeline, out *outcome) (err error) {
	t.Helper()
	stopped := make(chan struct{})
	stop := sync.OnceFunc(func() { close(stopped) })
	if out.play != nil {
		over := func() {}
		if endless(p) {
			over = stop
		}
		out.play.start(o.bubble, over)
		defer out.play.start(false, nil)
	}
	if o.run == nil && o.stopAfter == 0 && o.sourceBatch == 0 && !o.bubble && !endless(p) {
		o.run = runby.Run
	}
	switch {
	case o.run != nil && o.stopAfter > 0:
		t.Fatal("StopAfter has no effect on RunBy; end the run in the function that RunBy calls")
	case o.run != nil:
		out.report, err = o.run(t.Context(), p)
		return err
	case o.stopAfter > 0:
		defer time.AfterFunc(o.stopAfter, stop).Stop()
	}
	r := direct.Runner{Parallelism: o.parallelism, SourceBatch: o.sourceBatch, Stop: stopped, Logger: slog.New(slog.NewTextHandler(t.Output(), nil))}
	out.report, err = r.Run(t.Context(), p)
	if err == runners.ErrStopped { // only this function stops the run
		return nil
	}
	return err
}

// endless reports whether p has sources that go on after its scripts have ended.
func endless(p *model.Pipeline) bool {
	for _, n := range p.Nodes() {
		_, scripted := n.Spec.(interface{ scriptOfStream() *Script })
		if src, ok := n.Spec.(engine.SourceSpec); ok && !scripted && !src.Bounded() {
			return true
		}
	}
	return false
}

// inBubble reports whether it is called in a bubble of testing/synctest.
func inBubble() (in bool) {
	defer func() { in = recover() == nil }()
	synctest.Wait() // panics elsewhere
	return true
}

// An outcome is what is known about a run, except the captured elements.
type outcome struct {
	play   *play // nil if the pipeline has no script
	report runners.Report
}

// lines describe the steps of the run's scripts.
func (o *outcome) lines() []string {
	if o.play == nil {
		return nil
	}
	return o.play.lines()
}

// where describes the current step.
func (o *outcome) where() string {
	if o.play == nil {
		return "while it ran"
	}
	return "at " + stepText(o.play.current(), o.play.lines())
}
