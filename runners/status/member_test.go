package status

import (
	"net/http"
	"slices"
	"testing"
	"time"

	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/runners"
)

// kafkaWorkerReport returns the report of a Kafka runner worker. It sets only the fields that the Kafka runner reports.
func kafkaWorkerReport(now time.Time) runners.Report {
	age, mark := now.Sub(began), ago(now, 3*time.Second)
	read := int64(1000 * age.Seconds())
	return runners.Report{
		State: runners.Running, Elapsed: age, Now: now, Endless: true,
		Member: &runners.MemberReport{
			App: "orders", Name: "orders-5e1f09aa7c3b2d10-9f8e7d6c5b4a", Of: 32, Steps: int64(2 * age.Seconds()), LastStep: 25 * time.Millisecond, LastStepAt: now.Add(-2 * time.Second),
			KeyGroups: []runners.KeyGroupReport{{Group: 0, LogBytes: 4_200_000, Lag: 1500 * time.Millisecond}, {Group: 17, Restored: 900, Local: 77_000, LogBytes: 900}},
			Standbys:  []runners.StandbyReport{{Group: 3, Current: true}, {Group: 4, Behind: 2500}},
		},
		Sources: []runners.SourceReport{
			{Name: "Orders", Elements: read, Done: read, Total: read + 40, Watermark: mark, Splits: []runners.SplitReport{{ID: "orders/0", Done: read, Total: read + 40, Watermark: mark, PerSecond: 1000}}},
			{Name: "Prices", Watermark: model.MaxTimestamp}, // other members have its splits
		},
		Stages: []runners.StageReport{
			{Transforms: []string{"Orders", "Parse"}, Tasks: 2, Elements: read, PerSecond: 1000, Busiest: .04, Watermark: mark},
			{Transforms: []string{"Prices"}, Tasks: 2, Ended: 2, Watermark: model.MaxTimestamp},
			{Transforms: []string{"Revenue", "Totals"}, Tasks: 2, Elements: read, PerSecond: 990, Busiest: .61, Limits: true, Wait: 640 * time.Millisecond, Watermark: mark},
		},
		Groupings:  []runners.GroupingReport{{Name: "Revenue", OnTime: read, Watermark: mark}},
		Sinks:      []runners.SinkReport{{Name: "Totals", Elements: read / 100}},
		Tables:     []runners.TableReport{{Name: "top"}},
		Guarantees: []runners.Guarantee{{Sink: "Totals", Level: runners.ExactlyOnce, Why: "one transaction has all"}},
	}
}

func spareWorkerReport(now time.Time) runners.Report {
	r := withReportChange(kafkaWorkerReport, watermarks(model.MinTimestamp))(now)
	r.Member = &runners.MemberReport{App: "orders", Of: 32, Paused: true}
	r.Sources[0] = runners.SourceReport{Name: "Orders", Watermark: model.MinTimestamp}
	return r
}

var (
	waiting = withReportChange(spareWorkerReport, func(r *runners.Report) {
		r.State, r.Member.Waits = runners.Starting, "workers with another pipeline own the key groups of orders"
	})
	restoring = withReportChange(kafkaWorkerReport, func(r *runners.Report) {
		r.Member.KeyGroups[1] = runners.KeyGroupReport{Group: 17, Restoring: true, Restored: 31_000_000, Local: 2_000_000_000}
	})
	paused = withReportChange(kafkaWorkerReport, func(r *runners.Report) { r.Member.Paused = true })
	saving = withReportChange(waiting, func(r *runners.Report) {
		r.Member.Waits = "other members have the key groups of orders; this one saves the app when they have all left"
	})
	standby    = withReportChange(spareWorkerReport, func(r *runners.Report) { r.Member.Standbys = []runners.StandbyReport{{Group: 3}} })
	catchingUp = withReportChange(kafkaWorkerReport, func(r *runners.Report) { r.CatchingUp = true })
	// In heldBack, a key group on another worker holds back the watermark.
	heldBack = withReportChange(kafkaWorkerReport, func(r *runners.Report) {
		r.Holds = []runners.Hold{{Name: "Revenue", Since: began, Stands: true, Links: []runners.Link{
			{Kind: runners.WindowLink, Name: "Revenue, the next window", Stage: 2, Watermark: ago(began, 0)},
			{Kind: runners.MemberLink, Name: "Orders, key group 5", Watermark: ago(began, 0), Text: "Another member has it."},
		}}}
		r.Findings = []runners.Diagnostic{{Kind: runners.WatermarkStalled, Severity: runners.SeverityWarning, Since: began, What: "Revenue stands still: Orders, key group 5 holds the watermark"}}
	})
)

