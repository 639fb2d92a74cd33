package kafka_test

import (
	"context"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/internal/runner/program"
	destinations "github.com/millrace/millrace/internal/sinkcontract/mirror"
	"github.com/millrace/millrace/internal/testutil/thorough"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/runners"
	"github.com/millrace/millrace/runners/direct"
	"github.com/millrace/millrace/runners/kafka"
	"github.com/millrace/millrace/transforms"
	"github.com/millrace/millrace/windowing"
)

// A databaseTable is a mirror whose description, like that of a sink of sqlio, has neither its table nor its key.
type databaseTable struct {
	mirror
	table string
	key   []string
}

func (databaseTable) Describe() string { return "database" }

func (d databaseTable) MirrorDestination() *destinations.Destination {
	isEmpty := func(context.Context) (bool, error) { return len(d.rows()) == 0, nil }
	return &destinations.Destination{Location: "table " + d.table, Key: d.key, IsEmpty: isEmpty}
}

// mirrorNumbers makes the workers mirror a table whose rows are never updated.
func (w *kafkaTestEnv) mirrorNumbers(to databaseTable) {
	w.build = func(p *model.Pipeline) {
		keyed := transforms.KeyBy(transforms.Read(p, w.feed, model.Name("numbers")), func(n int64) int64 { return n })
		transforms.Write(transforms.Table(keyed, model.Name("table")), to, model.Name("rows"))
	}
}

func TestAMovedMirrorIsRefusedUntilTheApplicationIsUpgraded(t *testing.T) {
	for name, after := range map[string]databaseTable{
		"table": {mirror{new(ledger)}, "second", []string{"id", "shop"}},
		"key":   {mirror{new(ledger)}, "first", []string{"id"}},
	} {
		t.Run(name, func(t *testing.T) {
			w, dir := newKafkaTestEnv(t), t.TempDir()
			before := databaseTable{mirror{new(ledger)}, "first", []string{"id", "shop"}}
			w.mirrorNumbers(before)
			w.updatesRows(20, before.mirror, nil)

			w.mirrorNumbers(databaseTable{before.mirror, "first", []string{"shop", "id"}})
			w.updatesRows(40, before.mirror, nil)

			w.mirrorNumbers(after)
			w.start(func(r *kafka.Runner) { r.AllowChangedIO = true }).fails("its destination was table first with key (id, shop)", "millrace upgrade")

			w.mirrorNumbers(before)
			w.upgradeHalf(kafka.Runner.PrepareUpgrade, dir)
			w.mirrorNumbers(after)
			w.upgradeHalf(kafka.Runner.CompleteUpgrade, dir)
			if got, want := after.rows(), before.rows(); len(want) == 0 || !maps.Equal(got, want) {
				t.Errorf("the moved mirror has %v, want %v", got, want)
			}
			w.updatesRows(60, after.mirror, nil)
		})
	}
}

// An observedLog calls a function with each line of a log.
type observedLog func(line string)

func (observe observedLog) Write(line []byte) (int, error) {
	observe(string(line))
	return len(line), nil
}

func TestNoWorkerStartsWhileAnUpgradeReplacesTheState(t *testing.T) {
	thorough.SkipUnlessEnabled(t, "it starts many workers in turn")
	w, to, dir := newKafkaTestEnv(t), mirror{new(ledger)}, t.TempDir()
	w.deploy("first", to, plus(func() int64 { return 1 }))
	w.updatesRows(20, to, nil)
	w.upgradeHalf(kafka.Runner.PrepareUpgrade, dir)
	w.deploy("second", to, plus(func() int64 { return 2 }))

	// The upgrade waits for its log. The old topics are missing at the second line, and the new ones empty at the third.
	var attempts atomic.Int64
	ctx := program.WithArguments(t.Context(), w.arguments)
	r := w.runner()
	r.Logger = slog.New(slog.NewTextHandler(observedLog(func(line string) {
		if !strings.Contains(line, "5 of 6") && !strings.Contains(line, "6 of 6") && !strings.Contains(line, "initial state") {
			return
		}
		attempts.Add(1)
		w.start(nil).fails("is being upgraded", "millrace upgrade -dir "+dir)
		if _, err := w.runner().Diff(ctx, w.pipeline()); !strings.Contains(fmt.Sprint(err), "is being upgraded") {
			t.Errorf("the diff returns %v at %s", err, line)
		}
	}), nil))
	p := w.pipeline()
	w.must(r.CompleteUpgrade(ctx, p, dir, func(ctx context.Context, stateDir string) error {
		return direct.Runner{Parallelism: 1, Logger: slog.New(slog.DiscardHandler), Checkpoints: direct.Checkpoints{Dir: stateDir}}.Upgrade(ctx, p)
	}))
	if attempts.Load() < 3 {
		t.Errorf("only %d workers have tried to start", attempts.Load())
	}

	// Earlier releases read the entire topic.
	w.each("app-plans", func(r *kgo.Record) {
		if strings.Contains(string(r.Value), `"upgrade"`) {
			t.Errorf("the plans topic still has the lock at offset %d", r.Offset)
		}
	})
	w.updatesRows(40, to, nil)
}

