package enginetest

import (
	"bytes"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/internal/runner/diagnostics"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/source"
	"github.com/millrace/millrace/runners"
	"github.com/millrace/millrace/runners/direct"
	"github.com/millrace/millrace/testing/streamtest"
	"github.com/millrace/millrace/transforms"
	"github.com/millrace/millrace/windowing"
)

type (
	amount  = model.KV[int64, int64]
	amounts = model.PCollection[amount]
)

func perMinute(c amounts) amounts {
	return transforms.Window(c, model.WindowingStrategy{Windows: windowing.Fixed{Size: time.Minute}, Lateness: time.Minute, Panes: model.Retracting})
}

func TestOnlyUnexpectedDropsAndRetractionsAreLogged(t *testing.T) {
	const dropped, retracted = "elements were dropped as too late", "retractions were dropped"
	expect := []model.Option{model.ExpectDrops()}
	for _, c := range []struct {
		name        string
		table       bool
		opts        []model.Option
		retractions int64
		want        []string
	}{
		{"a stream", false, nil, 0, []string{dropped}},
		{"a stream with expected drops", false, expect, 0, nil},
		{"a table with expected drops", true, expect, 1, []string{retracted}},
	} {
		t.Run(c.name, func(t *testing.T) {
			var p model.Pipeline
			orders := streamtest.NewStream[amount](&p).
				Add(0, amount{Key: 1, Value: 500}).
				Watermark(streamtest.At(time.Hour)).
				Add(0, amount{Key: 2, Value: 300}).
				Add(streamtest.At(time.Hour), amount{Key: 1}). // a refund
				End()
			if c.table {
				orders = transforms.Table(orders)
			}
			sum := transforms.CombineGlobally(transforms.Values(perMinute(orders)), transforms.Sum, append(c.opts, model.Name("sum"))...)
			streamtest.Capture(sum)
			var log bytes.Buffer
			report, err := direct.Runner{Logger: slog.New(slog.NewTextHandler(&log, &slog.HandlerOptions{Level: slog.LevelWarn}))}.Run(t.Context(), &p)
			if err != nil {
				t.Fatal(err)
			}
			if g := report.Grouping("sum/CombinePerKey"); g.Dropped != 1 || g.DroppedRetractions != c.retractions || g.ExpectsDrops != (c.opts != nil) {
				t.Errorf("the report has %+v", g)
			}
			for _, text := range c.want {
				if !strings.Contains(log.String(), text) {
					t.Errorf("the log lacks %q:\n%s", text, &log)
				}
			}
			if strings.Count(log.String(), "\n") != len(c.want) {
				t.Errorf("want %d warnings, got:\n%s", len(c.want), &log)
			}
		})
	}
}

func TestALateChangeOfAWindowedTableFailsTheJob(t *testing.T) {
	// run sums an order, and its refund at the given watermark.
	run := func(watermark time.Duration, opts ...model.Option) (warnings string, err error) {
		var p model.Pipeline
		orders := transforms.Table(streamtest.NewStream[amount](&p).
			Add(0, amount{Key: 1, Value: 500}).
			Watermark(streamtest.At(watermark)).
			Add(streamtest.At(watermark), amount{Key: 1}).
			End())
		streamtest.Capture(transforms.CombinePerKey(perMinute(orders), transforms.Sum, append(opts, model.Name("sum"))...))
		var log bytes.Buffer
		_, err = direct.Runner{Logger: slog.New(slog.NewTextHandler(&log, &slog.HandlerOptions{Level: slog.LevelWarn}))}.Run(t.Context(), &p)
		return log.String(), err
	}

	_, err := run(time.Hour)
	for _, text := range []string{"sum", "1 late retraction", "remove Window (", "time bucket", "model.ExpectDrops()"} {
		if err == nil || !strings.Contains(err.Error(), text) {
			t.Errorf("the error lacks %q: %v", text, err)
		}
	}
	if warnings, err := run(90 * time.Second); err != nil || warnings != "" {
		t.Errorf("with a change within the lateness: %v\n%s", err, warnings)
	}
	if _, err := run(time.Hour, new(model.LateData[amount]).To()); err != nil {
		t.Errorf("with a LateData: %v", err)
	}
}

