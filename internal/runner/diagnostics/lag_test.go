package diagnostics

import (
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/source"
	"github.com/millrace/millrace/runners"
	"github.com/millrace/millrace/transforms"
)

func TestDelayedResultsProduceADiagnostic(t *testing.T) {
	const year = 365 * 24 * time.Hour
	lag := func(of func(passed time.Duration) time.Duration) func(*runners.Report) {
		return func(r *runners.Report) { r.Stages[0].Watermark = model.TimestampOf(r.Now.Add(-of(r.Elapsed))) }
	}
	for _, c := range []struct {
		name, want string
		change     func(*runners.Report)
	}{
		{"a live job", "", func(*runners.Report) {}},
		{"a watermark at half speed", "fallen behind the clock", lag(func(d time.Duration) time.Duration { return d / 2 })},
		{"a large out-of-orderness bound", "", lag(func(time.Duration) time.Duration { return 10 * time.Minute })},
		{"a slow replay of historical data", "", lag(func(d time.Duration) time.Duration { return year + d/2 })},
		{"a backfill that reaches the present", "", lag(func(d time.Duration) time.Duration { return max(0, 2*time.Hour-60*d) })},
		{"a sparse source", "", lag(func(d time.Duration) time.Duration { return d % (25 * time.Second) })},
		{"a steady backlog", "backlog", func(r *runners.Report) { r.Sources[0].Total += 8100 }},
		{"a small backlog", "", func(r *runners.Report) { r.Sources[0].Total += 500 }},
		{"a backlog that drains", "", func(r *runners.Report) { r.Sources[0].Total = 1e7 }},
		{"a long queue", "queue up", func(r *runners.Report) { r.Stages[1].Queued = 8100 }},
		{"a long wait in the shuffle topic", "queue up", func(r *runners.Report) { r.Stages[1].Wait = 81 * time.Second }},
		{"a slow checkpoint", "commits are slow", func(r *runners.Report) { r.Checkpoints.UnderWay = r.Now.Add(-81 * time.Second) }},
		{"a checkpoint that is not committed", "commits are slow", func(r *runners.Report) {
			r.Checkpoints.At, r.Commits = r.Now.Add(-81*time.Second), []runners.CommitReport{{Sink: "out"}}
		}},
	} {
		t.Run(c.name, func(t *testing.T) {
			var p model.Pipeline
			transforms.Reshuffle(transforms.PeriodicImpulse(&p, source.Periodic{Interval: time.Second}))
			pl, err := plan.New(&p)
			if err != nil {
				t.Fatal(err)
			}
			judge, began := NewAnalyzer(pl, slog.New(slog.DiscardHandler)), time.Date(2026, 3, 14, 0, 0, 0, 0, time.UTC)
			var found string
			for second := int64(1); second <= 162; second++ {
				s := Observation{Holder: func(int, int) engine.HoldCause { return engine.HoldCause{} }}
				r := &s.Report
				r.State, r.Endless, r.Elapsed = runners.Running, true, time.Duration(second)*time.Second
				r.Now = began.Add(r.Elapsed)
				r.Sources = []runners.SourceReport{{Name: pl.Stages[0].Head.Name, Done: 100 * second, Total: 100 * second}}
				for _, st := range pl.Stages {
					r.Stages = append(r.Stages, runners.StageReport{Transforms: []string{st.Head.Name}, Elements: 100 * second, Watermark: model.TimestampOf(r.Now)})
				}
				c.change(r)
				r.Sources[0].Splits = []runners.SplitReport{{Elements: 100 * second, Watermark: r.Stages[0].Watermark}}
				for range pl.Stages {
					at := r.Stages[0].Watermark
					s.Tasks = append(s.Tasks, []TaskSnapshot{{Out: at, TaskStatus: engine.TaskStatus{In: at, Held: model.MaxTimestamp, Due: model.MaxTimestamp}}})
				}
				for _, f := range judge.Analyze(s).report.Findings {
					found = f.What
				}
			}
			if !strings.Contains(found, c.want) || c.want == "" && found != "" {
				t.Errorf("the finding is %q, want %q", found, c.want)
			}
		})
	}
}
