package diagnostics

import (
	"bytes"
	"log/slog"
	"strings"
	"testing"

	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/source"
	"github.com/millrace/millrace/runners"
	"github.com/millrace/millrace/transforms"
)

func joinedAsOf(p *model.Pipeline) *model.Node {
	input := func(name string) model.PCollection[model.KV[int64, int64]] {
		return transforms.KeyBy(transforms.GenerateSequence(p, source.Sequence{Unbounded: true}, model.Name(name)), func(n int64) int64 { return n })
	}
	return transforms.JoinAsOf(input("usage"), input("prices"), func(_, _, _ int64, _ bool) int64 { return 0 }).Collection().Producer
}

func TestDropsOfJoinAsOfNameTheHistoryRetention(t *testing.T) {
	var p model.Pipeline
	var log bytes.Buffer
	join := joinedAsOf(&p)
	NewWarningLogger(&p, slog.New(slog.NewTextHandler(&log, nil))).End(runners.Report{Groupings: []runners.GroupingReport{{Name: join.Name, Dropped: 1}}})
	if !strings.Contains(log.String(), "transforms.HistoryRetention") {
		t.Errorf("the log is %q", &log)
	}
}

func TestAJoinStalledOnASilentInputNamesFollowClock(t *testing.T) {
	var p model.Pipeline
	join := joinedAsOf(&p)
	pl, err := plan.New(&p)
	if err != nil {
		t.Fatal(err)
	}
	run := analysisPass{Analyzer: &Analyzer{plan: pl}}
	run.Report.Sources = []runners.SourceReport{{Name: "usage"}, {Name: "prices"}}
	for _, s := range run.plan.Stages {
		run.Report.Stages = append(run.Report.Stages, runners.StageReport{Transforms: []string{s.Head.Name}})
	}
	f := runners.Diagnostic{Subject: "prices"}
	if run.describeStalledSource(&f, join, runners.Link{}); !strings.Contains(f.ToDo[0], "FollowClock") {
		t.Errorf("the advice is %q", f.ToDo)
	}
}
