package diagnostics

import (
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/internal/util/outage"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/runners"
	"github.com/millrace/millrace/transforms"
)

func TestOnlyACommitWithoutRecentProgressHangs(t *testing.T) {
	now := time.Date(2026, 3, 14, 0, 0, 0, 0, time.UTC)
	for progressed, want := range map[time.Time]int{{}: 1, now.Add(-time.Minute): 1, now.Add(-time.Second): 0} {
		run := analysisPass{Analyzer: &Analyzer{plan: &plan.Plan{Pipeline: new(model.Pipeline)}}, now: now}
		run.Report.Commits = []runners.CommitReport{{Sink: "Write", Committing: now.Add(-time.Hour), Progressed: progressed}}
		if got := run.hungCommitDiagnostics(); len(got) != want {
			t.Errorf("with progress at %v, the diagnostics are %+v", progressed, got)
		}
	}
}

func TestDiagnosticsNameASQLSinkByItsTable(t *testing.T) {
	const sink = "products/write"
	var p model.Pipeline
	transforms.ForEach(transforms.Create(&p, 1), func(int) {})
	node := p.Nodes()[len(p.Nodes())-1]
	node.Name = sink
	plan.Annotate(node, &plan.Operator{Title: "table products"})

	now := time.Date(2026, 3, 14, 0, 0, 0, 0, time.UTC)
	run := analysisPass{Analyzer: &Analyzer{plan: &plan.Plan{Pipeline: &p}}, now: now}
	run.Report.Commits = []runners.CommitReport{{Sink: sink, Committing: now.Add(-time.Hour)}}
	run.Report.Failures = []runners.Failure{{Transform: sink, At: now, Times: 1}}
	run.Outages = []outage.Outage{{Subject: sink, Since: now, Err: errors.New("refused")}}

	list := run.attributeToOutages(slices.Concat(run.jobFailureDiagnostics(), run.hungCommitDiagnostics()))
	if len(list) != 3 {
		t.Fatalf("got %+v, want three diagnostics", list)
	}
	for _, f := range list {
		if f.Subject != sink || !strings.Contains(f.What, "table products") {
			t.Errorf("got %q about %q, want the table in the text, and the transform as the subject", f.What, f.Subject)
		}
	}
}
