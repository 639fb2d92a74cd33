package status

import (
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/millrace/millrace/internal/testutil/browser"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/runners"
)

// These tests need MILLRACE_BROWSER=1. If MILLRACE_PICTURES names a directory, they save screenshots there.

// checkPageInvariants checks the invariants that every page must satisfy, at several viewport widths.
func checkPageInvariants(t *testing.T, b *browser.Browser, name string) {
	t.Helper()
	b.Eval(`document.querySelectorAll("details").forEach(d => d.open = true)`, nil)
	for _, width := range []int{400, 800, 1600} {
		b.Resize(width, "light")
		var over int
		if b.Eval("document.documentElement.scrollWidth - document.documentElement.clientWidth", &over); over > 0 {
			t.Errorf("%s: at %d pixels, the page is %d too wide", name, width, over)
		}
	}
	text := b.Text()
	for _, slip := range []string{"NaN", "undefined", "null", "Infinity", "[object", "1970", "false"} {
		if strings.Contains(text, slip) {
			t.Errorf("%s: the page contains %q:\n%s", name, slip, text)
		}
	}
	var tree struct {
		Nodes []struct{ Role, Name struct{ Value string } }
	}
	b.Call("Accessibility.getFullAXTree", nil, &tree)
	for _, node := range tree.Nodes {
		if slices.Contains([]string{"button", "link", "image", "heading", "region", "searchbox"}, node.Role.Value) && node.Name.Value == "" {
			t.Errorf("%s: a %s has no name", name, node.Role.Value)
		}
	}
	b.Eval(`document.querySelectorAll("details").forEach(d => d.open = false)`, nil)
	if folder := os.Getenv("MILLRACE_PICTURES"); folder != "" {
		for _, width := range []int{400, 1600} {
			for _, scheme := range []string{"light", "dark"} {
				b.Screenshot(filepath.Join(folder, fmt.Sprintf("%s-%d-%s.png", name, width, scheme)), width, scheme)
			}
		}
	}
	for _, e := range b.Errors() {
		t.Errorf("%s: the console has %s", name, e)
	}
}

// withReportChange returns a scenario that applies change to each report of the given scenario.
func withReportChange(story func(time.Time) runners.Report, change func(*runners.Report)) func(time.Time) runners.Report {
	return func(now time.Time) runners.Report {
		r := story(now)
		change(&r)
		return r
	}
}

func withJobState(state runners.State) func(*runners.Report) {
	return func(r *runners.Report) { r.State = state }
}

func watermarks(mark model.Timestamp) func(*runners.Report) {
	return func(r *runners.Report) {
		walkReflectValue(reflect.ValueOf(r).Elem(), func(v reflect.Value) {
			if v.Type() == reflect.TypeFor[model.Timestamp]() {
				v.SetInt(int64(mark))
			}
		})
	}
}

// walkReflectValue calls f on v and, recursively, on every value that v contains.
func walkReflectValue(v reflect.Value, f func(reflect.Value)) {
	f(v)
	switch v.Kind() {
	case reflect.Pointer:
		if !v.IsNil() {
			walkReflectValue(v.Elem(), f)
		}
	case reflect.Slice:
		for i := range v.Len() {
			walkReflectValue(v.Index(i), f)
		}
	case reflect.Struct:
		for i := range v.NumField() {
			if v.Field(i).CanSet() {
				walkReflectValue(v.Field(i), f)
			}
		}
	}
}

// A pageCase is a scenario that is played for some seconds.
type pageCase struct {
	name         string
	seconds      int
	story        func(time.Time) runners.Report
	says, spares string // strings that the page must and must not contain, separated by |
}

