package distributed

import (
	"errors"
	"fmt"
	"log/slog"
	"net"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/millrace/millrace/internal/util/outage"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/runners"
	"github.com/millrace/millrace/transforms"
)

var errConnectionRefused = &net.OpError{Op: "dial", Net: "tcp", Err: syscall.ECONNREFUSED}

// jobAndWorker returns an unbounded job on Flink with the sink Output, and a worker in another process.
func jobAndWorker(t *testing.T) (*job, *worker) {
	var p model.Pipeline
	writeRows(numbers(&p, rowFeed(0, 4, 0, true)), &ledger{}, "Output")
	j, err := Runner{Logger: slog.New(slog.DiscardHandler)}.newJob(t.Context(), &p)
	if err != nil {
		t.Fatal(err)
	}
	j.isFlink = true
	return j, j.runner.newWorker(t.Context(), j.plan)
}

func reportedOutages(j *job) (list []string) {
	for _, f := range j.Report().Findings {
		if f.Kind == runners.ServerUnavailable {
			list = append(list, f.Subject+": "+f.Why)
		}
	}
	return list
}

func TestAnOutageThatFailsABundleIsReported(t *testing.T) {
	const source = `the "first" source`
	for what, c := range map[string]struct {
		failure func(sink *model.Node) error
		want    string
	}{
		"a source": {func(*model.Node) error { return &model.SourceError{Transform: source, Err: errConnectionRefused} }, source},
		"a commit": {func(n *model.Node) error { return commitError(n, errConnectionRefused) }, "Output"},

		"a rejected commit":    {func(n *model.Node) error { return commitError(n, errors.New("no such table")) }, ""},
		"a permanent error":    {func(n *model.Node) error { return commitError(n, transforms.Permanent(errConnectionRefused)) }, ""},
		"a call of a function": {func(*model.Node) error { return &model.UserError{Transform: "Map", Err: errConnectionRefused} }, ""},
	} {
		j, w := jobAndWorker(t)
		err := w.nameOutage(c.failure(nodeNamed(j.plan.Plan.Pipeline, "Output")))
		trace := fmt.Sprintf("java.lang.RuntimeException: Error received from SDK harness for instruction 7: %v\n\tat a.B", err)
		j.health.update(time.Now(), flinkStatus{exceptions: []flinkException{{Stacktrace: trace, Timestamp: time.Now().UnixMilli()}}})

		got := strings.Join(reportedOutages(j), "\n")
		isNamed := strings.HasPrefix(got, c.want+": ") && strings.Contains(got, errConnectionRefused.Error())
		if c.want == "" && got != "" || c.want != "" && !isNamed {
			t.Errorf("%s: got the outages %q, want that of %q", what, got, c.want)
		}
	}
}

func TestARetriedOutageIsReportedThroughGauges(t *testing.T) {
	j, w := jobAndWorker(t)
	sink := nodeNamed(j.plan.Plan.Pipeline, "Output")
	gauges := metricValues{}
	report := func(task string, at time.Time) {
		for name, value := range encodeTextGauge(outagesMetric, encodeOutages(w.outages.List()), at) {
			delete(gauges[name], task)
			gauges.add(name, task, value)
		}
		j.progress.update(at, gauges)
	}
	expect := func(when string, count int) {
		t.Helper()
		got := reportedOutages(j)
		if len(got) != count || count > 0 && !strings.Contains(got[0], "Zürich is down") {
			t.Errorf("%s: got the outages %q, want %d", when, got, count)
		}
	}

	w.recordCommit(t.Context(), sink, outage.MarkIf(true, errors.New("Zürich is down"+strings.Repeat("!", 1000))))
	report("ended", time.Now().Add(-time.Hour))
	expect("after an old report", 0)

	report("a", time.Now())
	gauges.add(outagesMetric+".3", "a", 1)
	expect("with parts of two texts", 0)

	report("a", time.Now())
	report("b", time.Now())
	expect("during the outage", 1)

	w.recordCommit(t.Context(), sink, nil)
	report("a", time.Now())
	report("b", time.Now())
	expect("after a commit", 0)
}
