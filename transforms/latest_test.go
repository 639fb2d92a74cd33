package transforms_test

import (
	"maps"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/testing/streamtest"
	"github.com/millrace/millrace/transforms"
	"github.com/millrace/millrace/windowing"
)

func ExampleLatestPerKey() {
	var p model.Pipeline
	prices := streamtest.NewStream[model.KV[string, int]](&p).Bounded().
		Add(2*minute, model.KVOf("mill", 31)).
		Add(5*minute, model.KVOf("mill", 33)).
		Add(3*minute, model.KVOf("mill", 30)).
		Add(1*minute, model.KVOf("race", 8)).
		End()

	printAll(transforms.LatestPerKey(prices))
	// Unordered output:
	// mill: 33
	// race: 8
}

func TestLatestPerKeyUsesEventTime(t *testing.T) {
	var p model.Pipeline
	var late model.LateData[order]
	last := streamtest.Capture(transforms.LatestPerKey(byMinute(orderScript(&p).
		Add(30*second, buy("ann", 1), buy("bob", 1)).
		Add(20*second, buy("ann", 2)).
		Add(70*second, buy("ann", 3)).
		Watermark(60*second).
		Add(25*second, buy("ann", 4)). // late, and not the latest
		Add(40*second, buy("bob", 2)). // late
		Watermark(80*second).
		Add(50*second, buy("bob", 3)). // too late
		End(), 20*time.Second), late.To()))
	dropped := streamtest.CaptureDropped(late.Collection())
	streamtest.Replay(t, &p, func(t testing.TB) {
		last.WantPanes(t,
			streamtest.OnTime(firstMinute, buy("ann", 1), buy("bob", 1)),
			streamtest.Late(firstMinute, buy("ann", 1)),
			streamtest.Late(firstMinute, buy("bob", 2)),
			streamtest.OnTime(fromTo(60, 120), buy("ann", 3)))
		dropped.WantDropped(t, streamtest.Expired(firstMinute, buy("bob", 3)))
	})
}

// If the latest value is retracted, the previous value becomes the latest again.
func TestLatestPerKeyWithRetractions(t *testing.T) {
	var p model.Pipeline
	retracting := model.WindowingStrategy{Windows: minutes, Lateness: time.Minute, Panes: model.Retracting}
	sums := transforms.CombinePerKey(transforms.Window(orderScript(&p).
		Add(10*second, buy("ann", 1)).
		Add(70*second, buy("ann", 5)).
		Watermark(120*second).
		Add(80*second, buy("ann", -5)).
		End(), retracting), transforms.Sum)
	some := transforms.Filter(sums, func(o order) bool { return o.Value != 0 })
	retracting.Windows = hours
	last := transforms.LatestPerKey(transforms.Window(some, retracting))
	streamtest.Collect(t, last).Want(t, buy("ann", 1))
}

// LatestPerKey matches a reference implementation that loops over all elements.
func TestLatestPerKeyWithRandomScripts(t *testing.T) {
	type keyAndWindow struct {
		key    string
		window model.Window
	}
	type value struct {
		at model.Timestamp
		n  int
	}
	rapid.Check(t, func(rt *rapid.T) {
		var p model.Pipeline
		script := orderScript(&p)
		every := model.Timestamp(rapid.SampledFrom([]int{60, 20}).Draw(rt, "every")) * second
		const size, lateness = 60 * second, 30 * second

		latest := map[keyAndWindow]value{}
		watermark := model.MinTimestamp
		for range rapid.IntRange(1, 25).Draw(rt, "steps") {
			at := model.Timestamp(rapid.IntRange(60, 200).Draw(rt, "at")) * second
			if rapid.IntRange(0, 3).Draw(rt, "kind") == 0 {
				watermark = max(watermark, at)
				script.Watermark(watermark)
				continue
			}
			o := buy(rapid.SampledFrom([]string{"ann", "bob"}).Draw(rt, "key"), rapid.IntRange(0, 9).Draw(rt, "value"))
			script.Add(at, o)
			for start := at - at%every; start > at-size; start -= every {
				w := model.Window{Start: start, End: start + size}
				of := keyAndWindow{o.Key, w}
				v, some := latest[of]
				if w.End+lateness > watermark && (!some || at >= v.at) {
					latest[of] = value{at, o.Value}
				}
			}
		}
		want := map[keyAndWindow]int{}
		for of, v := range latest {
			want[of] = v.n
		}

		last := streamtest.Capture(transforms.LatestPerKey(transforms.Window(script.End(), model.WindowingStrategy{
			Windows:  windowing.Sliding{Size: time.Minute, Every: time.Duration(every) * time.Microsecond},
			Lateness: 30 * time.Second,
			Panes:    drawOne(rt, "panes", []model.PaneMode{model.Accumulating, model.Retracting}),
		})))
		streamtest.Run(t, &p, streamtest.Parallelism(rapid.IntRange(1, 3).Draw(rt, "tasks")))
		got := map[keyAndWindow]int{}
		for _, e := range last.Elements() {
			if !e.Pane.Retraction {
				got[keyAndWindow{e.Value.Key, e.Window}] = e.Value.Value
			}
		}
		if !maps.Equal(got, want) {
			rt.Fatalf("got %v, want %v", got, want)
		}
	})
}
