package distributed

import (
	"bytes"
	"fmt"
	"log"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/millrace/millrace/internal/upgrade"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/metric"
	"github.com/millrace/millrace/runners"
	"github.com/millrace/millrace/transforms"
)

func TestTheReportOfARunningJobComesFromFlink(t *testing.T) {
	var p model.Pipeline
	metric.NewGauge(&p, "queue length")
	sums := transforms.CombinePerKey(byMinute(numbers(&p, rowFeed(0, 4, 0, true)), model.WindowingStrategy{Lateness: time.Hour, Panes: model.Retracting}), transforms.Sum, model.Name("Sums"))
	writeRows(sums, &ledger{}, "Output")
	var logged bytes.Buffer
	r, planned, err := Runner{Logger: slog.New(slog.NewTextHandler(&logged, nil))}.buildPlan(&p)
	if err != nil {
		t.Fatal(err)
	}
	pipeline := planned.Plan.Pipeline

	var values []string
	report := func(name string, bySubtask ...int64) {
		for i, v := range bySubtask {
			values = append(values, fmt.Sprintf(`{"id":"%d.[2]{a__b}.millrace_%s","value":"%d"}`, i, strings.ReplaceAll(name, ".", "_"), v))
		}
	}
	grouping := nodeNamed(pipeline, "Sums")
	report(nodeMetric(pipeline.Nodes()[0], "read"), 3, 4)
	report(nodeMetric(grouping, "dropped"), 2)
	report(groupMetric(grouping, watermarkMetric, 0), 90)
	report(groupMetric(grouping, watermarkMetric, 1), 60)
	report(userMetric(0, "value"), -5, 8)
	report(userMetric(0, "time"), 2, 1)
	report(nodeMetric(nodeNamed(pipeline, "Output"), quarantinedMetric), 1)
	report(findingMetric(pipeline, upgrade.Finding{Consumer: "Output", Reason: upgrade.OriginStoresSomeRows, Origin: "Sums"}), 1, 1)
	answers := map[string]string{
		"/jobs/overview":             jobOverviewJSON("a sums-1 RUNNING"),
		"/jobs/a":                    `{"vertices":[{"id":"v"}]}`,
		"/jobs/a/vertices/v/metrics": "[" + strings.Join(values, ",") + "]",
	}
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { fmt.Fprint(w, answers[r.URL.Path]) }))
	defer server.Close()

	j := &job{runner: r, plan: planned, isFlink: true, startedAt: time.Now(), progress: newJobProgress(r, planned)}
	if rep := j.Report(); len(rep.Sources)+len(rep.Groupings)+len(rep.Sinks)+len(rep.Metrics) > 0 {
		t.Errorf("without -flink, the report has unknown counts: %+v", rep)
	}

	j.flinkREST = &flinkClient{address: server.URL, jobName: "sums-1"}
	for range 2 {
		fetched, err := j.flinkREST.metrics(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		j.progress.update(j.startedAt, fetched)
		j.progress.analyze(j.startedAt, j.Report())
	}
	rep := j.Report()
	got := []int64{rep.Sources[0].Elements, rep.Dropped(), int64(rep.Groupings[0].Watermark), rep.Metrics[0].Value, rep.SetAside, int64(len(rep.Unverified))}
	if want := []int64{7, 2, 60, -5, 1, 1}; !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
	if len(rep.Findings) != 2 || rep.Findings[0].Kind != runners.ElementsDropped || rep.Findings[1].Kind != runners.ElementQuarantined {
		t.Errorf("got the diagnostics %+v", rep.Findings)
	}
	for _, warning := range []string{"dropped as too late", "are quarantined", "Sums does not store all rows"} {
		if strings.Count(logged.String(), warning) != 1 {
			t.Errorf("the log must have %q once:\n%s", warning, &logged)
		}
	}
}

func TestTheProgramsLogIsForwarded(t *testing.T) {
	defer log.SetFlags(log.Flags())
	defer log.SetOutput(log.Writer())
	defer slog.SetDefault(slog.Default())
	var local, forwarded bytes.Buffer
	log.SetOutput(&local)
	forwardProgramLog(slog.NewTextHandler(&forwarded, nil))
	log.Print("first")
	slog.Warn("second")
	for _, text := range []string{local.String(), forwarded.String()} {
		if strings.Count(text, "first") != 1 || strings.Count(text, "second") != 1 {
			t.Errorf("got the log %q", text)
		}
	}
}
