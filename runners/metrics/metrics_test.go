package metrics_test

import (
	"flag"
	"net/http"
	"net/http/httptest"
	"os"
	"regexp"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"
	"github.com/prometheus/client_golang/prometheus/testutil"

	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/runners"
	"github.com/millrace/millrace/runners/metrics"
)

var rewrite = flag.Bool("rewrite", false, "write the golden file")

var now = time.Date(2024, 2, 29, 12, 1, 0, 0, time.UTC)

// scrape returns h's response to GET /metrics.
func scrape(t *testing.T, h http.Handler) string {
	t.Helper()
	w := httptest.NewRecorder()
	h.ServeHTTP(w, httptest.NewRequest("GET", "/metrics", nil))
	if w.Code != http.StatusOK {
		t.Fatalf("the answer is %d: %s", w.Code, w.Body)
	}
	return w.Body.String()
}

// values returns the series of a scrape, by name and labels.
func values(t *testing.T, h http.Handler) map[string]float64 {
	t.Helper()
	series := map[string]float64{}
	for line := range strings.Lines(scrape(t, h)) {
		if line[0] == '#' {
			continue
		}
		i := strings.LastIndexByte(line, ' ')
		v, err := strconv.ParseFloat(strings.TrimSpace(line[i:]), 64)
		if err != nil {
			t.Fatal(err)
		}
		series[line[:i]] = v
	}
	return series
}

// names returns the names of the Millrace metrics exported for r.
func names(t *testing.T, r runners.Report) (list []string) {
	t.Helper()
	for _, m := range regexp.MustCompile(`(?m)^# TYPE millrace_(\w+)`).FindAllStringSubmatch(scrape(t, metrics.Handler(func() runners.Report { return r })), -1) {
		list = append(list, m[1])
	}
	return list
}

// missingMetricNames returns the names of the metrics that are exported for a complete report but not for r.
func missingMetricNames(t *testing.T, r runners.Report) []string {
	t.Helper()
	has := names(t, r)
	return slices.DeleteFunc(names(t, fullyPopulatedReport()), func(name string) bool { return slices.Contains(has, name) })
}

