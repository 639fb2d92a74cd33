package status

import (
	"fmt"
	"math"
	"time"

	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/runners"
)

// Each scenario in this file is a function that returns a job's report at a given time.

func busyJobReport(now time.Time) runners.Report {
	age := now.Sub(began)
	seconds, mark := age.Seconds(), ago(now, 2200*time.Millisecond)
	read := int64(seconds*1000 + 40_000*math.Sin(seconds/200))
	committed := began.Add(age.Truncate(10 * time.Second))
	stage := func(perSecond, busiest float64, state int64, transforms ...string) runners.StageReport {
		return runners.StageReport{Transforms: transforms, Tasks: 2, Watermark: mark, PerSecond: perSecond, Busiest: busiest, StateBytes: state}
	}
	source := func(name, topic string, splits int) runners.SourceReport {
		s := runners.SourceReport{Name: name, Elements: read * 5 * int64(splits), Done: read, Total: read + 205, Watermark: mark}
		for i := range splits {
			s.Splits = append(s.Splits, runners.SplitReport{ID: fmt.Sprint(topic, "-", i), Done: read, Total: read + 41, Watermark: mark, PerSecond: 5000, Last: now})
		}
		return s
	}
	r := runners.Report{
		State: runners.Running, Elapsed: age, Now: now, Endless: true,
		Stages: []runners.StageReport{
			stage(30_000, .02, 0, "Orders", "ByProduct"), stage(20_000, .01, 0, "Payments", "ByOrder"),
			stage(50_000, .73, 1_310_000_000, "Paid", "Window", "ByShop", "RiskScore", "Alerts"),
			stage(63, .01, 88_000, "Revenue/CombinePerKey", "Format", "RevenueFiles"),
		},
		Edges:   []runners.EdgeReport{{From: 0, To: 2, PerSecond: 30_000}, {From: 1, To: 2, PerSecond: 20_000}, {From: 2, To: 3, PerSecond: 63}},
		Sources: []runners.SourceReport{source("Orders", "orders", 6), source("Payments", "payments", 4)},
		Groupings: []runners.GroupingReport{
			{Name: "Paid", OnTime: read * 50, Watermark: mark}, {Name: "Revenue/CombinePerKey", OnTime: read * 20, Late: 412, Watermark: mark},
		},
		Sinks:       []runners.SinkReport{{Name: "Alerts", Elements: read}, {Name: "RevenueFiles", Elements: read / 100}},
		Checkpoints: runners.CheckpointReport{Every: 10 * time.Second},
		Tables:      []runners.TableReport{{Name: "revenue", Key: "string", Value: "int64", Rows: 40, Watermark: mark}},
		Holds: []runners.Hold{
			{Name: "Paid", Since: now, Links: []runners.Link{
				{Kind: "window", Name: "Paid", Stage: 2, Watermark: mark, Text: "Orders wait here for their payments."},
				{Kind: "split", Name: "orders-3", Stage: 0, Watermark: mark, Text: "It reads, and is up to date."},
			}},
			{Name: "Revenue/CombinePerKey", Since: now, Links: []runners.Link{
				{Kind: "window", Name: "Revenue", Stage: 3, Watermark: mark, Text: "40 keys wait for the end of their minute."},
				{Kind: "transform", Name: "Paid", Stage: 2, Watermark: mark, Text: "It goes as far as the slower of its inputs."},
				{Kind: "split", Name: "payments-2", Stage: 1, Watermark: mark, Text: "It reads. `OutOfOrderness` lets elements come 2 s out of order."},
			}},
		},
	}
	r.Stages[2].Limits, r.Stages[2].Queued = true, 62
	for _, sink := range r.Sinks {
		commit := runners.CommitReport{Sink: sink.Name, Complete: model.MinTimestamp}
		if committed.After(began) {
			commit.Committed, commit.Complete = committed, ago(committed, 3*time.Second)
		}
		r.Commits = append(r.Commits, commit)
		r.Guarantees = append(r.Guarantees, runners.Guarantee{Sink: sink.Name, Level: runners.ExactlyOnce, Why: "checkpoints have what the sink has prepared"})
	}
	if taken := int64(age / (10 * time.Second)); taken > 0 {
		r.Checkpoints = runners.CheckpointReport{
			Taken: taken, Newest: uint64(taken), At: committed, Every: 10 * time.Second, Last: 412 * time.Millisecond, LongestPause: 35 * time.Millisecond, Bytes: 1_310_088_000,
		}
	}
	return r
}

