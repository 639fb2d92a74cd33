package kafka_test

import (
	"context"
	"fmt"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/testutil/thorough"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/source"
	"github.com/millrace/millrace/model/state"
	"github.com/millrace/millrace/runners"
	"github.com/millrace/millrace/runners/direct"
	"github.com/millrace/millrace/runners/kafka"
	"github.com/millrace/millrace/transforms"
	"github.com/millrace/millrace/windowing"
)

type pair = model.KV[int64, int64]

func applyWindowFn[T any](c model.PCollection[T], w model.WindowFn) model.PCollection[T] {
	return transforms.Window(c, model.WindowingStrategy{Windows: w})
}

func tagged[T any](tag string, c model.PCollection[T]) model.PCollection[string] {
	return applyWindowFn(transforms.MapElement(c, func(e model.Element[T]) string { return fmt.Sprint(tag, " ", e.Window, " ", e.Value) }), windowing.Global{})
}

// allStateKindsPipeline builds a pipeline with every kind of state: window state, keyed state, timers, a side input with buffered
// main input, and asynchronous calls.
func allStateKindsPipeline(p *model.Pipeline, f *feed) model.PCollection[string] {
	numbers := transforms.Async(transforms.Read(p, f, model.Name("numbers")), transforms.Calls{AtOnce: 64}, func(_ context.Context, n int64) (int64, error) {
		for f.slow.Load() && n/splits == f.released.Load()-1 {
			time.Sleep(time.Millisecond)
		}
		return n, nil
	})
	keyed := transforms.KeyBy(numbers, func(n int64) int64 { return n / splits % 200 })
	fixed := transforms.CombinePerKey(applyWindowFn(keyed, windowing.Fixed{Size: 30 * time.Second}), transforms.Sum, model.Name("fixed"))
	sliding := transforms.CombinePerKey(applyWindowFn(keyed, windowing.Sliding{Size: 40 * time.Second, Every: 20 * time.Second}), transforms.Sum, model.Name("sliding"))
	sessions := transforms.CombinePerKey(applyWindowFn(keyed, windowing.Sessions{Gap: 25 * time.Second}), transforms.Sum, model.Name("sessions"))
	short := transforms.CombinePerKey(applyWindowFn(keyed, windowing.Fixed{Size: 7 * time.Second}), transforms.Sum, model.Name("short"))
	shares := transforms.MapWith(applyWindowFn(short, windowing.Fixed{Size: 30 * time.Second}), transforms.AsMap(fixed), func(kv pair, sums transforms.MapView[int64, int64]) string {
		sum, _ := sums.Get(kv.Key)
		return fmt.Sprint(kv, " of ", sum)
	}, model.Name("shares"))
	totals := transforms.ParDoKeyed(keyed, intervalSumDoFn{state.NewMap[string, int64]("open"), state.NewEventTimerFamily("over")}, model.Name("totals"))
	return transforms.Flatten(tagged("sliding", sliding), tagged("session", sessions), tagged("share", shares), tagged("total", totals))
}

// intervalSumDoFn is a DoFn that sums the numbers in each 45-second interval.
type intervalSumDoFn struct {
	open state.Map[string, int64]
	over state.EventTimerFamily
}

func (l intervalSumDoFn) Cells() []state.Cell { return []state.Cell{l.open, l.over} }

func (l intervalSumDoFn) Process(_ context.Context, e *transforms.Keyed[int64, int64], _ transforms.Output[string]) error {
	const period = 45_000_000
	end := e.Timestamp - e.Timestamp%period + period
	tag := fmt.Sprint(int64(end))
	l.open.Put(e, tag, l.open.Get(e, tag)+e.Value)
	l.over.Set(e, tag, end)
	return nil
}

func (l intervalSumDoFn) OnTimer(_ context.Context, f *transforms.Firing[int64], out transforms.Output[string]) error {
	out.Emit(fmt.Sprint(f.Key, " ", l.open.Get(f, f.Tag), " ", f.Tag))
	l.open.Remove(f, f.Tag)
	return nil
}

// alone runs the pipeline on the direct runner until each split has been read up to position n.
func (w *kafkaTestEnv) alone(dir string, n int64, tasks int) {
	w.t.Helper()
	w.aloneWith(direct.Checkpoints{Dir: dir}, n, tasks)
}

