package kafka_test

import (
	"context"
	"log/slog"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/millrace/millrace/internal/testutil/thorough"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/source"
	"github.com/millrace/millrace/runners"
	"github.com/millrace/millrace/runners/direct"
	"github.com/millrace/millrace/runners/kafka"
	"github.com/millrace/millrace/transforms"
)

// A gatedValue is a bounded source of one number, which it emits once it is open.
type gatedValue struct{ isOpen atomic.Bool }

func (*gatedValue) Bounded() bool { return true }

func (*gatedValue) Splits(context.Context, int) ([]source.Split, error) {
	return []source.Split{{ID: "value"}}, nil
}

func (g *gatedValue) Open(context.Context, source.Split) (source.Reader[int64], error) { return g, nil }

func (g *gatedValue) Read(_ context.Context, most int, emit func(*int64, model.Timestamp)) (source.Status, error) {
	if !g.isOpen.Load() || most == 0 {
		return source.Status{ResumeAfter: 5 * time.Millisecond}, nil
	}
	emit(new(int64), 0)
	return source.Status{Done: true}, nil
}

func (*gatedValue) Position() source.Split     { return source.Split{ID: "value"} }
func (*gatedValue) Watermark() model.Timestamp { return 0 }
func (*gatedValue) Progress() source.Progress  { return source.Progress{} }
func (*gatedValue) Close() error               { return nil }

// An editedLookup is a pipeline whose lookup gets another name, and so loses its state.
type editedLookup struct {
	w              *kafkaTestEnv
	side           gatedValue
	hasOtherOutput bool

	mu   sync.Mutex
	seen map[int64]bool
}

// earlyElements is the number of elements that are read before the side input.
const earlyElements = 3*20 + 10

func newEditedLookup(t *testing.T) *editedLookup {
	l := &editedLookup{w: newKafkaTestEnv(t), seen: map[int64]bool{}}
	l.w.feed.release(20)
	return l
}

func addOtherOutput(numbers model.PCollection[int64]) {
	transforms.ForEach(numbers, func(int64) {}, model.Name("other"))
}

func (l *editedLookup) use(name string) {
	l.w.build = func(p *model.Pipeline) {
		side := transforms.AsSingleton(transforms.Read[int64](p, &l.side, model.Name("side of "+name)))
		numbers := transforms.Read(p, l.w.feed, model.Name("numbers"))
		if l.hasOtherOutput {
			addOtherOutput(numbers)
		}
		found := transforms.MapWith(numbers, side, func(n, _ int64) int64 { return n }, model.Name(name))
		transforms.ForEach(found, func(n int64) {
			l.mu.Lock()
			defer l.mu.Unlock()
			l.seen[n] = true
		}, model.Name("results"))
	}
}

func (l *editedLookup) awaitResults(n int) {
	l.w.t.Helper()
	l.w.until("all elements have results", func() bool {
		l.mu.Lock()
		defer l.mu.Unlock()
		return len(l.seen) == n
	})
}

func (l *editedLookup) awaitWaitingElements(job runners.Job) {
	l.w.t.Helper()
	l.w.until("elements wait", func() bool {
		var waiting int64
		for _, g := range job.Report().Groupings {
			waiting += g.Waiting
		}
		return waiting == earlyElements
	})
}

func wantRefusal(t *testing.T, err error, texts ...string) {
	t.Helper()
	for _, text := range texts {
		if err == nil || !strings.Contains(err.Error(), text) {
			t.Fatalf("the error lacks %q: %v", text, err)
		}
	}
}