// stalledJobReport is a scenario in which a partition stops receiving data after 37 minutes.
func stalledJobReport(now time.Time) runners.Report {
	r, since := busyJobReport(now), began.Add(37*time.Minute)
	if now.Before(since) {
		return r
	}
	mark := model.TimestampOf(since)
	for i := 1; i < 4; i++ {
		r.Stages[i].Watermark = mark
	}
	r.Sources[1].Watermark = mark
	r.Sources[1].Splits[2] = runners.SplitReport{ID: "payments-2", Done: 7, Total: 7, Watermark: mark, Last: since, Silent: true}
	r.Commits[0].Complete, r.Commits[1].Complete = mark, mark
	r.Holds[0].Links[1] = runners.Link{Kind: "split", Name: "payments-2", Stage: 1}
	for i := range r.Holds {
		hold := &r.Holds[i]
		hold.Since, hold.Stands = since, true
		hold.Links[len(hold.Links)-1].Text = "It has sent nothing since 02:49:44, and is not idle."
		for k := range hold.Links {
			hold.Links[k].Watermark = mark
		}
	}
	r.Stages[2].HotKey = &runners.HotKeyReport{Key: `"berlin"`, Share: .62}
	r.Findings = []runners.Diagnostic{{
		Kind: runners.WatermarkStalled, Severity: runners.SeverityError, Subject: "Payments", Stage: 1, Since: since,
		What: "Revenue stands still: payments-2 is silent",
		Why:  "payments-2 has sent nothing, while the other three go on. As long as it might still send earlier payments, no later minute can be complete.",
		ToDo: []string{"Ask whoever writes to payments-2: is a producer down?", "If that silence is normal, give Payments `IdleAfter(time.Minute)`."},
	}, {
		Kind: runners.HotKeyFound, Severity: runners.SeverityWarning, Subject: "Paid", Stage: 2, Since: since,
		What: "One key has most of the elements of Paid", Why: "One task does all the work of a key.", ToDo: []string{"Use `SpreadHotKeys`."},
	}}
	return r
}

// failingJobReport is a scenario in which an element fails repeatedly after 50 minutes.
func failingJobReport(now time.Time) runners.Report {
	since := began.Add(50 * time.Minute)
	if now.Before(since) {
		return busyJobReport(now)
	}
	r, times := busyJobReport(since), int(now.Sub(since)/time.Minute)+1
	last := since.Add(time.Duration(times-1) * time.Minute)
	r.State, r.Now, r.Holds = runners.Restarting, now, nil
	for i := range r.Stages {
		r.Stages[i].PerSecond, r.Stages[i].Busiest = 0, 0
	}
	r.Restart = runners.RestartReport{Restarts: times, LastFailure: "RiskScore: division by zero", Next: last.Add(time.Minute)}
	r.Failures = []runners.Failure{{
		At: last, Times: times, Transform: "RiskScore", Line: "main.go:131", Error: "panic: runtime error: integer divide by zero",
		Element: `{ID:88213 Shop:"oslo" Items:0}`, Time: model.TimestampOf(since),
	}}
	r.Findings = []runners.Diagnostic{{
		Kind: runners.RunFails, Severity: runners.SeverityError, Subject: "RiskScore", Stage: 2, Since: since,
		What: "The run fails again and again in RiskScore", Why: "The same element fails at main.go:131 after each restart.",
		ToDo: []string{"Mend the code, or start with `-quarantine-after 3`."},
	}}
	return r
}

