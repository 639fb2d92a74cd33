package status

import (
	"encoding/json"
	"io/fs"
	"math"
	"net/http"
	"net/http/httptest"
	"os"
	"reflect"
	"runtime"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/runners"
)

func TestHealthAndReadiness(t *testing.T) {
	r := newServerWithoutJob(t, Access{})
	r.want("healthz", 200, "ok: starting")
	r.want("readyz", 503, "starting")
	r.want("tables/revenue", 503, "starting")
	r.serve(r.job)
	finding := runners.Diagnostic{What: "Alerts does not commit", Why: "private", ToDo: []string{"private"}}
	stuck := finding
	stuck.Stuck = true
	for _, c := range []struct {
		report         runners.Report
		healthy, ready int
	}{
		{runners.Report{State: runners.Running}, 200, 200},
		{runners.Report{State: runners.Running, CatchingUp: true}, 200, 503},
		{runners.Report{State: runners.Running, Findings: []runners.Diagnostic{finding}}, 200, 200},
		{runners.Report{State: runners.Running, Findings: []runners.Diagnostic{finding, stuck}}, 503, 200},
		{runners.Report{State: runners.Restarting, Findings: []runners.Diagnostic{finding}}, 200, 503},
		{runners.Report{State: runners.Restarting, InboxOpen: true, Restart: runners.RestartReport{Restarts: 1}}, 200, 200},
		{runners.Report{State: runners.Running, InboxOpen: true, CatchingUp: true, Restart: runners.RestartReport{Restarts: 1}}, 200, 200},
		{runners.Report{State: runners.Running, InboxOpen: true, CatchingUp: true}, 200, 503},
		{runners.Report{State: runners.Finished}, 200, 503},
		{runners.Report{State: runners.Failed}, 503, 503},
	} {
		c.report.Restart.LastFailure = "private"
		r.tick(c.report)
		what := ""
		if len(c.report.Findings) > 0 {
			what = finding.What
		}
		if said := r.want("healthz", c.healthy, what) + r.want("readyz", c.ready, what); strings.Contains(said, "private") {
			t.Errorf("a public route exposes %s", said)
		}
	}
	r.tick(runners.Report{State: runners.Running})
	r.elapsed.Add(int64(2 * time.Minute))
	r.want("healthz", 503, "no report for 2m0s")
}

func TestRoutes(t *testing.T) {
	r := newServerWithJob(t, Access{})
	r.play(20, busyJobReport)
	var got runners.Report
	if err := json.Unmarshal([]byte(r.want("report", 200, "")), &got); err != nil || !reflect.DeepEqual(got, busyJobReport(r.now())) {
		t.Errorf("the report was decoded as %+v, %v", got, err)
	}
	r.want("metrics", 200, `"Orders"`)
	for _, route := range []string{"nothing", "page/nothing.js", "page/../server.go", "page/status.html", "page/", "tables/"} {
		r.want(route, 404, `{"error":"no such route`)
	}
	header := r.open("").Header
	if !strings.Contains(header.Get("Content-Security-Policy"), "script-src 'self';") ||
		header.Get("X-Content-Type-Options") != "nosniff" || header.Get("Cache-Control") != "no-store" {
		t.Errorf("the page has the headers %v", header)
	}
	response, err := r.client.Post(r.URL()+"report", "text/plain", nil)
	if err != nil || response.StatusCode != http.StatusMethodNotAllowed {
		t.Fatalf("POST: %v, %v", response, err)
	}
	response.Body.Close()
}

func TestPageIsSmallAndSelfContained(t *testing.T) {
	names, _ := fs.Glob(statusPageFiles, "page/*")
	weight := 0
	for _, name := range names {
		content, _ := statusPageFiles.ReadFile(name)
		weight += len(content)
		if strings.Contains(string(content), "://") {
			t.Errorf("%s has an absolute URL", name)
		}
	}
	if weight == 0 || weight > 200_000 {
		t.Errorf("the files of the page have %d bytes", weight)
	}
}