func TestChromiumShowsEachKindOfRun(t *testing.T) {
	checkPages(t, []pageCase{
		{"busy", 3604, busyJobReport, "Healthy|complete up to 03:12:41|Lost in the hour|exactly once", "■|▲"},
		{"stalled", 3604, stalledJobReport, "Error since 02:49:44|23 min behind|payments-2 is silent|Also: One key|stalled since 02:49:44", "Healthy"},
		{"failing", 3590, failingJobReport, "failed in RiskScore|main.go:131|Items:0|restarting in 10 s", "Healthy|30.0k/s"},
		{"idle", 900, idleJobReport, "No input arrives|6 splits, 6 idle", "■"},
		{"delayed", 24, func(now time.Time) runners.Report {
			r := busyJobReport(now)
			for i := range r.Commits {
				r.Commits[i].Complete = model.TimestampOf(now.Add(-81 * time.Second))
			}
			return r
		}, "Results are behind the clock", "Healthy|■|▲"},
		{"metrics-and-disorder", 24, withReportChange(busyJobReport, func(r *runners.Report) {
			r.Metrics = []runners.MetricReport{
				{Name: "<b>refunds</b>", Kind: "counter", Value: 1234},
				{Name: "cents", Kind: "histogram", Value: 5000, Bounds: []int64{10, 100}, Counts: []int64{0, 90, 10}},
			}
			r.Stages[1].Transforms[0], r.Stages[1].Line = "Reshuffle#2", "main.go:42"
			r.Groupings[0].Dropped = 3
			r.Sources[0].Disorder = &runners.DisorderReport{Option: "OutOfOrderness", Allowed: 10 * time.Second, Elements: 1000, Settings: []runners.DisorderSetting{
				{Allowed: 10 * time.Second, Late: 16}, {Allowed: 79200 * time.Millisecond},
			}}
		}), "<b>refunds</b>|1,234|100 values, mean 50|p50 ≤ 100, p99 > 100|Reshuffle main.go:42|10 s (current)\t16\t1.6 %|80 s\t0\tnone", "■"},
		{"young", 24, busyJobReport, "Healthy|Lost in 24 s", "hour"},
		{"starting", 0, nil, "The job is starting", "Healthy|no state directory"},
		{"batch", 40, batchJobReport, "Progress|70 %|2013-05-01|no state directory", "behind|Behind"},
		{"finished", 1, withReportChange(withReportChange(batchJobReport, watermarks(model.MaxTimestamp)), withJobState(runners.Finished)), "Finished|100 %", "Healthy"},
		{"stopped", 1, withReportChange(busyJobReport, withJobState(runners.Stopped)), "stopped on request", "Healthy"},
		{"failed", 1, withReportChange(busyJobReport, withJobState(runners.Failed)), "will not restart", "Healthy"},
		{"no-watermark", 15, withReportChange(busyJobReport, watermarks(model.MinTimestamp)), "no watermark yet", "years"},
		{"last-watermark", 15, withReportChange(busyJobReport, watermarks(model.EndOfGlobalWindow)), "All results are complete", "years"},
		{"replay", 15, withReportChange(busyJobReport, watermarks(ago(began, 40*24*time.Hour))), "40 days|complete up to 2026-02-02", "years"},
		{"engine", 30, portableRunnerReport, "on a portable runner|Orders|Revenue|RevenueFiles|Publish(top) at main.go:57: Flink does not answer queries|write it to a sink", "ehind|no state directory|Healthy"},
		{"engine-unbounded", 1, withReportChange(portableRunnerReport, func(r *runners.Report) {
			r.Endless = true
			r.Sources[0].Done = 500
			r.Sources[0].Total = 500
		}), "Read so far|Orders", "ehind|%"},
		{"engine-stopped", 1, withReportChange(portableRunnerReport, func(r *runners.Report) {
			r.State = runners.Stopped
			r.Checkpoints.Taken = 1
		}), "-restore", "next start resumes"},
		{"member", 30, kafkaWorkerReport, "Nothing is wrong here|2 of the 32 key groups of orders|lag at most 1.5 s|4.2 MB|2 s ago|took 25 ms; 60 commits|Orders, then Parse|no split is open here|have reached 02:13:11|" +
			"990/s|61 %|640 ms|the busiest stage|77.0 kB from the local disk and 900 B over the network|up to date|catching up\t2,500|1 table", "state directory|heckpoint|queued|all is read|▲|■"},
		{"member-hangs", 30, withReportChange(kafkaWorkerReport, withHungStep(false)), "■ Error since 02:12:44|does not return|■ Revenue hangs", "Healthy"},
		{"member-held-back", 40, heldBack, "▲ Warning|What holds results back?|waits for the key group|Orders, key group 5|▲ Orders, key group 5 holds the watermark", "Healthy|■"},
		{"member-catching-up", 5, catchingUp, "Catching up|2 of the 32", "Healthy"},
		{"member-standby", 5, standby, "keeps copies of 1|standby for 1|catching up\t–", "Healthy|Stages"},
		{"member-saving", 5, saving, "▲ Waiting|saves the app|Stop the other workers", "upgrade|old version|-app"},
		{"member-waiting-with-finding", 5, withReportChange(waiting, withHungStep(false)), "Error|Also: This worker cannot join yet", "Spare"},
		{"member-spare", 5, spareWorkerReport, "has no key groups|0 of 32|none yet", "Paused|▲|■|state directory|complete"},
		{"member-waiting", 5, waiting, "▲ Waiting|another pipeline|stop the workers of the old version", "Spare|■"},
		{"member-restoring", 5, restoring, "restores 1 of its 2 key groups|2.0 GB from the local disk and 31.0 MB over the network|17 restoring|1 being restored", "▲|■"},
		{"member-paused", 5, paused, "Paused|wait for a key group", "Running"},
		{"member-restarting", 5, withReportChange(kafkaWorkerReport, withJobState(runners.Restarting)), "waiting to restart|0 of 32", "4.2 MB|Standbys"},
		{"member-stopped", 1, withReportChange(kafkaWorkerReport, withJobState(runners.Stopped)), "from its last transaction", "heckpoint"},
		{"long", 12, manyStagesReport, "Join21", "■"},
		{"splits", 3, manySplits, "5,000 splits, 100 idle|orders-4321 silent", "orders-4999"},
	})
}

