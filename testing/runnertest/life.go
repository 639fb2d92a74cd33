package runnertest

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"testing"
	"time"

	"github.com/millrace/millrace/internal/runner/program"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/runners"
	"github.com/millrace/millrace/transforms"
	"github.com/millrace/millrace/windowing"
)

// A LifeConfig describes the runner for [CheckLives].
type LifeConfig struct {
	// Open returns the function that starts a new job, and later resumes it.
	Open func(*testing.T) StartFunc
	// Quick selects only a few of the recipes.
	Quick bool
	// Generated is the number of generated pipelines, whose seeds count up from Seed. Seed also determines the input of the
	// recipes.
	Generated int
	Seed      uint64
	// Timeout limits the wait for the results of one step; 0 means two minutes.
	Timeout time.Duration
}

// A StartFunc starts a job from its latest stored state. It returns the job, or one for each worker if workers are
// started separately. The suite stops a job with Stop, and kills it by cancelling ctx.
type StartFunc func(ctx context.Context, d Deployment) ([]runners.Job, error)

// A Deployment is one start of a job.
type Deployment struct {
	// Build returns a new copy of the pipeline.
	Build func() *model.Pipeline
	// Parallelism is the number of workers, or of tasks per stage.
	Parallelism int
	Logger      *slog.Logger
}

// CheckLives runs the manual's recipes and generated pipelines through one life: a start, a quiet input, a stop, changes
// to all inputs, a restart, a kill, an edit and a rescale. After each step, the committed results must become equal to
// those of the direct runner. The runner needs [runners.UnboundedInput] and [runners.Recovery]. No other capability
// affects these results, so no difference is tolerated.
//
// Another life has idle partitions, and loses a worker. None of its events may be late.
//
// The subtests are recipe/NAME, generated/SEED and idle/SEED.
func CheckLives(t *testing.T, c LifeConfig) {
	for _, r := range allRecipes {
		if r.isQuick || !c.Quick {
			t.Run("recipe/"+r.name, func(t *testing.T) { checkLife(t, c, r.subject, c.Seed) })
		}
	}
	for i := range c.Generated {
		seed := c.Seed + uint64(i)
		t.Run(fmt.Sprint("generated/", seed), func(t *testing.T) { checkLife(t, c, generate(t, seed), seed) })
	}
	for i := range max(c.Generated, 1) {
		seed := c.Seed + uint64(i)
		t.Run(fmt.Sprint("idle/", seed), func(t *testing.T) { checkIdleLife(t, c, seed) })
	}
}

// A subject is the pipeline of a life. It returns the collections to compare.
//
// Its results must not depend on the relative speed of its inputs, except through a side input. Updates arrive only while
// the job is stopped, so every runner must apply them before the waiting events. A subject with a side input must also
// return each result of a lookup, so that no lookup is outstanding when the job is stopped.
type subject func(events, updates rows) []rows

// A life is one job on one runner, with its inputs and outputs.
type life struct {
	*testing.T
	subject subject
	build   func() *model.Pipeline
	start   StartFunc
	input   *lifeInput
	sinks   map[string]*store // by the name of the transform
	log     logBuffer

	// The settings of the next deployment.
	isEdited    bool
	parallelism int

	// The current deployment.
	jobs  []runners.Job
	abort context.CancelFunc
}

// lifeSteps each leave the job running, with new input.
var lifeSteps = []struct {
	name string
	run  func(*life)
}{
	{"the start", func(l *life) {
		l.input.addUpdatesAndEvents()
		l.deploy()
	}},
	{"a quiet input", func(l *life) { l.input.addEvents() }},
	{"a restart with changes to all inputs", func(l *life) {
		l.stop()
		l.input.addUpdatesAndEvents()
		l.deploy()
	}},
	{"a kill", func(l *life) {
		l.input.addEvents()
		time.Sleep(3 * pollInterval) // any moment is valid, but uncommitted work makes a better test
		l.kill()
		l.deploy()
	}},
	{"an edit", func(l *life) {
		l.stop()
		l.isEdited = true
		l.input.addUpdatesAndEvents()
		l.deploy()
	}},
	{"a rescale", func(l *life) {
		l.stop()
		l.parallelism = 2
		l.input.addUpdatesAndEvents()
		l.deploy()
	}},
	{"more input", func(l *life) { l.input.addEvents() }}, // a worker may have joined after the backlog was processed
}

func newLife(t *testing.T, s subject, seed uint64, start StartFunc) *life {
	l := &life{T: t, subject: s, start: start, input: newLifeInput(seed), sinks: map[string]*store{}, parallelism: 1, abort: func() {}}
	l.build = l.pipeline
	t.Cleanup(l.kill)
	return l
}

func (l *life) pipeline() *model.Pipeline {
	p := new(model.Pipeline)
	events := transforms.Read[row](p, &l.input.events, model.Name("Events"))
	updates := transforms.Map(transforms.Read[row](p, &l.input.updates, model.Name("Updates")), func(r row) row {
		time.Sleep(5 * time.Millisecond) // events that do not wait for the updates overtake them
		return r
	})

	// The copies show that all input has been read, even if the subject has no result for it yet.
	factor := 1
	if l.isEdited {
		factor = 2
	}
	l.write("CopiedEvents", transforms.Map(events, func(r row) row { return model.KVOf(r.Key, factor*r.Value) }))
	l.write("CopiedUpdates", updates)

	for i, results := range l.subject(events, updates) {
		l.write(fmt.Sprint("Results", i), results)
	}
	if l.isEdited {
		// A runner may refuse longer windows, which would lack the events from before the edit.
		instants := transforms.Window(events, model.WindowingStrategy{Windows: windowing.Fixed{Size: time.Microsecond}})
		l.write("AddedResults", transforms.CombinePerKey(instants, transforms.Sum[int], model.Name("AddedSum")))
	}
	return p
}

func (l *life) write(name string, c rows) {
	if l.sinks[name] == nil {
		l.sinks[name] = newStore()
	}
	writeTo(c, l.sinks[name], model.Name(name))
}

func (l *life) deploymentContext() context.Context {
	// The executable is the same, so the arguments distinguish the edited program.
	return program.WithArguments(l.Context(), []string{fmt.Sprint(l.isEdited)})
}

func (l *life) deploy() {
	l.Helper()
	ctx, abort := context.WithCancel(l.deploymentContext())
	l.abort = abort
	jobs, err := l.start(ctx, Deployment{Build: l.build, Parallelism: l.parallelism, Logger: slog.New(slog.NewTextHandler(&l.log, nil))})
	l.jobs = jobs
	if err != nil {
		l.fail("the job did not start: %v", err)
	}
}

func (l *life) stop() {
	l.Helper()
	defer l.abort()
	for _, job := range l.jobs {
		job.Stop()
	}
	for _, job := range l.jobs {
		if _, err := job.Wait(); !errors.Is(err, runners.ErrStopped) {
			l.fail("the stopped job ended with %v", err)
		}
	}
}

func (l *life) kill() {
	l.abort()
	for _, job := range l.jobs {
		<-job.Done()
	}
}

func (l *life) fail(format string, args ...any) {
	l.Helper()
	l.Fatalf("%s\nthe runner's log:\n%s", fmt.Sprintf(format, args...), &l.log)
}
