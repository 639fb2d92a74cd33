package metrics_test

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/prometheus/client_golang/prometheus/testutil"

	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/runners"
	"github.com/millrace/millrace/runners/metrics"
)

// kafkaWorkerReport returns the report of a Kafka runner worker with one lagging key group and one that is being restored.
func kafkaWorkerReport() runners.Report {
	mark := model.TimestampOf(now.Add(-time.Minute))
	return runners.Report{
		State: runners.Running, Now: now, Endless: true,
		Member: &runners.MemberReport{
			App: "orders", Name: "orders-1a2b", Of: 32, Paused: true, Steps: 70, LastStep: 25 * time.Millisecond, LastStepAt: now.Add(-time.Second),
			KeyGroups: []runners.KeyGroupReport{
				{Group: 0, Restored: 1000, LogBytes: 4096, Local: 3000, Lag: 2500 * time.Millisecond, Backlog: 530},
				{Group: 17, Restoring: true, Restored: 512},
			},
			Standbys: []runners.StandbyReport{{Group: 3, Current: true}, {Group: 4, Behind: 250}, {Group: 5}},
		},
		Sources: []runners.SourceReport{{Name: "orders", Elements: 7, Done: 100, Total: 130, Watermark: mark, Splits: []runners.SplitReport{
			{ID: "orders/0", Done: 100, Total: 130, Watermark: mark, Last: now.Add(-time.Minute), Silent: true},
		}}},
		Groupings: []runners.GroupingReport{{Name: "count", OnTime: 5, Panes: 4, Watermark: mark}},
		Sinks:     []runners.SinkReport{{Name: "totals", Elements: 4}},
		Tables:    []runners.TableReport{{Name: "top", Rows: 20}},
		Stages: []runners.StageReport{
			{Transforms: []string{"orders"}, Tasks: 1, Blocked: 1, Busy: time.Second, Busiest: 0.125, Watermark: mark},
			{Transforms: []string{"count"}, Tasks: 1, Busy: 9 * time.Second, Busiest: 0.75, Wait: 640 * time.Millisecond, Watermark: mark},
		},
		Findings: []runners.Diagnostic{{Kind: runners.StepHangs, Severity: runners.SeverityError}},
		SetAside: 2,
	}
}

func TestAMemberAsMetrics(t *testing.T) {
	wantGolden(t, "testdata/member", kafkaWorkerReport)
	problems, err := testutil.CollectAndLint(metrics.Collector(kafkaWorkerReport))
	if err != nil || len(problems) > 0 {
		t.Error(problems, err)
	}
}

func TestWorkerOmitsMetricsItDoesNotMeasure(t *testing.T) {
	const measuredAtWork = "busy busiest blocked calls oldest_call silent wait_seconds"
	spare, restoring := kafkaWorkerReport(), kafkaWorkerReport()
	spare.Member.KeyGroups, restoring.Member.KeyGroups = nil, restoring.Member.KeyGroups[1:]
	for unknown, r := range map[string]runners.Report{
		`checkpoint shipping commit hot-key queued stage_state wait_seconds{stage="orders" behind_records{key_group="5"`: kafkaWorkerReport(),
		measuredAtWork:                  restoring,
		measuredAtWork + " catching_up": spare,
	} {
		for series := range values(t, metrics.Handler(func() runners.Report { return r })) {
			for part := range strings.FieldsSeq(unknown) {
				if strings.HasPrefix(series, "millrace_") && strings.Contains(series, part) {
					t.Errorf("with %d key groups, the worker exports %s", len(r.Member.KeyGroups), series)
				}
			}
		}
	}
}

func TestAMemberWithoutKeyGroups(t *testing.T) {
	for name, c := range map[string]struct {
		change func(*runners.Report)
		want   []string
	}{
		"a spare": {
			func(r *runners.Report) { r.Member.KeyGroups = nil },
			[]string{"member_key_groups 0", "member_sources_paused 0", "member_standbys 3", "member_waiting 0"},
		},
		"waiting for another version": {
			func(r *runners.Report) {
				r.State, r.Member.KeyGroups, r.Member.Waits = runners.Starting, nil, "others have the key groups"
			},
			[]string{"member_key_groups 0", "member_standbys 0", "member_waiting 1"},
		},
		"restarting after dropping its key groups": {
			func(r *runners.Report) { r.State = runners.Restarting },
			[]string{"member_key_groups 0", "member_standbys 0", "member_waiting 0"},
		},
	} {
		r := kafkaWorkerReport()
		c.change(&r)
		var got []string
		for line := range strings.Lines(scrape(t, metrics.Handler(func() runners.Report { return r }))) {
			line, ours := strings.CutPrefix(strings.TrimSpace(line), "millrace_")
			if ours && (strings.HasPrefix(line, "member_") || strings.HasPrefix(line, "key_group_")) && !strings.Contains(line, "step") {
				got = append(got, line)
			}
		}
		if diff := cmp.Diff(c.want, got); diff != "" {
			t.Errorf("%s: %s", name, diff)
		}
	}
}

func TestAMemberHasNoLastStepBeforeItsFirst(t *testing.T) {
	r := kafkaWorkerReport()
	r.Member.Steps, r.Member.LastStep, r.Member.LastStepAt = 0, 0, time.Time{}
	got := slices.DeleteFunc(names(t, r), func(name string) bool { return !strings.Contains(name, "step") })
	if diff := cmp.Diff([]string{"member_steps_total"}, got); diff != "" {
		t.Error(diff)
	}
}