func checkPages(t *testing.T, cases []pageCase) {
	b := browser.Open(t)
	for _, c := range cases {
		r := newServerWithJob(t, Access{})
		r.play(c.seconds, c.story)
		b.Navigate(r.URL())
		b.WaitUntil(`document.querySelector("h1")`)
		text := b.Text()
		for want := range strings.SplitSeq(c.says, "|") {
			if !strings.Contains(text, want) {
				t.Errorf("%s: the page does not contain %q:\n%s", c.name, want, text)
			}
		}
		for unwanted := range strings.SplitSeq(c.spares, "|") {
			if strings.Contains(text, unwanted) {
				t.Errorf("%s: the page contains %q:\n%s", c.name, unwanted, text)
			}
		}
		if c.name == "stalled" {
			var weight, shown float64
			b.Eval(`performance.getEntries().reduce((n, e) => n + (e.decodedBodySize ?? 0), 0)`, &weight)
			b.Eval(`performance.getEntriesByName("shown")[0].startTime`, &shown)
			t.Logf("the page is %.0f kB and renders after %.0f ms", weight/1000, shown)
			b.WaitUntil(`[...document.querySelectorAll(".stage.cause")].map(s => s.id).join() === "stage1"`)
		}
		checkPageInvariants(t, b, c.name)
	}
}

