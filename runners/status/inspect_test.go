package status

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/millrace/millrace/internal/testutil/browser"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/source"
	"github.com/millrace/millrace/runners"
	"github.com/millrace/millrace/runners/direct"
	"github.com/millrace/millrace/transforms"
	"github.com/millrace/millrace/windowing"
)

// Each of these would define window.injected if the page treated it as markup.
const (
	markupKey   = `"><img src=x onerror="window.injected=1">`
	markupValue = `</title></text></svg></code><script>window.injected=1</script><img src=x onerror="window.injected=1">`
	markupName  = `<b>Join"Notes</b>`
)

type note = model.KV[string, string]

// noteSource is an unbounded source of one split. It emits a note for each released entry of noteTimes.
type noteSource struct {
	released *atomic.Int64
	next     int64
}

// noteTimes lists the event times in seconds. The third note closes the first one-minute window, so the fourth is
// dropped.
var noteTimes = []int{10, 20, 70, 30, 130}

func noteTime(i int64) model.Timestamp {
	return model.TimestampOf(began.Truncate(time.Hour).Add(time.Duration(noteTimes[i]) * time.Second))
}

func (noteSource) Bounded() bool { return false }

func (noteSource) Splits(context.Context, int) ([]source.Split, error) {
	return []source.Split{{ID: "notes"}}, nil
}

func (s noteSource) Open(context.Context, source.Split) (source.Reader[note], error) { return &s, nil }

func (s *noteSource) Read(_ context.Context, _ int, emit func(*note, model.Timestamp)) (source.Status, error) {
	if s.next < s.released.Load() {
		emit(&note{Key: markupKey, Value: fmt.Sprint(s.next, markupValue)}, noteTime(s.next))
		s.next++
	}
	return source.Status{ResumeAfter: time.Millisecond}, nil
}

func (s *noteSource) Watermark() model.Timestamp {
	w := model.MinTimestamp
	for i := range s.next {
		w = max(w, noteTime(i))
	}
	return w
}

func (*noteSource) Position() source.Split    { return source.Split{ID: "notes"} }
func (*noteSource) Progress() source.Progress { return source.Progress{} }
func (*noteSource) Close() error              { return nil }

// serveNotes serves a job that concatenates notes by key and minute. The returned function releases the first n notes,
// and waits for the pane that the last of them triggers.
func serveNotes(t *testing.T, access Access, debug direct.Debug) (r *statusTestServer, release func(n int64)) {
	var p model.Pipeline
	var released atomic.Int64
	panes := make(chan struct{}, len(noteTimes))
	minutes := transforms.Window(transforms.Read[note](&p, noteSource{released: &released}), model.WindowingStrategy{Windows: windowing.Fixed{Size: time.Minute}})
	joined := transforms.Reduce(minutes, func(a, b string) string { return a + b }, model.Name(markupName))
	transforms.ForEach(joined, func(note) { panes <- struct{}{} }, model.Name("Out"))
	ctx, cancel := context.WithCancel(t.Context())
	job := direct.Runner{Parallelism: 1, Debug: debug, Logger: slog.New(slog.DiscardHandler)}.Start(ctx, &p)
	t.Cleanup(func() { cancel(); <-job.Done() })
	r = newServerWithoutJob(t, access)
	r.serve(job)
	return r, func(n int64) {
		t.Helper()
		released.Store(n)
		select {
		case <-panes:
		case <-job.Done():
			t.Fatal(job.Wait())
		}
	}
}

// wantPost is like [statusTestServer.want], but sends a POST request with one optional header.
func (r *statusTestServer) wantPost(route string, code int, part string, header ...string) {
	r.t.Helper()
	request, err := http.NewRequest(http.MethodPost, r.URL()+route, nil)
	if err != nil {
		r.t.Fatal(err)
	}
	if header != nil {
		request.Header.Set(header[0], header[1])
	}
	response, err := r.client.Do(request)
	if err != nil {
		r.t.Fatal(err)
	}
	defer response.Body.Close()
	if body, _ := io.ReadAll(response.Body); response.StatusCode != code || !strings.Contains(string(body), part) {
		r.t.Errorf("POST /%s: got %d %s\nwant %d with %s", route, response.StatusCode, body, code, part)
	}
}

func TestSamplesAndTracesFollowTheAccessRules(t *testing.T) {
	r, release := serveNotes(t, Access{Token: "secret"}, direct.Debug{Sample: true, TraceKey: markupKey})
	release(3)
	for _, route := range []string{"inspect", "samples?transform=Out", "trace"} {
		r.want(route, http.StatusUnauthorized, "token")
	}
	r.wantPost("samples?transform=Out&key=x", http.StatusUnauthorized, "token")
	r.wantPost("trace?key=x", http.StatusUnauthorized, "token")

	token := []string{"Authorization", "Bearer secret"}
	r.want("inspect", http.StatusOK, `"Out"],"tracing":true`, token...)
	r.want("samples?transform=Out", http.StatusOK, `"pane":"on-time #0 last"`, token...)
	r.want("trace", http.StatusOK, `"kind":"pane"`, token...)
	r.wantPost("trace?key=x", http.StatusOK, `{"key":"x","transforms":[]}`, token...)
	for _, route := range []string{"metrics", "healthz", "readyz"} {
		if body, _ := io.ReadAll(r.open(route).Body); strings.Contains(string(body), "injected") {
			t.Errorf("/%s needs no token, but exposes an element:\n%s", route, body)
		}
	}
}