func TestViewersShareOneReportASecond(t *testing.T) {
	r := newServerWithJob(t, Access{})
	var viewers []viewer
	for range 200 {
		v := r.viewer()
		v.next()
		viewers = append(viewers, v)
	}
	before := r.job.reports.Load()
	r.play(1, busyJobReport)
	for _, v := range viewers {
		if event, _ := v.next(); event.Report.Elapsed != time.Second || event.Program.Name == "" {
			t.Fatalf("a viewer got %+v", event)
		}
	}
	if n := r.job.reports.Load() - before; n != 1 {
		t.Errorf("the job's report was requested %d times", n)
	}
}

// blockedResponseWriter simulates the connection of a client that never reads.
type blockedResponseWriter struct {
	*httptest.ResponseRecorder
	deadline time.Time
}

func (p *blockedResponseWriter) SetWriteDeadline(t time.Time) error { p.deadline = t; return nil }

func (p *blockedResponseWriter) Write([]byte) (int, error) {
	if p.deadline.IsZero() {
		select {}
	}
	<-time.After(time.Until(p.deadline))
	return 0, os.ErrDeadlineExceeded
}

// This test uses synctest's fake clock. synctest also fails the test if a goroutine leaks.
func TestASlowViewerDelaysNobodyAndIsDropped(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h, _ := NewHandler(&scriptedJob{}, Access{})
		request := httptest.NewRequest(http.MethodGet, "http://localhost/events", nil)
		request.RemoteAddr = "127.0.0.1:1234"
		synctest.Wait()
		quick, start := httptest.NewRecorder(), time.Now()
		go h.ServeHTTP(quick, request)
		h.ServeHTTP(&blockedResponseWriter{ResponseRecorder: httptest.NewRecorder()}, request)
		synctest.Wait()
		if events := strings.Count(quick.Body.String(), "data: "); events != 11 || time.Since(start) != 10*time.Second {
			t.Errorf("the slow viewer was dropped after %v, and the other had %d events", time.Since(start), events)
		}
		h.Close()
	})
}

func TestCloseSendsTheEndAndLeavesNoGoroutine(t *testing.T) {
	r := newServerWithJob(t, Access{})
	v := r.viewer()
	v.next()
	r.job.set(runners.Report{State: runners.Finished})
	close(r.job.done)
	if err := r.Close(); err != nil {
		t.Fatal(err)
	}
	var last runners.State
	for event, size := v.next(); size > 0; event, size = v.next() {
		last = event.Report.State
	}
	if last != runners.Finished {
		t.Errorf("the last event contains %q", last)
	}
	if _, err := r.client.Get(r.URL()); err == nil {
		t.Error("the server still answers")
	}
	stacks := make([]byte, 1<<20)
	for deadline := time.Now().Add(time.Minute); ; runtime.Gosched() { // a goroutine exits shortly after it signals completion
		all := string(stacks[:runtime.Stack(stacks, true)])
		if !strings.Contains(all, "status.(*") && !strings.Contains(all, "http.(*Server)") {
			break
		} else if time.Now().After(deadline) {
			t.Fatal(all)
		}
	}
}

func TestThousandsOfSplitsAreCountedAndTheWorstShown(t *testing.T) {
	r := newServerWithJob(t, Access{})
	r.play(1, manySplits)
	event, size := r.viewer().next()
	if size > 20_000 {
		t.Errorf("the event has %d bytes", size)
	}
	if got, want := event.Splits[0], (splitCounts{All: 5000, Silent: 1, Idle: 100, PerSecond: 10_000}); got != want {
		t.Errorf("got %+v, want %+v", got, want)
	}
	shown := event.Report.Sources[0].Splits
	if n := len(shown); shown[n-2].ID != "orders-3000" || shown[n-1].ID != "orders-4321" || shown[0].Idle {
		t.Errorf("the splits that are shown are %+v", shown)
	}
	if n := len(r.job.Report().Sources[0].Splits); n != 5000 {
		t.Errorf("the job's own report has %d splits now", n)
	}
}

