package kafka_test

import (
	"log/slog"
	"testing"
	"time"

	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/internal/runner/diagnostics"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/runners"
	"github.com/millrace/millrace/transforms"
)

// A reassigned key group carries its counts and backlog, which the new worker must not report as growth.
func TestInheritedCountsAreNotATrend(t *testing.T) {
	var p model.Pipeline
	transforms.Create(&p, int64(1))
	pl, err := plan.New(&p)
	if err != nil {
		t.Fatal(err)
	}
	judge := diagnostics.NewAnalyzer(pl, slog.New(slog.DiscardHandler))
	rate := func(second int, elements int64, hasBoth bool) float64 {
		report := func() runners.Report {
			return runners.Report{
				Now: time.Unix(int64(second), 0), Elapsed: time.Hour, Member: &runners.MemberReport{},
				Stages: []runners.StageReport{{Transforms: []string{"Create"}, Elements: elements}},
			}
		}
		r := report()
		judge.Analyze(diagnostics.Observation{Report: report(), Tasks: [][]diagnostics.TaskSnapshot{{{}, {Remote: !hasBoth}}}}).Add(&r, true)
		return r.Stages[0].PerSecond
	}
	rate(0, 0, false)
	if before, _, after := rate(1, 10, false), rate(2, 5000, true), rate(3, 5020, true); before != 10 || after != 20 {
		t.Errorf("%v elements per second before a key group was assigned, and %v after; want 10 and 20", before, after)
	}
}