func TestWorkersAndUpgradesDoNotDropWaitingElements(t *testing.T) {
	thorough.SkipUnlessEnabled(t, "it starts many workers in turn")
	l := newEditedLookup(t)
	w := l.w
	l.use("old")
	m := w.start(nil)
	l.awaitWaitingElements(m)
	m.stop()

	l.use("new")
	w.start(func(r *kafka.Runner) { r.AllowDropped = true }).fails("may be in flight", "millrace upgrade", `-allow-partial "old/waiting"`)

	upgrade := func(dir string) error {
		l.use("old")
		w.upgradeHalf(kafka.Runner.PrepareUpgrade, dir)
		l.use("new")
		return w.tryUpgradeHalf(kafka.Runner.CompleteUpgrade, dir, true)
	}
	dir := t.TempDir()
	wantRefusal(t, upgrade(dir), "elements that wait for a side input", "run the former program", "to return to the old program")

	// These steps follow the advice.
	l.use("old")
	w.upgradeHalf(kafka.Runner.CompleteUpgrade, dir)
	l.side.isOpen.Store(true)
	m = w.start(nil)
	l.awaitResults(earlyElements)
	m.stop()
	w.must(upgrade(t.TempDir()))

	w.feed.release(30)
	w.start(nil)
	l.awaitResults(earlyElements + 30)
}

// directRunner returns a direct runner that may drop state.
func directRunner(dir string) direct.Runner {
	return direct.Runner{Parallelism: 2, Logger: slog.New(slog.DiscardHandler), Checkpoints: direct.Checkpoints{Dir: dir, AllowDropped: true}}
}

// stopWithWaitingElements returns the state directory of the direct runner, and selects the edited pipeline.
func (l *editedLookup) stopWithWaitingElements() (dir string) {
	dir = l.w.t.TempDir()
	l.use("old")
	job := directRunner(dir).Start(l.w.t.Context(), l.w.pipeline())
	l.awaitWaitingElements(job)
	l.stop(job)
	l.use("new")
	l.side.isOpen.Store(true)
	return dir
}

func (l *editedLookup) stop(job runners.Job) {
	job.Stop()
	_, err := job.Wait()
	wantRefusal(l.w.t, err, runners.ErrStopped.Error())
}

func TestACheckpointDoesNotDropWaitingElements(t *testing.T) {
	l := newEditedLookup(t)
	w := l.w
	dir := l.stopWithWaitingElements()
	r := directRunner(dir)

	diff, err := r.Diff(t.Context(), w.pipeline())
	w.must(err)
	wantRefusal(t, diff.Err(true), "elements that wait for a side input")
	_, err = r.Run(t.Context(), w.pipeline())
	wantRefusal(t, err, "elements that wait for a side input", "run the former program", `-allow-partial "old/waiting"`)
	w.start(func(r *kafka.Runner) {
		r.Restore = dir
		r.AllowDropped = true
	}).fails("wait for its side input", "restore the checkpoint with the program that has written it")

	l.use("old")
	job := r.Start(t.Context(), w.pipeline())
	l.awaitResults(earlyElements)
	l.stop(job)

	l.use("new")
	w.feed.release(30)
	job = r.Start(t.Context(), w.pipeline())
	l.awaitResults(earlyElements + 30)
	l.stop(job)
}

func TestTheLossOfWaitingElementsCanBeAccepted(t *testing.T) {
	l := newEditedLookup(t)
	r := directRunner(l.stopWithWaitingElements())
	r.Checkpoints.AllowPartial = "old/waiting"
	for i := range 2 { // a restart may repeat the flag
		l.w.feed.release(int64(30 + 10*i))
		job := r.Start(t.Context(), l.w.pipeline())
		l.awaitResults(30 + 30*i)
		l.stop(job)
	}
}

func TestWaitingElementsMayBeDroppedTogetherWithTheirResults(t *testing.T) {
	l := newEditedLookup(t)
	l.hasOtherOutput = true
	r := directRunner(l.stopWithWaitingElements())

	var p model.Pipeline
	addOtherOutput(transforms.Read(&p, l.w.feed, model.Name("numbers")))
	diff, err := r.Diff(t.Context(), &p)
	l.w.must(err)
	l.w.must(diff.Err(true))
}