func TestTheReportListsUnverifiedConsumers(t *testing.T) {
	thorough.SkipUnlessEnabled(t, "it starts many workers in turn")
	w, to, dir := newKafkaTestEnv(t), mirror{new(ledger)}, t.TempDir()
	compute := func(c pairs) pairs { return plus(func() int64 { return 1 })(transforms.Reshuffle(c)) }
	unverified := func(change func(*kafka.Runner)) string {
		m := w.start(change)
		m.has(groups)
		m.stop()
		return fmt.Sprint(m.Report().Unverified)
	}
	w.deploy("first", to, compute)
	w.updatesRows(20, to, nil)

	w.deploy("second", to, compute)
	if got := unverified(nil); !strings.Contains(got, "downstream of a reshuffle") {
		t.Errorf("a changed program reports %s", got)
	}
	if got := unverified(nil); got != "[]" {
		t.Errorf("an unchanged program reports %s", got)
	}

	w.start(func(r *kafka.Runner) { r.SaveTo = dir }).endsWell()
	got := unverified(func(r *kafka.Runner) {
		r.App = "restored"
		r.Restore = dir
	})
	if !strings.Contains(got, "a restore does not compare functions") {
		t.Errorf("a restored application reports %s", got)
	}
}

func TestAChangedProgramListsItsResultsOfStreams(t *testing.T) {
	thorough.SkipUnlessEnabled(t, "it starts many workers in turn")
	w := newKafkaTestEnv(t)
	for _, c := range []struct {
		program  string
		isListed bool
	}{{"first", false}, {"first", false}, {"second", true}, {"second", false}} {
		w.arguments = []string{c.program}
		diff, err := w.runner().Diff(program.WithArguments(t.Context(), w.arguments), w.pipeline())
		w.must(err)
		m := w.start(nil)
		m.has(groups)
		m.stop()
		if slices.Contains(diff.FromStreams, "fine") != c.isListed || strings.Contains(m.said(), "results of streams") != c.isListed {
			t.Errorf("the program %s lists %q, and logs:\n%s", c.program, diff.FromStreams, m.said())
		}
	}
}

func TestUnmatchedRetractionsAreReported(t *testing.T) {
	w, to := newKafkaTestEnv(t), mirror{new(ledger)}
	var calls atomic.Int64
	w.deploy("first", to, func(table pairs) pairs {
		return transforms.Join(plus(func() int64 { return calls.Add(1000) })(table), table, func(key, left, _ int64) pair { return model.KVOf(key, left) }, model.Name("join"))
	})

	// The second batch of input retracts the rows of the first.
	w.updatesRows(20, to, nil)
	w.feed.release(40)
	m := w.start(nil)
	w.until("the join reports unmatched retractions", func() bool {
		r := m.Report()
		isReported := func(d runners.Diagnostic) bool {
			return d.Kind == runners.RetractionsUnmatched && strings.Contains(d.Why, "Upstream functions: Map")
		}
		return len(r.Unmatched) > 0 && r.Unmatched[0].Retractions > 0 && slices.ContainsFunc(r.Findings, isReported)
	})
	m.stop()
}

func TestALateChangeOfAWindowedTableFailsTheWorker(t *testing.T) {
	w := newKafkaTestEnv(t)
	version := func(opts ...model.Option) func(*model.Pipeline) {
		return func(p *model.Pipeline) {
			keyed := transforms.KeyBy(transforms.Read(p, w.feed, model.Name("numbers")), func(n int64) int64 { return n % 20 })
			brief := model.WindowingStrategy{Windows: windowing.Fixed{Size: time.Millisecond}, Lateness: time.Millisecond, Panes: model.Retracting}
			rows := transforms.Window(transforms.Table(keyed, model.Name("table")), brief)
			transforms.CombinePerKey(rows, transforms.Sum, append(opts, model.Name("sum"))...)
		}
	}
	w.build = version()
	m := w.start(nil)
	w.feed.release(20)
	w.until("the first windows expire", func() bool {
		r := m.Report()
		return r.State == runners.Failed || r.Grouping("sum").Panes > 0
	})
	w.feed.release(40)
	m.fails("has changed after its window expired", "model.ExpectDrops()")

	w.build = version(model.ExpectDrops())
	w.feed.release(w.feed.each)
	if _, err := w.start(nil).wait(); err != nil {
		t.Errorf("with ExpectDrops: %v", err)
	}
}