func TestInvalidRequestsForSamplesAndTraces(t *testing.T) {
	r, _ := serveNotes(t, Access{}, direct.Debug{Sample: true, Trace: true})
	r.want("samples", http.StatusBadRequest, "name a transform")
	r.want("samples?transform=Nope", http.StatusBadRequest, "name one of")
	r.want("samples?transform=Out&key=x", http.StatusBadRequest, "is not selected")
	r.want("trace?key=x", http.StatusBadRequest, "use POST")
	r.want("trace", http.StatusForbidden, "only local clients", "Host", "example.com")
	r.wantPost("trace?key=x", http.StatusForbidden, "another origin", "Sec-Fetch-Site", "cross-site")
	r.wantPost("report", http.StatusMethodNotAllowed, "use GET")
	r.want("trace", http.StatusOK, `"key":""`)
}

func TestSamplesAndTracesAreOffByDefault(t *testing.T) {
	r, release := serveNotes(t, Access{}, direct.Debug{})
	release(3)
	r.want("inspect", http.StatusOK, `{"tracing":false}`)
	r.want("samples?transform=Out", http.StatusBadRequest, "start the job with -sample")
	r.wantPost("trace?key=x", http.StatusBadRequest, "start the job with -trace")
	newServerWithJob(t, Access{}).want("trace", http.StatusNotFound, "direct runner")
}

func wantNothingInjected(t *testing.T, b *browser.Browser) {
	t.Helper()
	var injected bool
	if b.Eval(`"injected" in window || document.querySelector("body img, .inspect script, .inspect b") !== null`, &injected); injected {
		t.Errorf("user data became markup:\n%s", b.Text())
	}
}

func TestChromiumShowsSamplesAsText(t *testing.T) {
	b := browser.Open(t)
	r, release := serveNotes(t, Access{}, direct.Debug{Sample: true})
	release(3)
	r.tick(runners.Report{}) // polls the real job
	b.Navigate(r.URL())
	b.WaitUntil(`document.querySelector("path.tap")`)
	b.Eval(`document.querySelector("path.tap").dispatchEvent(new MouseEvent("click", {bubbles: true}))`, nil)
	b.WaitForText("3 samples of the input of " + markupName)
	b.WaitForText("2026-03-14T02:01:10Z")
	b.WaitForText(markupKey)
	b.WaitForText("2" + markupValue)
	wantNothingInjected(t, b)
	checkPageInvariants(t, b, "samples")

	// Sampling starts when a key is selected, and samples then appear without another click.
	b.Eval(`document.querySelector("[name=transform]").value = "Out"; document.querySelector("[name=sampleKey]").focus()`, nil)
	b.Call("Input.insertText", map[string]any{"text": markupKey}, nil)
	b.PressKey("Enter")
	b.WaitForText("0 samples of the input of Out")
	release(5)
	b.WaitForText("1 sample of the input of Out")
	b.WaitForText("on-time #0 last")
	wantNothingInjected(t, b)
}

func TestChromiumDrawsTheTimelineOfAKey(t *testing.T) {
	b := browser.Open(t)
	r, release := serveNotes(t, Access{Token: "secret"}, direct.Debug{TraceKey: markupKey})
	release(3)
	release(5)
	r.tick(runners.Report{}) // polls the real job
	b.Navigate(strings.Replace(r.URL(), "//", "//user:secret@", 1))
	b.WaitUntil(`document.querySelector("[data-action=read]")`)
	b.Eval(`document.querySelector("[data-action=read]").click()`, nil)
	b.WaitForText("Tracing " + markupKey)
	b.WaitForText("0" + markupValue + "1" + markupValue)

	var got struct {
		Elements, Dropped, Panes []struct{ X, Y, Width float64 }
	}
	b.Eval(`Object.fromEntries(Object.entries({elements: ".element", dropped: ".dropped", panes: ".pane"}).map(([name, selector]) =>
		[name, [...document.querySelectorAll(".timeline " + selector)].map(e => e.getBBox()).map(({x, y, width}) => ({x, y, width}))]))`, &got)
	if len(got.Elements) != 5 || len(got.Dropped) != 1 || len(got.Panes) != 2 {
		t.Fatalf("the timeline has %+v; want 5 elements, 1 of them dropped, and 2 panes", got)
	}
	// The dropped element is within the first pane's window, and above that pane, because it arrived later.
	if e, pane := got.Dropped[0], got.Panes[0]; e.X < pane.X || e.X > pane.X+pane.Width || e.Y > pane.Y {
		t.Errorf("the dropped element is at %+v, and the pane of its window at %+v", e, pane)
	}
	wantNothingInjected(t, b)
	checkPageInvariants(t, b, "trace")
	var layout struct{ AboveFooter, ValueIsWidest bool }
	b.Eval(`({
		aboveFooter: document.querySelector(".inspect").getBoundingClientRect().bottom <= document.querySelector("footer").getBoundingClientRect().top,
		valueIsWidest: [...document.querySelectorAll(".inspect th")].sort((a, b) => b.offsetWidth - a.offsetWidth)[0].textContent === "Value"})`, &layout)
	if !layout.AboveFooter || !layout.ValueIsWidest {
		t.Errorf("the layout of the trace is %+v", layout)
	}

	b.Eval(`document.querySelector("[name=traceKey]").focus()`, nil)
	b.PressKey("x")
	b.PressKey("Enter")
	b.WaitForText("Tracing x. It has not reached a keyed transform yet.")
}

func TestChromiumHasNoSamplesByDefault(t *testing.T) {
	b := browser.Open(t)
	r, release := serveNotes(t, Access{}, direct.Debug{})
	release(3)
	r.tick(runners.Report{}) // polls the real job
	b.Navigate(r.URL())
	b.WaitUntil(`document.querySelector(".graph") && performance.getEntriesByName(location.href + "inspect").length`)
	var found bool
	if b.Eval(`document.querySelector(".inspect, [data-tap]") !== null`, &found); found {
		t.Errorf("the page offers samples:\n%s", b.Text())
	}
}