func (w *kafkaTestEnv) aloneWith(checkpoints direct.Checkpoints, n int64, tasks int) {
	w.t.Helper()
	w.feed.release(n)
	w.feed.slow.Store(n < w.feed.each)
	job := direct.Runner{Parallelism: tasks, Checkpoints: checkpoints, Logger: slog.New(slog.DiscardHandler)}.Start(w.t.Context(), w.pipeline())
	if n < w.feed.each {
		w.until("the direct runner has read all", func() bool {
			r := job.Report()
			return r.State == runners.Failed || len(r.Sources) > 0 && len(r.Sources[0].Splits) == splits-1 &&
				!slices.ContainsFunc(r.Sources[0].Splits, func(s runners.SplitReport) bool { return s.Done < n })
		})

		// On a slow machine, a stop interrupts the firing of windows, and the Kafka runner cannot restore such a
		// checkpoint. A savepoint waits for them, and so leaves none for the stop.
		_, err := job.Checkpoint(w.t.Context(), fmt.Sprint("fired-", n))
		w.must(err)
		taken := job.Report().Checkpoints.Taken

		job.Stop()
		w.until("it has a checkpoint", func() bool { r := job.Report(); return r.State == runners.Failed || r.Checkpoints.Taken > taken })
		w.feed.slow.Store(false)
	}
	if r, err := job.Wait(); err != nil && err != runners.ErrStopped || r.Dropped() > 0 {
		w.t.Fatalf("the direct runner has dropped %d elements, and ended with: %v", r.Dropped(), err)
	}
}

func (m *member) endsWell() {
	m.w.t.Helper()
	_, err := m.wait()
	m.w.must(err)
}

func TestMigrationFromDirectToKafkaAndBack(t *testing.T) {
	thorough.SkipUnlessEnabled(t, "it starts many workers in turn")
	w, dir := newKafkaTestEnv(t), t.TempDir()
	w.feed.each = 2000
	w.runs(allStateKindsPipeline)
	one, between, home := filepath.Join(dir, "one"), filepath.Join(dir, "between"), filepath.Join(dir, "home")
	w.alone(one, 430, 3)

	restoring := func(r *kafka.Runner) { r.Restore = one }
	r := w.runner()
	restoring(&r)
	if diff, err := r.Diff(t.Context(), w.pipeline()); err != nil || !strings.Contains(diff.String(), "keep    state   Async/waiting") {
		t.Errorf("the diff is %v: %v", diff, err)
	}
	a, b := w.start(restoring), w.start(restoring) // a deployment starts all workers with the same options
	a.has(groups / 2)
	b.has(groups / 2)
	w.reads(880)
	saver := w.start(func(r *kafka.Runner) { r.SaveTo = between })
	w.until("the member says why it waits", func() bool {
		return strings.Contains(saver.about().Waits, "saves the application when they have all left")
	})
	saver.Stop()
	saver.fails("stopped before the application was saved")
	saver = w.start(func(r *kafka.Runner) { r.SaveTo = between })
	a.stop()
	b.stalls(kmsg.Fetch, 1030) // leave shuffle blocks in flight
	b.Stop()
	b.release()
	saver.endsWell()

	next := func(r *kafka.Runner) { r.App, r.KeyGroups = "next", 8 }
	c := w.start(func(r *kafka.Runner) { next(r); r.Restore = between })
	w.reads(1490)
	c.stop()
	w.must(os.RemoveAll(between))
	w.start(func(r *kafka.Runner) { next(r); r.Restore, r.SaveTo = between, home }).endsWell() // the deleted directory is not read, because the application was already restored from it
	w.alone(home, w.feed.each, 3)
	w.finishAs(allStateKindsPipeline)
}

func TestAnyNumberOfKeyGroupsMigratesToTheDirectRunner(t *testing.T) {
	thorough.SkipUnlessEnabled(t, "it starts many workers in turn")
	w, home := newKafkaTestEnv(t), t.TempDir()
	w.feed.each = 1000
	w.runs(allStateKindsPipeline)
	m := w.start(func(r *kafka.Runner) { r.KeyGroups = 3 })
	w.reads(530)
	m.stop()
	w.start(func(r *kafka.Runner) { r.KeyGroups, r.SaveTo = 0, home }).endsWell()
	w.alone(home, w.feed.each, 2)
	w.finishAs(allStateKindsPipeline)
}

func TestSavepointWaitsForInFlightBlocks(t *testing.T) {
	w, home := newKafkaTestEnv(t), t.TempDir()
	w.ran()
	release := w.holdFetches("app-blocks")
	m := w.start(nil)
	w.feed.release(730)
	m.hasRead(730, splits-1)
	m.stop()
	saver := w.start(func(r *kafka.Runner) { r.SaveTo = home })
	w.until("the member has committed a step", func() bool { return saver.about().Steps > 0 || saver.Report().State == runners.Finished })
	if !kafka.WaitsToSave(saver.Job) {
		t.Fatal("the worker ended although no key group had received its blocks")
	}
	release()
	saver.endsWell()
	w.alone(home, w.feed.each, 2)
	w.finishAs(sums)
}

