package transforms_test

import (
	"errors"
	"fmt"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/millrace/millrace/internal/testutil/thorough"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/source"
	"github.com/millrace/millrace/runners"
	"github.com/millrace/millrace/runners/direct"
	"github.com/millrace/millrace/testing/streamtest"
	"github.com/millrace/millrace/transforms"
)

// The sale arrives after the price has changed.
func ExampleHistoryRetention() {
	var p model.Pipeline
	s, sales, prices := salesAndPrices(&p)
	prices.Add(10*second, buy("tea", 100))
	prices.Add(20*second, buy("tea", 200))
	s.Watermark(30 * second)
	sales.Add(15*second, buy("tea", 1))
	s.End()

	transforms.ForEach(asOf(sales.Collection(), prices.Collection(), transforms.HistoryRetention(time.Minute)), func(line string) { fmt.Println(line) })
	runExample(&p)
	// Output: tea 1 for 100
}

func TestElementsWithinTheHistoryRetentionJoinAsIfOnTime(t *testing.T) {
	thorough.LimitCases(t, 25)
	rapid.Check(t, func(rt *rapid.T) {
		const retention = 20
		validFor := rapid.SampledFrom([]int{3, 1000}).Draw(rt, "valid for")
		var p model.Pipeline
		s, sales, prices := salesAndPrices(&p)
		changes := rapid.SliceOfN(rapid.Bool(), 1, 60).Draw(rt, "a price in each second")
		var want []string
		for now, changed := range changes {
			if changed {
				prices.Add(model.Timestamp(now)*second, buy("tea", now))
			}
			s.Watermark(model.Timestamp(now+1) * second)
			at := now + 1 - rapid.IntRange(1, retention).Draw(rt, "late by")
			sales.Add(model.Timestamp(at)*second, buy("tea", at))
			result := fmt.Sprintf("tea %d free", at)
			for from := max(0, at-validFor+1); from <= at; from++ {
				if changes[from] {
					result = fmt.Sprintf("tea %d for %d", at, from)
				}
			}
			want = append(want, result)
		}
		s.End()
		joined := streamtest.Capture(asOf(sales.Collection(), prices.Collection(), transforms.HistoryRetention(retention*time.Second), transforms.ValidFor(time.Duration(validFor)*time.Second)))
		streamtest.Run(t, &p)
		wantSameUnordered(rt, "results", valuesOf(joined), want)
	})
}

// The first version of the program has already discarded the price at 5 s. The second version must not report that no
// price existed then.
func TestALongerHistoryRetentionDoesNotInventAMissingVersion(t *testing.T) {
	dir := t.TempDir()
	run := func(stops bool, opts ...model.Option) (results []string, dropped int64, err error) {
		var p model.Pipeline
		stop := make(chan struct{})
		seconds := transforms.Read(&p, source.Source[int](&ownerSequenceSource{waits: stops}))
		prices := transforms.Map(seconds, func(i int) order {
			if i == owners-1 {
				close(stop)
			}
			return buy("tea", i)
		})
		last := transforms.Filter(seconds, func(i int) bool { return i >= 2*owners-2 })
		sales := transforms.Map(last, func(i int) order { return buy("tea", 5+i%2*owners) })
		sales = transforms.WithTimestamps(sales, func(o order) model.Timestamp { return model.Timestamp(o.Value) * second })
		transforms.ForEach(asOf(sales, prices, opts...), func(line string) { results = append(results, line) })
		report, err := direct.Runner{Parallelism: 1, Stop: stop, Checkpoints: direct.Checkpoints{Dir: dir, Every: time.Hour}}.Run(t.Context(), &p)
		return results, report.Grouping("JoinAsOf").Dropped, err
	}
	if _, _, err := run(true); !errors.Is(err, runners.ErrStopped) {
		t.Fatal(err)
	}
	if results, dropped, err := run(false, transforms.HistoryRetention(time.Hour)); err != nil || dropped != 1 || fmt.Sprint(results) != "[tea 45 for 45]" {
		t.Errorf("got %q and %d dropped: %v", results, dropped, err)
	}
}