// fullyPopulatedReport returns a report in which every section is populated.
func fullyPopulatedReport() runners.Report {
	noon := model.TimestampOf(time.Date(2024, 2, 29, 12, 0, 0, 500e6, time.UTC))
	return runners.Report{
		State: runners.Running, Now: now, CatchingUp: true, SetAside: 2,
		Findings: []runners.Diagnostic{
			{Kind: runners.CallHangs, Severity: runners.SeverityError, Subject: "parse"},
			{Kind: runners.CallHangs, Severity: runners.SeverityError, Subject: "count"},
			{Kind: runners.HotKeyFound, Severity: runners.SeverityWarning, Why: "The key is secret."},
			{Kind: runners.DataWarning, Severity: runners.SeverityWarning, Subject: "file-suspended"},
		},
		DataWarnings: []runners.DataWarningReport{
			{Code: "commit-lost", Effect: "lost", Last: now.Add(-48 * time.Hour)},
			{Code: "file-suspended", Effect: "held-back", Count: 2, Last: now, Example: "The file is secret."},
		},
		Commits: []runners.CommitReport{
			{Sink: "totals", Committed: now.Add(-20 * time.Second), Complete: noon, Committing: now.Add(-11 * time.Second)},
			{Sink: "not begun", Complete: model.MinTimestamp},
		},
		Latency: &runners.Histogram{Bounds: []time.Duration{500 * time.Millisecond, 10 * time.Second}, Counts: []int64{1, 2, 4}, Seconds: 99.5},
		Tables:  []runners.TableReport{{Name: "top", Rows: 20}},
		Sources: []runners.SourceReport{
			{Name: "orders", Elements: 7, Done: 100, Total: 130, Watermark: noon, Splits: []runners.SplitReport{
				{ID: "orders/0", Idle: true, Watermark: model.MinTimestamp},
				{ID: "orders/1", Done: 100, Total: 130, Watermark: noon, Last: now.Add(-40 * time.Second), Silent: true},
			}},
			{Name: "not begun", Watermark: model.MinTimestamp},
		},
		Groupings:  []runners.GroupingReport{{Name: "count", OnTime: 5, Late: 2, Dropped: 1, Panes: 4, Waiting: 3, Watermark: noon}},
		Unmatched:  []runners.UnmatchedReport{{Name: "count", Retractions: 2}},
		Failing:    []runners.FailingReport{{Name: "select", Rows: 1}},
		Windowless: []runners.WindowlessReport{{Name: "count", Elements: 6}},
		Sinks:      []runners.SinkReport{{Name: "totals", Elements: 4}},
		Stages: []runners.StageReport{{
			Transforms: []string{"orders", "parse"}, Tasks: 4, Ended: 1, Blocked: 2, Busy: 1500 * time.Millisecond, Queued: 8,
			Busiest: 0.75, StateBytes: 2048, Calls: &runners.CallsReport{Name: "parse", Oldest: 13 * time.Second, Waiting: 5}, HotKey: &runners.HotKeyReport{Key: "secret"},
		}},
		Checkpoints: runners.CheckpointReport{Taken: 9, Failed: 3, InARow: 1, Last: 20 * time.Millisecond, LongestPause: 4 * time.Millisecond, Bytes: 4096,
			At: now.Add(-12 * time.Second), Every: 10 * time.Second,
			Paging:   runners.PagingReport{Budget: 6000, Resident: 5000, Most: 7000, Evicted: 95, Loaded: 31, Compressed: 62, Over: 13},
			Shipping: runners.ShippingReport{To: "s3://backups", Lag: 12 * time.Second, InARow: 2}},
		Restart: runners.RestartReport{Restarts: 2},
	}
}

func TestAReportAsMetrics(t *testing.T) { wantGolden(t, "testdata/metrics", fullyPopulatedReport) }

// The golden files list all metrics. Dashboards and alerts depend on these names, so do not change them.
func wantGolden(t *testing.T, golden string, report func() runners.Report) {
	t.Helper()
	got := strings.Join(regexp.MustCompile(`(?m)^(# \w+ )?millrace_.*\n`).FindAllString(scrape(t, metrics.Handler(report)), -1), "")
	got = strings.Replace(got, strconv.Quote(runtime.Version()), `"go"`, 1)
	if *rewrite {
		if err := os.WriteFile(golden, []byte(got), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	want, err := os.ReadFile(golden)
	if err != nil {
		t.Fatal(err)
	}
	if diff := cmp.Diff(string(want), got); diff != "" {
		t.Error(diff)
	}
}

func TestMetricsHaveNamesAsPrometheusWantsThem(t *testing.T) {
	problems, err := testutil.CollectAndLint(metrics.Collector(fullyPopulatedReport))
	if err != nil {
		t.Fatal(err)
	}
	for _, p := range problems {
		t.Errorf("%s: %s", p.Metric, p.Text)
	}
}

// A name may come from a file name, which can be in any encoding. The scrape must still contain all metrics, and
// distinct names must produce distinct series.
// The alert for dropped elements selects came="dropped".
func TestExpectedDropsHaveTheirOwnLabelUnlessTheyAreRetractions(t *testing.T) {
	got := values(t, metrics.Handler(func() runners.Report {
		r := fullyPopulatedReport()
		r.Groupings = []runners.GroupingReport{{Name: "top", Dropped: 100, DroppedRestored: 10, DroppedRetractions: 1, ExpectsDrops: true}}
		return r
	}))
	for came, want := range map[string]float64{"dropped": 1, "dropped as expected": 89} {
		if n := got[`millrace_grouping_elements_total{came="`+came+`",grouping="top"}`]; n != want {
			t.Errorf("%s: got %v, want %v", came, n, want)
		}
	}
}

func TestNamesThatAreNotUTF8(t *testing.T) {
	names := []string{"caf\xe9", "caf\xe8", "caf\ufffd", "caf\ufffde9", "caf\xef\xbf", "café", `caf\xe9`, "caf"}
	var r runners.Report
	for _, name := range names {
		r.Sinks = append(r.Sinks, runners.SinkReport{Name: name, Elements: 1})
	}
	w := httptest.NewRecorder()
	metrics.Handler(func() runners.Report { return r }).ServeHTTP(w, httptest.NewRequest("GET", "/metrics", nil))
	if n := strings.Count(w.Body.String(), "\nmillrace_sink_elements_total{"); w.Code != 200 || n != len(names) {
		t.Errorf("the answer is %d, with %d of %d sinks:\n%s", w.Code, n, len(names), w.Body)
	}
	if want := "sink=\"caf\ufffde9\""; !strings.Contains(w.Body.String(), want) {
		t.Errorf("there is no %s", want)
	}
}

func TestOnlyTheHandlerHasTheRuntimeAndTheProcess(t *testing.T) {
	got := values(t, metrics.Handler(fullyPopulatedReport))
	if got["go_goroutines"] == 0 || runtime.GOOS == "linux" && got["process_resident_memory_bytes"] == 0 {
		t.Errorf("the handler serves only %v", got)
	}
	registry := prometheus.NewPedanticRegistry()
	registry.MustRegister(collectors.NewGoCollector(), collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}), metrics.Collector(fullyPopulatedReport))
	if _, err := registry.Gather(); err != nil {
		t.Error(err)
	}
}