func TestInterruptedRestoreStartsOver(t *testing.T) {
	thorough.SkipUnlessFull(t, "it waits for session timeouts")
	w, dir := newKafkaTestEnv(t), t.TempDir()
	w.alone(dir, 430, 2)
	restoring := func(r *kafka.Runner) { withShortSessionTimeout(r); r.Restore = dir }
	commits, cut := 0, make(chan struct{})
	w.cluster.ControlKey(kmsg.EndTxn.Int16(), func(kmsg.Request) (kmsg.Response, error, bool) {
		if commits++; commits != 3 {
			return nil, nil, false
		}
		close(cut)
		w.cluster.SleepControl(func() { <-t.Context().Done() })
		return nil, net.ErrClosed, true
	})
	first := w.start(restoring)
	<-cut
	first.kill()
	<-first.Done()
	w.start(nil).fails("if a worker with -restore is running or has failed")
	w.finish(w.start(restoring))
}

func TestRestoreAndSaveErrorsAreReported(t *testing.T) {
	thorough.SkipUnlessEnabled(t, "it starts many workers in turn")
	w, dir, ended := newKafkaTestEnv(t), t.TempDir(), t.TempDir()
	w.alone(dir, 100, 2)
	w.start(func(r *kafka.Runner) { r.SaveTo = ended }).fails("app has not run")
	w.start(func(r *kafka.Runner) { r.Restore = ended }).fails("no checkpoint found")
	w.start(func(r *kafka.Runner) { r.KeyGroups, r.Restore = 3, dir }).fails("3 key groups cannot take over the 128") // the failed start must not set the application's key group count
	w.start(func(r *kafka.Runner) { r.Restore = "." }).fails("neither a state directory")
	running := direct.Runner{Checkpoints: direct.Checkpoints{Dir: dir}, Logger: slog.New(slog.DiscardHandler)}.Start(t.Context(), w.pipeline())
	w.until("the direct runner runs", func() bool { return running.Report().State == runners.Running })
	w.start(func(r *kafka.Runner) { r.Restore = dir }).fails("the direct runner is still running there")
	running.Stop()
	<-running.Done()
	w.runs(version2)
	w.start(func(r *kafka.Runner) { r.Restore = dir }).fails("state fine", "-allow-dropped-state")
	w.runs(sums)
	w.ran()
	w.start(func(r *kafka.Runner) { r.Restore = dir }).fails("app has state already", "omit -restore")
	w.start(func(r *kafka.Runner) { r.SaveTo = dir }).fails("already contains checkpoint")
	w.alone(ended, w.feed.each, 2)
	w.start(func(r *kafka.Runner) { r.App, r.Restore = "other", ended }).fails("its input has ended")
}

func TestAppThatContinuesAfterItWasSavedWarns(t *testing.T) {
	thorough.SkipUnlessEnabled(t, "it starts many workers in turn")
	w := newKafkaTestEnv(t)
	w.ran()
	w.start(func(r *kafka.Runner) { r.SaveTo = t.TempDir() }).endsWell()
	m := w.start(nil)
	if w.finish(m); !strings.Contains(m.said(), "continues after it was saved") {
		t.Errorf("the log is %s", m.said())
	}
}

// unboundedFeed is an unbounded test source that supports split discovery.
type unboundedFeed struct{ *feed }

func (unboundedFeed) Bounded() bool               { return false }
func (unboundedFeed) RefreshEvery() time.Duration { return time.Hour }

func (unboundedFeed) NewSplits(context.Context, func(string) bool) ([]source.Split, error) {
	return nil, nil
}

func TestADrainedAppFiresItsWindowsAndReadsNoMore(t *testing.T) {
	w := newKafkaTestEnv(t)
	w.build = func(p *model.Pipeline) { w.write(sumsOf(p, unboundedFeed{w.feed})) }
	m := w.start(nil)
	w.feed.release(450)
	w.until("all is read", func() bool { r := m.Report(); return len(r.Sources) > 0 && r.Sources[0].Elements == 3*450+10 })
	m.stop()
	w.feed.release(900)
	w.start(func(r *kafka.Runner) { r.Drain, r.SkipBacklog = true, true }).endsWell()
	w.start(nil).endsWell()
	w.feed.each = 450
	w.finish()
}
