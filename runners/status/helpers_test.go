package status

import (
	"bufio"
	"context"
	"encoding/json"
	"io"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/runners"
)

var began = time.Date(2026, 3, 14, 2, 12, 44, 0, time.UTC)

// A scriptedJob returns the reports and query results that the test sets.
type scriptedJob struct {
	runners.Job // the server must call no other method
	done        chan struct{}
	reports     atomic.Int64

	mu     sync.Mutex
	report runners.Report
	answer func(context.Context, runners.Query) (runners.Answer, error)
}

func (j *scriptedJob) Done() <-chan struct{} { return j.done }

func (j *scriptedJob) Report() runners.Report {
	j.reports.Add(1)
	j.mu.Lock()
	defer j.mu.Unlock()
	return j.report
}

func (j *scriptedJob) Query(ctx context.Context, q runners.Query) (runners.Answer, error) {
	j.mu.Lock()
	answer := j.answer
	j.mu.Unlock()
	return answer(ctx, q)
}

func (j *scriptedJob) set(r runners.Report) {
	j.mu.Lock()
	defer j.mu.Unlock()
	j.report = r
}

func (j *scriptedJob) answers(answer func(context.Context, runners.Query) (runners.Answer, error)) {
	j.mu.Lock()
	defer j.mu.Unlock()
	j.answer = answer
}

// statusTestServer is a test server on the loopback interface whose clock advances only when tick is called.
type statusTestServer struct {
	*Server
	t       testing.TB
	job     *scriptedJob
	client  *http.Client
	elapsed atomic.Int64
	ticks   chan time.Time
}

// newServerWithoutJob returns a test server that has no job yet.
func newServerWithoutJob(t testing.TB, access Access, changes ...func(*clock)) *statusTestServer {
	t.Helper()
	r := &statusTestServer{t: t, ticks: make(chan time.Time), client: &http.Client{Transport: &http.Transport{}}}
	r.job = &scriptedJob{done: make(chan struct{}), report: runners.Report{State: runners.Starting, Now: began}}
	c := clock{now: r.now, ticks: func() <-chan time.Time { return r.ticks }, writeTimeout: time.Hour, queryTimeout: time.Hour}
	for _, change := range changes {
		change(&c)
	}
	processStartTime = began
	var err error
	if r.Server, err = listen("127.0.0.1:0", access, c); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		r.client.CloseIdleConnections()
		if err := r.Close(); err != nil {
			t.Error(err)
		}
	})
	return r
}

func newServerWithJob(t testing.TB, access Access, changes ...func(*clock)) *statusTestServer {
	t.Helper()
	r := newServerWithoutJob(t, access, changes...)
	r.serve(r.job)
	return r
}

func (r *statusTestServer) serve(job runners.Job) {
	before := r.handler.poller.latest.Load()
	r.Serve(job)
	<-before.superseded
}

func (r *statusTestServer) now() time.Time { return began.Add(time.Duration(r.elapsed.Load())) }

// tick sets the job's report and advances the clock by one second.
func (r *statusTestServer) tick(report runners.Report) {
	r.job.set(report)
	r.elapsed.Add(int64(time.Second))
	before := r.handler.poller.latest.Load()
	r.ticks <- time.Time{}
	<-before.superseded
}

// play runs a scenario for the given number of seconds.
func (r *statusTestServer) play(seconds int, story func(now time.Time) runners.Report) {
	for range seconds {
		r.tick(story(r.now().Add(time.Second)))
	}
}

// open sends a GET request. The headers argument alternates names and values.
func (r *statusTestServer) open(route string, headers ...string) *http.Response {
	r.t.Helper()
	request, err := http.NewRequest(http.MethodGet, r.URL()+route, nil)
	if err != nil {
		r.t.Fatal(err)
	}
	for i := 0; i < len(headers); i += 2 {
		request.Header.Set(headers[i], headers[i+1])
	}
	if host := request.Header.Get("Host"); host != "" {
		request.Host = host
	}
	response, err := r.client.Do(request)
	if err != nil {
		r.t.Fatal(err)
	}
	r.t.Cleanup(func() { response.Body.Close() })
	return response
}

// want checks the status code and a part of the body, and returns the body.
func (r *statusTestServer) want(route string, code int, part string, headers ...string) string {
	r.t.Helper()
	response := r.open(route, headers...)
	var body []byte
	if response.Header.Get("Content-Type") != "text/event-stream" {
		body, _ = io.ReadAll(response.Body)
	}
	if response.StatusCode != code || !strings.Contains(string(body), part) {
		r.t.Errorf("/%s %v: got %d %s\nwant %d with %s", route, headers, response.StatusCode, body, code, part)
	}
	return string(body)
}

type viewer struct {
	t      testing.TB
	events *bufio.Reader
}

func (r *statusTestServer) viewer() viewer {
	return viewer{r.t, bufio.NewReader(r.open("events").Body)}
}

// next returns the next event and its size in bytes. The size is 0 at the end of the stream.
func (v viewer) next() (event pageView, size int) {
	v.t.Helper()
	for {
		line, err := v.events.ReadString('\n')
		if err == io.EOF {
			return pageView{}, 0
		} else if err != nil {
			v.t.Fatal(err)
		}
		if data, ok := strings.CutPrefix(line, "data: "); ok {
			if err := json.Unmarshal([]byte(data), &event); err != nil {
				v.t.Fatal(err)
			}
			return event, len(data)
		}
	}
}

func ago(now time.Time, d time.Duration) model.Timestamp { return model.TimestampOf(now.Add(-d)) }