func TestUnencodableReportIsAnError(t *testing.T) {
	r := newServerWithJob(t, Access{})
	r.tick(runners.Report{State: runners.Running, Stages: []runners.StageReport{{PerSecond: math.NaN()}}})
	r.want("report", 500, "NaN")
	if event, _ := r.viewer().next(); len(event.Report.Findings) != 1 || !strings.Contains(event.Report.Findings[0].Why, "NaN") {
		t.Errorf("got %+v", event)
	}
}

func TestResultsAreAsCompleteAsTheSlowestSink(t *testing.T) {
	r := runners.Report{
		Stages: []runners.StageReport{{Watermark: 10}, {Watermark: 30}, {Watermark: 20}},
		Edges:  []runners.EdgeReport{{From: 0, To: 1}, {From: 0, To: 2}},
	}
	got := []model.Timestamp{committedWatermark(runners.Report{}), committedWatermark(r)}
	r.Commits = []runners.CommitReport{{Committed: began, Complete: 7}, {Committed: began, Complete: 5}}
	got = append(got, committedWatermark(r))
	r.Commits[0] = runners.CommitReport{}
	got = append(got, committedWatermark(r))
	if want := []model.Timestamp{model.MinTimestamp, 20, 5, model.MinTimestamp}; !slices.Equal(got, want) {
		t.Errorf("got %d, want %d", got, want)
	}
}

func total(numbers []roundedFloat) (sum roundedFloat) {
	for _, n := range numbers {
		sum += n
	}
	return sum
}

func TestHistoryCountsAcrossRestarts(t *testing.T) {
	var h sampleHistory
	for i, c := range []struct {
		state           runners.State
		restarts, count int
		elapsed         time.Duration
	}{
		{runners.Running, 0, 100, 1}, {runners.Running, 0, 150, 2},
		{runners.Restarting, 1, 160, 3}, {runners.Restarting, 1, 160, 3}, // the counts of the failed attempt
		{runners.Running, 1, 200, 1}, // the count restarted from zero, but already exceeds the previous one
		{runners.Running, 2, 30, 1},  // a restart between two reports
		{runners.Stopped, 2, 40, 2}, {runners.Stopped, 2, 40, 2},
	} {
		h.add(began.Add(time.Duration(i)*time.Second), runners.Report{
			State: c.state, Elapsed: c.elapsed * time.Second, Restart: runners.RestartReport{Restarts: c.restarts},
			Sources: []runners.SourceReport{{Elements: int64(c.count)}}, Groupings: []runners.GroupingReport{{Dropped: int64(c.count / 10)}},
		})
	}
	s := h.summary(began)
	if want := []roundedFloat{100, 50, 10, 0, 200, 30, 10}; !slices.Equal(s.Read, want) || total(s.Dropped) != 40 || total(s.Restarts) != 2 {
		t.Errorf("got %+v, want %v read, 40 dropped and 2 restarts", s, want)
	}
}

func TestHistoryIsDownsampledAndKeepsAnHour(t *testing.T) {
	var h sampleHistory
	wantPoints := map[int]int{20: 20, 300: 61, 7200: 61}
	for second := 1; second <= 7200; second++ {
		now := began.Add(time.Duration(second) * time.Second)
		h.add(now, runners.Report{Elapsed: now.Sub(began), Groupings: []runners.GroupingReport{{Dropped: int64(second)}}})
		if want, ok := wantPoints[second]; ok {
			if s := h.summary(now); len(s.Age) < want-1 || len(s.Age) > want || total(s.Dropped) != roundedFloat(min(second, 3600)) {
				t.Errorf("after %d s: %d points with %v dropped", second, len(s.Age), total(s.Dropped))
			}
		}
	}
}
