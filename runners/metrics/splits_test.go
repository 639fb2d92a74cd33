package metrics_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/runners"
	"github.com/millrace/millrace/runners/metrics"
)

// newSplitScraper returns a function that sets the time and the source's splits, and then scrapes the same handler on every
// call.
func newSplitScraper(t *testing.T) func(after time.Duration, splits ...runners.SplitReport) map[string]float64 {
	var r runners.Report
	h := metrics.Handler(func() runners.Report { return r })
	return func(after time.Duration, splits ...runners.SplitReport) map[string]float64 {
		r = runners.Report{State: runners.Running, Now: now.Add(after), Sources: []runners.SourceReport{{Name: "in", Splits: splits}}}
		return values(t, h)
	}
}

func numbered(from, to int) (splits []runners.SplitReport) {
	for i := from; i < to; i++ {
		splits = append(splits, runners.SplitReport{ID: fmt.Sprint(i)})
	}
	return splits
}

// exportedSplitIDs returns the IDs of the splits that have series.
func exportedSplitIDs(series map[string]float64) map[string]bool {
	ids := map[string]bool{}
	for name := range series {
		if id, ok := strings.CutPrefix(name, `millrace_split_idle{source="in",split="`); ok {
			ids[strings.TrimSuffix(id, `"}`)] = true
		}
	}
	return ids
}

func TestSplitsThatComeAndGoMakeFewSeries(t *testing.T) {
	scrape, ever := newSplitScraper(t), map[string]bool{}
	lasting := runners.SplitReport{ID: "lasting"}
	for minute := range 60 {
		ids := exportedSplitIDs(scrape(time.Duration(minute)*time.Minute, append(numbered(50*minute, 50*minute+50), lasting)...))
		if !ids["lasting"] {
			t.Fatalf("in minute %d, a split has lost its series", minute)
		}
		for id := range ids {
			ever[id] = true
		}
	}
	if len(ever) != 200 {
		t.Errorf("%d splits had series within an hour", len(ever))
	}
	if ids := exportedSplitIDs(scrape(2*time.Hour, append(numbered(5000, 6000), lasting)...)); len(ids) != 200 || !ids["lasting"] {
		t.Errorf("an hour later, these splits have series: %v", ids)
	}
}

func TestSilentSplitsGetSeriesWhenOthersDoNot(t *testing.T) {
	scrape, splits := newSplitScraper(t), numbered(0, 1000)
	if got := scrape(0, splits...)[`millrace_source_unlisted_splits{source="in"}`]; got != 800 {
		t.Errorf("%v splits are unlisted", got)
	}
	splits[900].Silent = true
	if got := scrape(time.Minute, splits...); got[`millrace_split_silent{source="in",split="900"}`] != 1 {
		t.Error("the silent split has no series")
	}
	for i := range splits {
		splits[i].Silent = true
	}
	if got := scrape(2*time.Minute, splits...); len(exportedSplitIDs(got)) != 250 || got[`millrace_source_silent_splits{source="in"}`] != 1000 {
		t.Errorf("%d splits have series, and %v are silent", len(exportedSplitIDs(got)), got[`millrace_source_silent_splits{source="in"}`])
	}
}

func TestSplitsWithOneIDAreJoined(t *testing.T) {
	early := now.Add(-time.Minute)
	got := newSplitScraper(t)(0,
		runners.SplitReport{ID: "caf\xe9", Done: 1, Total: 4, Watermark: model.TimestampOf(now), Last: now, Idle: true},
		runners.SplitReport{ID: "caf\xe9", Done: 5, Total: 9, Watermark: model.TimestampOf(early), Last: early, Silent: true},
		runners.SplitReport{ID: "caf\xe9", Done: 70, Watermark: model.TimestampOf(now), Last: now, Idle: true},
	)
	for name, want := range map[string]int64{
		"lag": 7, "idle": 0, "silent": 1, "watermark_timestamp_seconds": early.Unix(), "last_element_timestamp_seconds": early.Unix(),
	} {
		if v, ok := got["millrace_split_"+name+"{source=\"in\",split=\"caf\ufffde9\"}"]; !ok || v != float64(want) {
			t.Errorf("%s is %v, want %v", name, v, want)
		}
	}
}
