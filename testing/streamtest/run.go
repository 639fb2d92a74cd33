package streamtest

import (
	"context"
	"errors"
	"log/slog"
	"sync"
	"testing"
	"time"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/testutil/runby"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/runners"
	"github.com/millrace/millrace/runners/direct"
	"github.com/millrace/millrace/testing/internal/scriptedjob"
	"github.com/millrace/millrace/testing/internal/variations"
)

// An Option configures [Run] or [RunJob].
type Option func(*options)

type options struct {
	parallelism      int
	sourceBatchSize  int
	run              func(context.Context, *model.Pipeline) (runners.Report, error)
	useSynctestClock bool
	stopAfter        time.Duration
	start            time.Time
	serverColumns    map[string]string
	target           *target
	// The checks are functions, so that a test without their options does not link them.
	watchContracts       func(*options, testing.TB, *model.Pipeline) (_ context.Context, finish func(jobErr error))
	varyScripts          func(testing.TB, *model.Pipeline) error
	mayVary              []string
	assumedDeterministic []string
	// skipReason is nil without SkipChecks.
	skipReason *string
}

func optionsOf(opts []Option) (o options) {
	for _, opt := range opts {
		opt(&o)
	}
	return o
}

// Parallelism runs the pipeline with n tasks per stage, instead of one per core. The
// panes stay the same.
func Parallelism(n int) Option { return func(o *options) { o.parallelism = n } }

// RunBy executes the pipeline with the given function instead of the direct runner. The function must honor
// source.Lockstep and must stop unbounded sources.
func RunBy(run func(context.Context, *model.Pipeline) (runners.Report, error)) Option {
	return func(o *options) { o.run = run }
}

// BubbleClock plays scripts on the clock of the enclosing testing/synctest bubble. Use it if part of the pipeline,
// such as a polling source, uses package time. Processing time starts at the bubble's current time, and Elapse
// sleeps in simulated time. Consecutive steps are one nanosecond apart. See the package documentation for an
// example.
func BubbleClock() Option { return func(o *options) { o.useSynctestClock = true } }

// StopAfter stops the sources after d, so that a job with unbounded sources ends. Elements already read are
// processed, but open windows do not fire. StopAfter uses package time, so call Run in a testing/synctest bubble.
func StopAfter(d time.Duration) Option { return func(o *options) { o.stopAfter = d } }

// Run runs p so that its captured collections can be checked. A job failure or a construction error fails the test
// immediately. Unscripted unbounded sources are stopped when the scripts end.
//
// Running a pipeline again restarts its scripts, clears its captures and metrics, and repeats its side effects.
func Run(t testing.TB, p *model.Pipeline, opts ...Option) {
	t.Helper()
	if out, err := runPipeline(t, p, opts); err != nil {
		t.Fatalf("the pipeline failed %s:\n%v", out.describeCurrentStep(), err)
	}
}

// runPipeline runs p and returns the job's error. Construction errors fail the test.
func runPipeline(t testing.TB, p *model.Pipeline, opts []Option) (*jobResult, error) {
	t.Helper()
	o := optionsOf(opts)
	switch {
	case !o.start.IsZero() || o.serverColumns != nil || o.target != nil:
		t.Fatal("StartAt, ServerColumns and DeployOn apply only to RunJob; remove the option")
	case o.skipReason != nil:
		t.Fatal("SkipChecks applies only to RunJob, because Run has no default checks; remove the option")
	case o.watchContracts != nil && o.run != nil:
		t.Fatal("CheckContracts needs the direct runner; check the contracts in a separate run without RunBy")
	}
	out := &jobResult{}
	for _, s := range scriptsOf(p) {
		if err := s.checkEnded(); err != nil && p.Err() == nil {
			t.Fatal(err)
		}
		out.playback = s.playback
	}
	if o.useSynctestClock && !scriptedjob.IsInBubble() {
		t.Fatal("BubbleClock used outside a synctest bubble; wrap the test in synctest.Test")
	}
	for _, n := range p.Nodes() {
		if c, ok := n.Spec.(interface{ beginStep(*jobResult) }); ok {
			c.beginStep(out)
		}
	}

	// The variations come first, so that one of them finds the global variables of user code in their initial state.
	var difference error
	if o.varyScripts != nil && p.Err() == nil {
		difference = o.varyScripts(t, p)
	}
	for _, m := range p.Metrics() {
		m.Reset()
	}
	ctx, finishContracts := t.Context(), func(error) {}
	if o.watchContracts != nil {
		ctx, finishContracts = o.watchContracts(&o, t, p)
	}
	err := o.execute(ctx, t, p, out)
	finishContracts(err)
	if err == nil || !errors.Is(difference, variations.ErrBaseline) { // a difference may explain the job's error
		report(t, difference)
	}
	if err != nil && p.Err() != nil {
		t.Fatalf("the pipeline has construction errors:\n%v", err)
	}
	return out, err
}

// execute runs p and stores the runner's report in out.
func (o *options) execute(ctx context.Context, t testing.TB, p *model.Pipeline, out *jobResult) (err error) {
	t.Helper()
	stopped := make(chan struct{})
	stop := sync.OnceFunc(func() { close(stopped) })
	if out.playback != nil {
		onEnd := func() {}
		if hasUnboundedSource(p) {
			onEnd = stop
		}
		out.playback.start(o.useSynctestClock, onEnd)
		defer out.playback.start(false, nil)
	}
	if o.run == nil && o.stopAfter == 0 && o.sourceBatchSize == 0 && !o.useSynctestClock && !hasUnboundedSource(p) {
		o.run = runby.RunnerOverride
	}
	switch {
	case o.run != nil && o.stopAfter > 0:
		t.Fatal("StopAfter has no effect on RunBy; stop the job in the function passed to RunBy")
	case o.run != nil:
		out.report, err = o.run(ctx, p)
		return err
	case o.stopAfter > 0:
		defer time.AfterFunc(o.stopAfter, stop).Stop()
	}
	r := direct.Runner{Parallelism: o.parallelism, SourceBatch: o.sourceBatchSize, Stop: stopped, Logger: slog.New(slog.NewTextHandler(t.Output(), nil))}
	out.report, err = r.Run(ctx, p)
	if err == runners.ErrStopped { // only this function stops the job
		return nil
	}
	return err
}

// hasUnboundedSource reports whether p has an unscripted unbounded source.
func hasUnboundedSource(p *model.Pipeline) bool {
	for _, n := range p.Nodes() {
		_, scripted := n.Spec.(interface{ scriptOfStream() *Script })
		if src, ok := n.Spec.(engine.SourceSpec); ok && !scripted && !src.Bounded() {
			return true
		}
	}
	return false
}

// A jobResult holds a job's playback and report.
type jobResult struct {
	playback *playback // nil if the pipeline has no script
	report   runners.Report
}

// describeSteps describes the steps of the job's scripts.
func (o *jobResult) describeSteps() []string {
	if o.playback == nil {
		return nil
	}
	return o.playback.describeSteps()
}

// describeCurrentStep describes the current step.
func (o *jobResult) describeCurrentStep() string {
	if o.playback == nil {
		return "while running"
	}
	return "at " + describeStep(o.playback.currentStep(), o.playback.describeSteps())
}
