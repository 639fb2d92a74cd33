package queries_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/source"
	"github.com/millrace/millrace/queries"
	"github.com/millrace/millrace/runners/direct"
	"github.com/millrace/millrace/testing/streamtest"
	"github.com/millrace/millrace/transforms"
	"github.com/millrace/millrace/windowing"
)

var lastMinute = model.WindowingStrategy{Windows: windowing.Sliding{Size: time.Minute, Every: 10 * time.Second}}

// The last window that contains the inactive keys ends at 60 s, and the next window ends at 70 s.
func TestASilentKeyLeavesASlidingWindowTable(t *testing.T) {
	for watermark, rows := range map[time.Duration]string{
		69 * time.Second: "a=1 silent 000=1 next:silent 001",
		70 * time.Second: "a=1 y=1 next:z",
	} {
		var p model.Pipeline
		words := streamtest.NewStream[string](&p)
		for i := range 700 {
			words.Add(at(5*time.Second), fmt.Sprintf("silent %03d", i))
		}
		words.Add(at(65*time.Second), "a", "y", "z").Watermark(at(watermark))
		counts := queries.Publish(transforms.Count(transforms.Window(words.End(), lastMinute)), "counts")
		job := runToCompletion(t, &p, 2)
		want(t, "the first page", formatPage(counts.First(t.Context(), job, 2)), rows)
		if _, found, err := counts.Get(t.Context(), job, "silent 000"); err != nil || found != (watermark < 70*time.Second) {
			t.Errorf("at %v, a silent key is found: %v, %v", watermark, found, err)
		}
	}
}

func TestRangesSkipExpiredRowsThatHaveSpilled(t *testing.T) {
	const n, size = 5000, 20
	input := &gatedChangeSource{keys: 1 << 20}
	input.open.Store(n)
	var p model.Pipeline
	windows := model.WindowingStrategy{Windows: windowing.Sliding{Size: size * time.Microsecond, Every: size / 2 * time.Microsecond}}
	counts := queries.Publish(transforms.Count(transforms.Window(transforms.Keys(transforms.Read(&p, source.Source[optionalIntKV](input))), windows)), "counts")
	job := direct.Runner{Parallelism: 2, Logger: silent, Checkpoints: direct.Checkpoints{Dir: t.TempDir(), Memory: 64 << 10}}.Start(t.Context(), &p)
	var page queries.Page[int, int64]
	for err := error(nil); page.Watermark < n; {
		if page, err = counts.First(t.Context(), job, size); err != nil {
			t.Fatal(err)
		}
	}
	job.Stop()
	if report, _ := job.Wait(); report.Checkpoints.Paging.Evicted == 0 {
		t.Errorf("no row has spilled: %+v", report.Checkpoints.Paging)
	}
	last := map[int]int{}
	for i := int64(n - size); i < n; i++ {
		last[input.change(i).Key]++
	}
	want(t, "the rows", formatPage(page, nil), expectedPageText(last, -input.keys, input.keys, size))
}

func TestExpireAfterAppliesToFixedWindows(t *testing.T) {
	var p model.Pipeline
	words := streamtest.NewStream[string](&p).Add(at(time.Second), "a").Add(at(61*time.Second), "b").Watermark(at(62 * time.Second)).End()
	counts := transforms.Count(transforms.Window(words, model.WindowingStrategy{Windows: windowing.Fixed{Size: time.Minute}}))
	current, recent := queries.Publish(counts, "current", queries.ExpireAfter(0)), queries.Publish(counts, "recent", queries.ExpireAfter(time.Minute))
	job := runToCompletion(t, &p, 2)
	want(t, "windows in progress", formatPage(current.First(t.Context(), job, 0)), "b=1")
	want(t, "recent windows", formatPage(recent.First(t.Context(), job, 0)), "a=1 b=1")
}

func TestExpireAfterNeedsWindows(t *testing.T) {
	var p model.Pipeline
	queries.Publish(transforms.Create(&p, model.KVOf("a", 1)), "a", queries.ExpireAfter(0))
	if err := p.Err(); err == nil || !strings.Contains(err.Error(), "ExpiringTable") {
		t.Errorf("got %v", err)
	}
}