func TestChromiumFollowsTheJobAndTheKeyboard(t *testing.T) {
	b, r := browser.Open(t), newServerWithJob(t, Access{Token: "secret"})
	r.play(20, busyJobReport)
	b.Navigate(strings.Replace(r.URL(), "://", "://anna:secret@", 1))
	b.WaitForText("40 keys wait")
	tabTo := func(selector string) {
		for range 30 {
			b.PressKey("Tab")
			var there bool
			if b.Eval(fmt.Sprintf("document.activeElement.matches(%q)", selector), &there); there {
				return
			}
		}
		t.Fatalf("the keyboard does not reach %s", selector)
	}
	tabTo(`.pick [data-pick="Paid"]`)
	b.PressKey("Enter")
	b.WaitForText("Orders wait here")

	r.play(1, busyJobReport)
	b.WaitForText("02:13:05 UTC")
	b.WaitUntil(`document.activeElement.matches('[data-pick="Paid"][aria-pressed=true]')`)

	tabTo("#stage3 button")
	b.PressKey(" ")
	b.WaitForText("40 keys wait")
	b.Eval(`document.querySelector("#stage0 .meter").click()`, nil) // a source has no results, so the page shows the nearest stage's
	b.WaitForText("Orders wait here")
	if errors := b.Errors(); len(errors) > 0 {
		t.Error(errors)
	}

	r.Close()
	b.WaitForText("The program does not answer")
}

func TestChromiumLayoutIsStableWhileNumbersChange(t *testing.T) {
	b, r := browser.Open(t), newServerWithJob(t, Access{})
	r.play(85, busyJobReport)
	b.Navigate(r.URL())
	boxes := func() (all []string) {
		b.WaitForText(r.now().Format(time.TimeOnly) + " UTC")
		b.Eval(`[...document.querySelectorAll("section, .stage, .figures > div, .chain li, button, th")].map(e => {
			const {x, y, width, height} = e.getBoundingClientRect();
			return [e.tagName, x, y, width, height].join();
		})`, &all)
		return all
	}
	for _, width := range []int{400, 1000, 1600} {
		b.Resize(width, "light")
		before := boxes()
		for range 4 {
			r.play(7, busyJobReport)
			if after := boxes(); !slices.Equal(before, after) {
				t.Fatalf("at %d pixels, boxes have moved:\n%v\n%v", width, before, after)
			}
		}
	}
}

// Some length of the program's name fills the line exactly, so that one more digit would wrap it.
func TestChromiumHeaderIsStableForAnyProgramName(t *testing.T) {
	b, r := browser.Open(t), newServerWithJob(t, Access{})
	r.play(1, busyJobReport)
	b.Navigate(r.URL())
	b.WaitForText(r.now().Format(time.TimeOnly) + " UTC")
	for _, width := range []int{400, 1000} {
		b.Resize(width, "light")
		var unstable []int
		b.Eval(`[...Array(150).keys()].filter(length => {
			document.querySelector(".top .program b").textContent = "x".repeat(length);
			const heights = ["9 s", "59 min 59 s"].map(age => {
				document.querySelector(".top .age").textContent = "started " + age + " ago";
				return document.querySelector(".top").offsetHeight;
			});
			return heights[0] !== heights[1];
		})`, &unstable)
		if len(unstable) > 0 {
			t.Errorf("at %d pixels, the header's height changes for names of the lengths %v", width, unstable)
		}
	}
}

// If it is not escaped, this text closes an attribute and a tag, and injects an element and a variable.
const markup = `"'><img class=planted src=x onerror="planted=1"></script>&amp;` + "`<u class=planted>`\n\ndata: x" + "AVeryLongWordWithoutAnyBreakAVeryLongWordWithoutAnyBreak"

func wantNoMarkup(t *testing.T, b *browser.Browser) {
	t.Helper()
	b.WaitForText(`<img class=planted src=x onerror="planted=1"></script>&amp;`)
	var planted bool
	if b.Eval(`!!(window.planted || document.querySelector(".planted, img, u"))`, &planted); planted {
		t.Error("a user's text has become markup")
	}
}