func TestRetractionsDroppedWithSideInputsAreCounted(t *testing.T) {
	var p model.Pipeline
	rates := streamtest.NewStream[int64](&p).Add(0, 2).End()
	rate := transforms.AsSingletonOr(transforms.Window(rates, model.WindowingStrategy{Windows: windowing.Fixed{Size: time.Minute}}), 1)
	orders := perMinute(transforms.Table(streamtest.NewStream[amount](&p).
		Add(0, amount{Key: 1, Value: 500}).
		Watermark(streamtest.At(time.Hour)).
		Add(streamtest.At(time.Hour), amount{Key: 1}).
		End()))
	streamtest.Capture(transforms.MapWith(orders, rate, func(o amount, rate int64) int64 { return o.Value * rate }, model.Name("convert")))
	report, err := direct.Runner{Logger: slog.New(slog.DiscardHandler)}.Run(t.Context(), &p)
	if g := report.Grouping("convert"); err != nil || g.DroppedRetractions != 1 {
		t.Errorf("the report has %+v: %v", g, err)
	}
}

// An hour of event time passes each second, and each element replaces a row that is three hours old.
func TestADroppedRetractionIsADiagnosticOfItsOwn(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var p model.Pipeline
		hourly := source.WithEventTime(source.Sequence{Unbounded: true, Count: 1, Per: time.Second}, func(n int64) model.Timestamp {
			return streamtest.At(time.Duration(n) * time.Hour)
		}, source.BoundedOutOfOrderness(0))
		orders := transforms.Table(transforms.KeyBy(transforms.Read(&p, hourly), func(n int64) int64 { return n % 3 }))
		transforms.CombinePerKey(perMinute(orders), transforms.Sum, model.ExpectDrops())
		job := direct.Runner{Logger: slog.New(slog.DiscardHandler)}.Start(t.Context(), &p)
		t.Cleanup(func() { <-job.Done() })
		time.Sleep(30 * time.Second)
		found := job.Report().Findings
		if len(found) != 1 || found[0].Kind != runners.RetractionsDropped || found[0].Severity != runners.SeverityError || !strings.Contains(found[0].ToDo[0], "time bucket") {
			t.Errorf("got %+v", found)
		}
	})
}

func TestExplainWarnsOfWindowedTables(t *testing.T) {
	for _, c := range []struct {
		name  string
		rows  func(amounts) amounts
		warns bool
	}{
		{"a stream", func(c amounts) amounts { return c }, false},
		{"a table", func(c amounts) amounts { return transforms.Table(c) }, true},
		{"a table with stable timestamps", func(c amounts) amounts {
			return transforms.WithTimestamps(transforms.Table(c), func(amount) model.Timestamp { return 0 })
		}, true},
		{"a foreign-key join", func(c amounts) amounts {
			rows := transforms.Table(c)
			return transforms.JoinByForeignKey(rows, rows, func(_, v int64) int64 { return v }, func(_, a, b int64) int64 { return a + b })
		}, true},
		{"running totals with corrections", func(c amounts) amounts {
			totals := transforms.CombineOver(c, transforms.Preceding{Time: time.Hour, Lateness: time.Minute}, transforms.Sum)
			return transforms.Map(totals, func(model.KV[int64, transforms.Pair[int64, int64]]) amount { return amount{} })
		}, false},
	} {
		var p model.Pipeline
		sums := transforms.CombinePerKey(perMinute(c.rows(streamtest.NewStream[amount](&p).End())), transforms.Sum)
		transforms.CombineGlobally(transforms.Values(sums), transforms.Sum) // only the first aggregation is reported
		pl, err := plan.New(&p)
		if err != nil {
			t.Fatal(err)
		}
		if text := diagnostics.ExplainPlan(pl, nil); (strings.Count(text, "warning: ") == 1) != c.warns {
			t.Errorf("%s:\n%s", c.name, text)
		}
	}
}