// idleJobReport is a scenario in which no input arrives after two minutes.
func idleJobReport(now time.Time) runners.Report {
	since := began.Add(2 * time.Minute)
	if now.Before(since) {
		return busyJobReport(now)
	}
	r, live := busyJobReport(since), busyJobReport(now)
	r.Now, r.Elapsed, r.Checkpoints = now, live.Elapsed, live.Checkpoints
	for i := range r.Commits {
		r.Commits[i].Committed = live.Commits[i].Committed
	}
	for i := range r.Stages {
		r.Stages[i].PerSecond, r.Stages[i].Busiest, r.Stages[i].Queued = 0, 0, 0
	}
	for i := range r.Edges {
		r.Edges[i].PerSecond = 0
	}
	for _, source := range r.Sources {
		for i := range source.Splits {
			source.Splits[i].Idle, source.Splits[i].PerSecond = true, 0
		}
	}
	return r
}

// batchJobReport is a scenario that reads files with event times in 2013. It takes 100 seconds and has no state directory.
func batchJobReport(now time.Time) runners.Report {
	r := busyJobReport(now)
	r.Endless, r.Commits, r.Checkpoints, r.Holds = false, nil, runners.CheckpointReport{}, nil
	mark := model.TimestampOf(time.Date(2013, 5, 1, 7, 0, 0, 0, time.UTC))
	for i := range r.Stages {
		r.Stages[i].Watermark = mark
	}
	r.Stages[0].Watermark = model.MaxTimestamp
	r.Sources[0].Watermark, r.Sources[0].Splits = model.MaxTimestamp, nil
	r.Sources[1].Watermark, r.Sources[1].Done, r.Sources[1].Total = mark, int64(r.Elapsed/time.Second), 100
	return r
}

// portableRunnerReport is a scenario that sets only the fields that the distributed runner reports.
func portableRunnerReport(now time.Time) runners.Report {
	r := busyJobReport(now)
	return runners.Report{
		State: r.State, Elapsed: r.Elapsed, Sinks: r.Sinks, Guarantees: r.Guarantees,
		Unmet:     runners.UnmetNeeds{{Transform: "Publish(top)", Line: "main.go:57", Text: "Flink does not answer queries", Remedy: "write it to a sink"}},
		Sources:   []runners.SourceReport{{Name: "Orders", Elements: r.Sources[0].Elements}},
		Groupings: []runners.GroupingReport{{Name: "Revenue", OnTime: r.Sources[0].Elements}},
	}
}

// manyStagesReport is a scenario with 22 stages and edges that skip stages.
func manyStagesReport(now time.Time) runners.Report {
	r := busyJobReport(now)
	for i := len(r.Stages); i < 22; i++ {
		r.Stages = append(r.Stages, runners.StageReport{Transforms: []string{fmt.Sprint("Join", i)}, Tasks: 2, Watermark: r.Stages[0].Watermark})
		r.Edges = append(r.Edges, runners.EdgeReport{From: i - 1, To: i, PerSecond: 900}, runners.EdgeReport{From: i / 3, To: i, PerSecond: 0.3})
	}
	return r
}

// manySplits is a scenario with 5,000 splits, of which one receives no data and one is lagging.
func manySplits(now time.Time) runners.Report {
	r := busyJobReport(now)
	r.Sources[0].Splits = nil
	for i := range 5000 {
		r.Sources[0].Splits = append(r.Sources[0].Splits, runners.SplitReport{
			ID: fmt.Sprint("orders-", i), Watermark: ago(now, time.Second), PerSecond: 2, Last: now, Idle: i < 100, Silent: i == 4321,
		})
	}
	r.Sources[0].Splits[3000].Watermark = ago(now, time.Minute)
	return r
}