func TestChromiumKeepsMarkupAsText(t *testing.T) {
	b, r := browser.Open(t), newServerWithJob(t, Access{})
	report := stalledJobReport(began.Add(time.Hour))
	report.Failures, report.SetAside = failingJobReport(began.Add(time.Hour)).Failures, 2
	report.LastDropped = []runners.DroppedElement{{Time: ago(began, 0)}}
	report.Windowless = []runners.WindowlessReport{{Elements: 3}}
	report.Stages[3].Calls = &runners.CallsReport{Waiting: 2}
	c := &report.Checkpoints
	c.Failed, c.InARow, c.UnderWay, c.Shipping.InARow = 1, 1, began, 1
	walkReflectValue(reflect.ValueOf(&report).Elem(), func(v reflect.Value) {
		if v.Type() == reflect.TypeFor[string]() {
			v.SetString(markup + v.String())
		}
	})
	r.elapsed.Store(int64(time.Hour))
	r.tick(report)
	b.Navigate(r.URL())
	wantNoMarkup(t, b)
	checkPageInvariants(t, b, "markup")

	b.Navigate(r.URL() + "tables")
	wantNoMarkup(t, b)
	r.job.answers(func(_ context.Context, q runners.Query) (runners.Answer, error) {
		if q.Table != report.Tables[0].Name {
			return runners.Answer{}, runners.ErrNoTable
		}
		next := runners.KeyText(markup)
		row := runners.Row{Key: markup, Value: map[string]string{markup: markup}, Window: model.GlobalWindow, Timestamp: model.NoTimestamp}
		return runners.Answer{Rows: []runners.Row{row}, Next: &next, Watermark: model.MinTimestamp}, nil
	})
	var link string
	b.Eval(`document.querySelector("td a").href`, &link)
	b.Navigate(link)
	b.WaitForText("The next rows")
	wantNoMarkup(t, b)
	checkPageInvariants(t, b, "markup-table")
}

func TestChromiumKeepsTheNamesOfAMemberAsText(t *testing.T) {
	b, r := browser.Open(t), newServerWithJob(t, Access{})
	r.play(1, withReportChange(kafkaWorkerReport, func(r *runners.Report) {
		r.Member.App, r.Member.Name, r.Member.Waits, r.Stages[0].Transforms[1] = markup, markup, markup, markup
	}))
	b.Navigate(r.URL())
	wantNoMarkup(t, b)
	checkPageInvariants(t, b, "markup-member")
}

func TestChromiumShowsTablesUnderAPrefix(t *testing.T) {
	b, r := browser.Open(t), newServerWithJob(t, Access{})
	r.play(20, busyJobReport)
	server := httptest.NewServer(http.StripPrefix("/ops", r.handler))
	defer server.Close()
	defer r.Close()
	type entry struct {
		Shop  string
		Cents int64
	}
	window := model.Window{Start: ago(began, time.Minute), End: ago(began, 0)}
	has := func(rows ...runners.Row) {
		r.job.answers(func(_ context.Context, q runners.Query) (runners.Answer, error) {
			found := slices.DeleteFunc(slices.Clone(rows), func(row runners.Row) bool { return !strings.HasPrefix(fmt.Sprint(row.Key), q.Prefix) })
			return runners.Answer{Watermark: window.End, Rows: found}, nil
		})
	}
	has(runners.Row{Key: "berlin", Value: 9007199254740993, Window: window}, runners.Row{Key: "oslo", Value: 7, Window: window})
	follow := func(selector string) {
		var link string
		b.WaitUntil(fmt.Sprintf("document.querySelector(%q)", selector))
		b.Eval(fmt.Sprintf("document.querySelector(%q).href", selector), &link)
		b.Navigate(link)
	}
	b.Navigate(server.URL + "/ops/")
	follow(".top a")
	follow("td a")
	b.WaitForText("9007199254740993")
	b.WaitForText("2 rows, complete up to")
	checkPageInvariants(t, b, "table")

	for range 3 {
		b.PressKey("Tab")
	}
	b.PressKey("o")
	b.WaitForText("1 row,")
	b.WaitUntil(`!document.body.innerText.includes("berlin") && location.search === "?prefix=o"`)

	has(runners.Row{Key: "of all", Value: []entry{{"berlin", 912_000}, {"oslo", 4100}}, Window: window})
	b.WaitForText("2\toslo\t4100")
	checkPageInvariants(t, b, "ranking")

	r.Close()
	server.Close()
	b.WaitForText("The program does not answer")
}
