package kafka_test

import (
	"context"
	"errors"
	"log/slog"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/testutil/thorough"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/runners/kafka"
	"github.com/millrace/millrace/transforms"
)

func (w *kafkaTestEnv) saveWhileRunning(dir string) error {
	return w.runner().SaveWhileRunning(w.t.Context(), dir, func(ctx context.Context) error {
		r := w.runner()
		r.SaveTo, r.Logger = dir, slog.New(slog.DiscardHandler)
		_, err := r.Run(ctx, w.pipeline())
		return err
	})
}

func TestWorkersResumeAfterASavepoint(t *testing.T) {
	thorough.SkipUnlessEnabled(t, "it starts many workers in turn")
	w := newKafkaTestEnv(t)
	a, b := w.start(nil), w.start(nil)
	a.has(groups / 2)
	b.has(groups / 2)
	w.reads(500)
	w.must(w.saveWhileRunning(t.TempDir()))
	w.finish(a, b)
	for _, m := range []*member{a, b} {
		if !strings.Contains(m.said(), "paused for a savepoint") || m.Report().Restart.Restarts > 0 {
			t.Errorf("a worker has %d restarts, and the log:\n%s", m.Report().Restart.Restarts, m.said())
		}
	}
}

func TestSavepointOfARunningApplicationRestoresExactly(t *testing.T) {
	w, dir := newKafkaTestEnv(t), t.TempDir()
	a, b := w.start(nil), w.start(nil)
	a.has(groups / 2)
	b.has(groups / 2)
	w.reads(505)
	a.hasRead(505, 1)
	b.hasRead(505, 1)
	w.until("all released input is read", func() bool {
		return a.Report().Sources[0].Elements+b.Report().Sources[0].Elements == 3*505+10
	})
	w.must(w.saveWhileRunning(dir))
	a.stop()
	b.stop()
	w.alone(dir, w.feed.each, 2)
	w.finish()
}

func TestWorkersDoNotPauseForASaverThatCannotSave(t *testing.T) {
	w := newKafkaTestEnv(t)
	m := w.start(nil)
	w.reads(500)
	failed := errors.New("no such program")
	if err := w.runner().SaveWhileRunning(t.Context(), t.TempDir(), func(context.Context) error { return failed }); err != failed {
		t.Errorf("got the error %v, want %v", err, failed)
	}
	w.build = func(p *model.Pipeline) { // a compatible upgrade
		c := sums(p, w.feed)
		w.write(c)
		transforms.Write(c, new(ledger), model.Name("added"))
	}
	wantError(t, w.saveWhileRunning(t.TempDir()), "pipeline differs")
	if w.finish(m); strings.Contains(m.said(), "paused") {
		t.Errorf("the log is:\n%s", m.said())
	}
}

func TestSaveWhileRunningSavesAStoppedApplication(t *testing.T) {
	thorough.SkipUnlessEnabled(t, "it starts many workers in turn")
	w, dir := newKafkaTestEnv(t), t.TempDir()
	w.ran()
	w.must(w.saveWhileRunning(dir))
	w.finish(w.start(func(r *kafka.Runner) { r.App, r.Restore = "next", dir }))
}

func TestWorkersResumeIfTheSaverDies(t *testing.T) {
	thorough.SkipUnlessEnabled(t, "it waits for session timeouts")
	w, dir := newKafkaTestEnv(t), t.TempDir()
	m := w.start(nil)
	w.reads(500)
	err := w.runner().SaveWhileRunning(t.Context(), dir, func(context.Context) error {
		saver := w.start(func(r *kafka.Runner) { withShortSessionTimeout(r); r.SaveTo = dir })
		saver.hold(kmsg.EndTxn)
		w.until("the worker waits for the saver to leave", func() bool { return strings.Contains(m.about().Waits, "saves or drains") })
		saver.kill()
		_, err := saver.Wait()
		return err
	})
	if err == nil {
		t.Error("a savepoint was reported")
	}
	w.finish(m)
}
