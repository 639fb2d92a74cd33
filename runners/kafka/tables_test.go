package kafka_test

import (
	"context"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/millrace/millrace/internal/runner/program"
	"github.com/millrace/millrace/internal/testutil/thorough"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/sink"
	"github.com/millrace/millrace/runners/direct"
	"github.com/millrace/millrace/runners/kafka"
	"github.com/millrace/millrace/transforms"
)

// A mirror is an upsert sink that logs its changes in a ledger.
type mirror struct{ *ledger }

func (mirror) Changelog() (sink.Changelog, string)  { return sink.Upserts, "" }
func (mirror) AppendKey(dst []byte, v *pair) []byte { return fmt.Append(dst, v.Key) }

func (m mirror) Open(_ context.Context, s sink.Shard) (sink.Writer[pair], error) {
	return mirrorWriter{&testSinkWriter{to: m.ledger, owner: s.Owner}}, nil
}

type mirrorWriter struct{ *testSinkWriter }

func (w mirrorWriter) Write(_ context.Context, v *pair, m *model.Meta) error {
	w.lines = append(w.lines, fmt.Sprint(v.Key, v.Value, m.Pane.Retraction))
	return nil
}

// rows returns the table that results from the committed changes.
func (m mirror) rows() map[int64]int64 {
	m.mu.Lock()
	defer m.mu.Unlock()
	rows := map[int64]int64{}
	for _, p := range slices.SortedFunc(maps.Keys(m.pages), func(a, b page) int { return a.N - b.N }) {
		for _, line := range m.pages[p] {
			var row pair
			var deleted bool
			if _, err := fmt.Sscan(line, &row.Key, &row.Value, &deleted); err != nil || deleted {
				delete(rows, row.Key)
			} else {
				rows[row.Key] = row.Value
			}
		}
	}
	return rows
}

// A shop is a pipeline with a table whose rows are updated. The rows with keys from 200 are not updated once the feed
// has passed position 100.
type shop struct {
	multiple   int64 // the filter keeps the keys that are multiples of it
	hasSum     bool
	rows, sums mirror
}

func newShop(multiple int64, hasSum bool) shop {
	return shop{multiple, hasSum, mirror{new(ledger)}, mirror{new(ledger)}}
}

func (s shop) build(p *model.Pipeline, f *feed) {
	keyed := transforms.KeyBy(transforms.Read(p, f, model.Name("numbers")), func(n int64) int64 {
		if n < 400 {
			return n
		}
		return n % 200
	})
	kept := transforms.Filter(transforms.Table(keyed, model.Name("table")), func(kv pair) bool { return kv.Key%s.multiple == 0 })
	transforms.Write(kept, s.rows, model.Name("rows"))
	if s.hasSum {
		byGroup := transforms.Map(kept, func(kv pair) pair { return model.KVOf(kv.Key%7, kv.Value) })
		transforms.Write(transforms.CombinePerKey(byGroup, transforms.Sum, model.Name("sum")), s.sums, model.Name("sums"))
	}
}

// upgradeHalf runs one half of an upgrade with the current pipeline.
func (w *kafkaTestEnv) upgradeHalf(half func(kafka.Runner, context.Context, *model.Pipeline, string, kafka.OfflineRun) error, dir string) {
	w.t.Helper()
	w.must(w.tryUpgradeHalf(half, dir, false))
}

func (w *kafkaTestEnv) tryUpgradeHalf(half func(kafka.Runner, context.Context, *model.Pipeline, string, kafka.OfflineRun) error, dir string, allowDropped bool) error {
	p, r := w.pipeline(), w.runner()
	r.Logger = slog.New(slog.DiscardHandler)
	r.AllowDropped = allowDropped
	return half(r, program.WithArguments(w.t.Context(), w.arguments), p, dir, func(ctx context.Context, stateDir string) error {
		return direct.Runner{Parallelism: 1, Logger: r.Logger, Checkpoints: direct.Checkpoints{Dir: stateDir, AllowDropped: allowDropped}}.Upgrade(ctx, p)
	})
}

