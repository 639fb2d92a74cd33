package diagnostics

import (
	"log/slog"
	"testing"
	"time"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/internal/util/stalls"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/source"
	"github.com/millrace/millrace/runners"
	"github.com/millrace/millrace/transforms"
	"github.com/millrace/millrace/windowing"
)

func TestOpenTransactionExplainsAStalledWatermark(t *testing.T) {
	var p model.Pipeline
	ticks := transforms.Window(transforms.PeriodicImpulse(&p, source.Periodic{Interval: time.Second}), model.WindowingStrategy{Windows: windowing.Fixed{Size: time.Minute}})
	transforms.Count(ticks)
	pl, err := plan.New(&p)
	if err != nil {
		t.Fatal(err)
	}
	for hangs, want := range map[bool]runners.DiagnosticKind{true: runners.TransactionHangs, false: runners.WatermarkStalled} {
		analyzer, began := NewAnalyzer(pl, slog.New(slog.DiscardHandler)), time.Date(2026, 3, 14, 0, 0, 0, 0, time.UTC)
		at := model.TimestampOf(began)
		var found []runners.Diagnostic
		for elapsed := time.Second; elapsed < 8*time.Minute; elapsed += time.Second {
			s := Observation{
				Report: runners.Report{State: runners.Running, Endless: true, Elapsed: elapsed, Now: began.Add(elapsed)},
				Holder: func(int, int) engine.HoldCause { return engine.HoldCause{} },
				Stalls: []stalls.Stall{{What: "a transaction", Hangs: hangs}},
			}
			s.Report.Sources = []runners.SourceReport{{Name: pl.Stages[0].Head.Name, Total: elapsed.Milliseconds(), Splits: []runners.SplitReport{{Watermark: at}}}}
			if !hangs {
				s.Report.Sources[0].Total = 0
			}
			for _, st := range pl.Stages {
				s.Report.Stages = append(s.Report.Stages, runners.StageReport{Transforms: []string{st.Head.Name}, Tasks: 1, Watermark: at})
				s.Tasks = append(s.Tasks, []TaskSnapshot{{Out: at, TaskStatus: engine.TaskStatus{In: at, Held: model.MaxTimestamp, Due: model.MaxTimestamp}}})
			}
			found = analyzer.Analyze(s).report.Findings
		}
		if len(found) != 1 || found[0].Kind != want || found[0].What != "a transaction" {
			t.Errorf("the diagnostics are %+v, want only %s", found, want)
		}
	}
}
