package status

import (
	"math"
	"reflect"
	"slices"
	"testing"
	"time"

	"github.com/millrace/millrace/internal/testutil/browser"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/runners"
)

// scriptReport is the report of a script over a captured table, whose initial snapshot takes 20 seconds.
func scriptReport(now time.Time) runners.Report {
	var mark, complete model.Timestamp
	if now.Sub(began) > 20*time.Second {
		mark = ago(now, 2*time.Second)
		complete = ago(now, 3*time.Second)
	}
	r := runners.Report{
		State: runners.Running, Elapsed: now.Sub(began), Now: now, Endless: true,
		Sources:     []runners.SourceReport{{Name: "orders/Read", Elements: 5000, Watermark: mark}},
		Sinks:       []runners.SinkReport{{Name: "revenue/write", Elements: 4995}, {Name: "big_orders/write", Elements: 495}},
		Tables:      []runners.TableReport{{Name: "totals", Rows: 12, Watermark: mark}},
		Checkpoints: runners.CheckpointReport{Every: time.Second},
		SQL: &runners.SQLReport{Titles: map[string]string{}, Statements: []runners.StatementReport{
			{Title: "materialized view totals", Target: "totals", Output: "totals/publish"},
			{Title: "INSERT INTO revenue", Target: "revenue", Output: "revenue/write"},
			{Title: "INSERT INTO big_orders", Target: "big_orders", Output: "big_orders/write"},
		}},
	}
	addStage := func(input int, state int64, title string, transforms ...string) {
		stage := len(r.Stages)
		r.Stages = append(r.Stages, runners.StageReport{Transforms: transforms, Tasks: 2, Watermark: mark, StateBytes: state})
		for _, name := range transforms {
			r.SQL.Titles[name] = title
		}
		if input < 0 {
			return
		}

		name := transforms[len(transforms)-1]
		r.Edges = append(r.Edges, runners.EdgeReport{From: input, To: stage})
		r.Groupings = append(r.Groupings, runners.GroupingReport{Name: transforms[0], OnTime: 5000, Watermark: mark})
		r.Holds = append(r.Holds, runners.Hold{Name: name, Since: now, Links: []runners.Link{
			{Kind: runners.ResultLink, Name: name, Stage: stage, Watermark: mark},
		}})
	}
	addStage(-1, 0, "table orders", "orders/Read")
	addStage(0, 155_000, "table orders", "orders/rows/Rows")
	addStage(1, 17_000, "sum(cents) GROUP BY shop of orders in materialized view totals", "totals/view/aggregate")
	addStage(2, 18_000, "materialized view totals", "totals/publish")
	addStage(2, 17_000, "table revenue", "revenue/write/changes by key/Rows")
	addStage(2, 17_000, "table revenue", "revenue/write by key/Rows")
	addStage(5, 0, "table revenue", "Reshuffle", "revenue/write")
	addStage(1, 0, "table big_orders", "Reshuffle#2", "big_orders/write")
	for _, sink := range r.Sinks {
		r.Commits = append(r.Commits, runners.CommitReport{Sink: sink.Name, Committed: now, Complete: complete})
		r.Guarantees = append(r.Guarantees, runners.Guarantee{Sink: sink.Name, Level: "exactly once"})
	}
	return r
}

// withHungCommit stalls every operator of scriptReport for one cause.
func withHungCommit(r *runners.Report) {
	const sink, stage = "revenue/write", 6
	r.Commits[0].Committing = r.Now.Add(-20 * time.Second)
	r.Findings = []runners.Diagnostic{{Kind: "commit-hangs", Severity: "wrong", Subject: sink, Stage: stage, What: "A commit does not return"}}
	for i := range r.Holds {
		hold := &r.Holds[i]
		hold.Stands = true
		hold.Links = append(hold.Links, runners.Link{Kind: runners.SinkLink, Name: sink, Stage: stage, Watermark: r.Commits[0].Complete})
	}
}