func TestPortableRunnerReportHasNoHealthMetrics(t *testing.T) {
	got := names(t, runners.Report{State: runners.Running, Sources: []runners.SourceReport{{Name: "orders"}}, Tables: []runners.TableReport{{Name: "top"}}})
	got = slices.DeleteFunc(got, func(name string) bool {
		return strings.HasPrefix(name, "checkpoint") && !strings.Contains(name, "interval")
	})
	if diff := cmp.Diff([]string{"build_info", "restarts_total", "run_state", "source_elements_total", "source_idle_splits"}, got); diff != "" {
		t.Error(diff)
	}
}

func TestNothingIsMeasuredWhileAJobWaitsForItsRestart(t *testing.T) {
	r := fullyPopulatedReport()
	r.State = runners.Restarting
	want := []string{"run_catching_up", "stage_busiest_ratio", "stage_oldest_call_seconds", "stage_state_bytes", "stage_waiting_calls"}
	if diff := cmp.Diff(want, missingMetricNames(t, r)); diff != "" {
		t.Error(diff)
	}
}

func TestJobWithoutAStateDirectoryHasNoCommits(t *testing.T) {
	r := fullyPopulatedReport()
	r.Commits, r.Latency, r.Checkpoints.At, r.Checkpoints.Every = nil, nil, time.Time{}, 0
	want := []string{
		"checkpoint_interval_seconds", "checkpoint_timestamp_seconds", "commit_latency_seconds",
		"sink_committing_seconds", "sink_complete_timestamp_seconds", "sink_last_commit_timestamp_seconds", "stage_state_bytes",
	}
	if diff := cmp.Diff(want, missingMetricNames(t, r)); diff != "" {
		t.Error(diff)
	}
}

func TestJobWithoutSpillingHasNoSpillMetrics(t *testing.T) {
	r := fullyPopulatedReport()
	r.Checkpoints.Paging = runners.PagingReport{}
	want := []string{
		"paging_budget_bytes", "paging_compressed_keys_total", "paging_evicted_keys_total", "paging_loaded_keys_total",
		"paging_most_resident_bytes", "paging_resident_bytes", "paging_waits_total",
	}
	if diff := cmp.Diff(want, missingMetricNames(t, r)); diff != "" {
		t.Error(diff)
	}
}