func withHungStep(stuck bool) func(*runners.Report) {
	return func(r *runners.Report) {
		r.Findings = []runners.Diagnostic{{
			Kind: runners.StepHangs, Severity: runners.SeverityError, Subject: "Revenue", Stage: 2, Since: began, Stuck: stuck, What: "Results wait: code in the stage Revenue does not return",
		}}
	}
}

func TestListOfTablesReportsIfItHasOnlySomeKeyGroups(t *testing.T) {
	r := newServerWithJob(t, Access{})
	r.play(1, kafkaWorkerReport)
	r.want("tables", http.StatusOK, `}],"partial":true}`)
	r.play(1, withReportChange(kafkaWorkerReport, func(r *runners.Report) { r.Member.Of = 2 }))
	r.want("tables", http.StatusOK, `}]}`)
}

func TestTheHealthOfAMember(t *testing.T) {
	const yes, no = http.StatusOK, http.StatusServiceUnavailable
	for _, c := range []struct {
		name           string
		story          func(time.Time) runners.Report
		healthy, ready int
		says           string
	}{
		{"running", kafkaWorkerReport, yes, yes, "ok: running"},
		{"paused", paused, yes, yes, "ok: running"},
		{"spare", spareWorkerReport, yes, yes, "ok: running"},
		{"joining", withReportChange(spareWorkerReport, withJobState(runners.Starting)), yes, no, "starting"},
		{"restoring", restoring, yes, no, "restoring"},
		{"joining again", withReportChange(kafkaWorkerReport, withJobState(runners.Restarting)), yes, no, "restarting"},
		{"waiting for the old version to leave", waiting, yes, yes, "Waiting for workers with another pipeline"},
		{"waiting to save", saving, yes, yes, "Waiting for the other workers to leave"},
		{"catching up", catchingUp, yes, yes, "Catching up"},
		{"watermark held back by another instance", heldBack, yes, yes, "key group 5 holds the watermark"},
		{"user code hangs", withReportChange(kafkaWorkerReport, withHungStep(false)), yes, yes, "does not return"},
		{"stuck", withReportChange(kafkaWorkerReport, withHungStep(true)), no, yes, "does not return"},
		{"stuck while rejoining", withReportChange(withReportChange(kafkaWorkerReport, withHungStep(true)), withJobState(runners.Starting)), no, no, "does not return"},
		{"restarting after waiting", withReportChange(waiting, withJobState(runners.Restarting)), yes, no, "restarting"},
		{"stopped while waiting", withReportChange(waiting, withJobState(runners.Stopped)), yes, no, "stopped"},
		{"failed after waiting", withReportChange(waiting, withJobState(runners.Failed)), no, no, "failed"},
	} {
		t.Run(c.name, func(t *testing.T) {
			r := newServerWithJob(t, Access{})
			r.play(1, c.story)
			r.want("healthz", c.healthy, "")
			r.want("readyz", c.ready, c.says)
		})
	}
}

func TestRemoteSourceDoesNotHideWorkerProgress(t *testing.T) {
	r := kafkaWorkerReport(began)
	r.Stages[1].Watermark = model.MinTimestamp
	if got, want := committedWatermark(r), r.Stages[2].Watermark; got != want {
		t.Errorf("the committed watermark is %v, want %v", got, want)
	}
	r.Sources[1].Splits = []runners.SplitReport{{ID: "prices/0"}}
	if got := committedWatermark(r); got != model.MinTimestamp {
		t.Errorf("with a split that has no watermark, the committed watermark is %v", got)
	}
}

func TestTheHistoryOfAMember(t *testing.T) {
	var h sampleHistory
	now := began
	for _, story := range []func(time.Time) runners.Report{spareWorkerReport, kafkaWorkerReport, withReportChange(kafkaWorkerReport, withJobState(runners.Restarting))} {
		now = now.Add(time.Second)
		h.add(now, story(now))
	}
	got := h.summary(now)
	if want := []roundedFloat{0, 2, 0}; !slices.Equal(got.KeyGroups, want) {
		t.Errorf("the key group history is %v, want %v", got.KeyGroups, want)
	}
	if age := got.CommitAge[1]; age != 2 {
		t.Errorf("the last commit was %v s old", age)
	}
}