func TestTablePipelineIsUpgraded(t *testing.T) {
	thorough.SkipUnlessEnabled(t, "it starts many workers in turn")
	w, dir := newKafkaTestEnv(t), t.TempDir()
	w.feed.each = 220
	before := newShop(2, false)
	after := shop{3, true, before.rows, before.sums}
	use := func(s shop) {
		w.build = func(p *model.Pipeline) { s.build(p, w.feed) }
		w.arguments = []string{fmt.Sprint(s.multiple)}
	}

	use(before)
	w.feed.release(200)
	old := w.start(nil)
	old.hasRead(200, splits-1)
	old.stop()
	use(after)
	w.start(nil).fails("state sum", "would miss the existing rows of table", "millrace upgrade", `-allow-partial "sum"`)

	// The upgrade must not read the remaining input, whose end would release the table's rows.
	w.feed.release(w.feed.each)
	use(before)
	w.upgradeHalf(kafka.Runner.PrepareUpgrade, dir)
	use(after)
	w.upgradeHalf(kafka.Runner.CompleteUpgrade, dir)
	w.start(nil).endsWell()

	var p model.Pipeline
	want := newShop(3, true)
	want.build(&p, w.feed)
	_, err := direct.Runner{}.Run(t.Context(), &p)
	w.must(err)
	if got, want := after.rows.rows(), want.rows.rows(); len(want) == 0 || !maps.Equal(got, want) {
		t.Errorf("the rows are %v, want %v", got, want)
	}
	if got, want := after.sums.rows(), want.sums.rows(); len(want) == 0 || !maps.Equal(got, want) {
		t.Errorf("the sums are %v, want %v", got, want)
	}
}

func TestAllowPartialIsNeededOnlyOnce(t *testing.T) {
	thorough.SkipUnlessEnabled(t, "it starts many workers in turn")
	w := newKafkaTestEnv(t)
	for i, allowed := range []string{"", "other, sum", ""} {
		w.build = func(p *model.Pipeline) { newShop(2, i > 0).build(p, w.feed) }
		m := w.start(func(r *kafka.Runner) { r.AllowPartial = allowed })
		m.has(groups)
		if m.stop(); allowed != "" && !strings.Contains(m.said(), "partial: it is new") {
			t.Errorf("the log lacks a warning:\n%s", m.said())
		}
	}
}

// named is a sink with a name of its own, like that of outbox. With one shard, it is like that of sqlio.
type named struct {
	*ledger
	name   string
	shards int
}

func (s named) Describe() string { return s.name }
func (s named) SinkName() string { return s.name }
func (s named) Shards() int      { return s.shards }

func TestPendingOutputFollowsItsUnnamedSink(t *testing.T) {
	for name, c := range map[string]struct {
		shards  int
		after   string
		refusal string
	}{
		"inserted":             {0, "cab", ""},
		"inserted with shards": {1, "cab", ""},
		"swapped":              {0, "ba", ""},
		"swapped with shards":  {1, "ba", "model.FormerName"},
		"replaced":             {0, "ac", "-allow-dropped-state"},
	} {
		t.Run(name, func(t *testing.T) {
			w := newKafkaTestEnv(t)
			w.feed.each = 400
			ledgers := map[rune]*ledger{'a': new(ledger), 'b': new(ledger), 'c': new(ledger)}
			writes := func(names string, opts ...[]model.Option) {
				w.build = func(p *model.Pipeline) {
					numbers := transforms.Read(p, w.feed)
					for i, name := range names {
						lines := transforms.Map(numbers, func(n int64) string { return fmt.Sprint(string(name), n) })
						transforms.Write(lines, named{ledgers[name], string(name), c.shards}, slices.Concat(opts[min(i, len(opts)):min(i+1, len(opts))]...)...)
					}
				}
			}
			writes("ab")
			w.feed.release(200)
			old := w.start(func(r *kafka.Runner) { r.CommitEvery = time.Hour })
			w.until("elements wait for the sinks", func() bool { r := old.Report(); return len(r.Stages) > 0 && r.Stages[2].Watermark >= 200*100_000 })
			old.cancel()
			<-old.Done()
			writes(c.after)
			if c.refusal != "" {
				w.start(func(r *kafka.Runner) { r.AllowChangedIO = true }).fails(c.refusal)
			}
			if c.refusal == "model.FormerName" {
				writes(c.after, []model.Option{model.Name("b"), model.FormerName("Write#2")}, []model.Option{model.Name("a"), model.FormerName("Write")})
			}
			allowDropped := func(r *kafka.Runner) { r.AllowDropped = c.refusal == "-allow-dropped-state" }
			next := w.start(allowDropped)
			next.has(groups)
			next.stop()
			w.feed.release(400)
			w.start(nil).endsWell()
			for _, name := range c.after {
				lines := ledgers[name].lines()
				if name != 'c' && len(lines) != 3*400+10 || len(lines) < 3*200 || slices.ContainsFunc(lines, func(line string) bool { return rune(line[0]) != name }) {
					t.Errorf("the sink %c has %d lines: %.3q", name, len(lines), slices.CompactFunc(lines, func(a, b string) bool { return a[0] == b[0] }))
				}
			}
		})
	}
}