func asKafkaWorker(r *runners.Report) {
	r.Member = kafkaWorkerReport(r.Now).Member
	r.Edges = nil
	r.Commits = nil
	r.Checkpoints = runners.CheckpointReport{}
}

func TestAnInitialSnapshotHasNoLag(t *testing.T) {
	var h sampleHistory
	for seconds := range 30 {
		now := began.Add(time.Duration(seconds) * time.Second)
		h.add(now, scriptReport(now))
	}
	summary := h.summary(began)
	lags := slices.DeleteFunc(slices.Concat(summary.Behind, summary.ComputedBehind), func(lag roundedFloat) bool { return math.IsNaN(float64(lag)) })
	if got := slices.Max(lags); got != 3 {
		t.Errorf("the highest lag is %v s, want 3 s", got)
	}
}

func TestChromiumShowsAScriptByItsStatements(t *testing.T) {
	checkPages(t, []pageCase{
		{"script", 40, scriptReport, "materialized view totals\t12 in view\t35.0 kB\t2.0 s|INSERT INTO revenue\t4,995 written\t34.0 kB\t3.0 s|" +
			"INSERT INTO big_orders\t495 written\t–\t3.0 s|155 kB|exactly once: table revenue, table big_orders", "years|holds results back|Late and lost|Reshuffle|■"},
		{"script-loading", 15, scriptReport, "no watermark yet|INSERT INTO revenue\t4,995 written\t34.0 kB\t–", "years|Behind the clock"},
		{"script-hangs", 40, withReportChange(scriptReport, withHungCommit), "■ A commit does not return|waits for the sink|hangs for 20 s", "Healthy|years"},
		{"script-member", 40, withReportChange(scriptReport, asKafkaWorker), "INSERT INTO revenue\t4,995 written\t2.0 s", "years|155 kB"},
		{"script-with-go-sink", 40, withReportChange(scriptReport, func(r *runners.Report) {
			r.Sinks = append(r.Sinks, runners.SinkReport{Name: "Alerts", Elements: 77})
		}), "The pipeline|Alerts\t–\t77", "in view"},
	})
}

func TestChromiumShowsEachOperatorOfAScriptOnce(t *testing.T) {
	b, r := browser.Open(t), newServerWithJob(t, Access{})
	want := func(selector string, texts ...string) {
		t.Helper()
		var got []string
		b.Eval(`[...document.querySelectorAll("`+selector+`")].map(e => e.textContent)`, &got)
		if !slices.Equal(got, texts) {
			t.Errorf("%s: got %q, want %q", selector, got, texts)
		}
	}
	r.play(40, scriptReport)
	b.Navigate(r.URL())
	b.WaitForText("INSERT INTO revenue")
	want(".stage h3 .one-line", "table orders", "sum(cents) GROUP BY shop of orders in materialized view totals", "materialized view totals", "table revenue", "table big_orders")
	want(".lag")

	r.play(1, withReportChange(scriptReport, withHungCommit))
	b.WaitForText("A commit does not return")
	want(".stage.cause h3 .one-line", "table revenue")
	want(".chain h3", "table revenue", "table revenue")
	b.WaitUntil(`document.querySelectorAll(".pick button").length === 1`)
}

func TestChromiumKeepsAScriptAsText(t *testing.T) {
	b, r := browser.Open(t), newServerWithJob(t, Access{})
	r.play(1, withReportChange(withReportChange(scriptReport, withHungCommit), func(r *runners.Report) {
		walkReflectValue(reflect.ValueOf(r).Elem(), func(v reflect.Value) {
			if v.Type() == reflect.TypeFor[string]() {
				v.SetString(markup + v.String())
			}
		})
		titles := map[string]string{}
		for name, title := range r.SQL.Titles {
			titles[markup+name] = markup + title
		}
		r.SQL.Titles = titles
	}))
	b.Navigate(r.URL())
	b.WaitForText("in view")
	wantNoMarkup(t, b)
	checkPageInvariants(t, b, "markup-script")
}
