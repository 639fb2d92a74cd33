package transforms_test

import (
	"slices"
	"strings"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/testing/streamtest"
	"github.com/millrace/millrace/transforms"
)

func ExampleDeduplicate() {
	type payment = model.KV[string, int] // an ID, and cents
	var p model.Pipeline
	payments := transforms.Create(&p, model.KVOf("a", 120), model.KVOf("b", 80), model.KVOf("a", 120))
	once := transforms.Deduplicate(payments, func(p payment) string { return p.Key }, 24*time.Hour)

	printAll(once)
	// Unordered output:
	// a: 120
	// b: 80
}

// firstOrders drops a customer's repeated orders for one minute.
func firstOrders(c orders, opts ...model.Option) orders {
	return transforms.Deduplicate(c, func(o order) string { return o.Key }, time.Minute, opts...)
}

func TestDeduplicateDropsRepeatsForATime(t *testing.T) {
	var p model.Pipeline
	first := streamtest.Capture(firstOrders(orderScript(&p).
		Add(100*second, buy("ann", 1), buy("bob", 1)).
		Add(110*second, buy("ann", 2)).
		Add(20*second, buy("ann", 3)). // out of order
		Watermark(159*second).
		Add(30*second, buy("ann", 4)). // late
		Add(159*second, buy("ann", 5)).
		Watermark(160*second). // a minute after ann's first order
		Add(160*second, buy("ann", 6)).
		Add(170*second, buy("bob", 2)).
		Add(219*second, buy("ann", 7)).
		End()))
	streamtest.Replay(t, &p, func(t testing.TB) {
		first.WantPanes(t,
			streamtest.Unfired(everything, buy("ann", 1), buy("bob", 1)).AtStep(1),
			streamtest.Unfired(everything, buy("ann", 6)).AtStep(8),
			streamtest.Unfired(everything, buy("bob", 2)).AtStep(9))
		first.WantDropped(t, 0) // duplicates are not counted as dropped late data
	})
}

// If the first element is late, its deduplication period starts at the watermark at which it arrives.
func TestDeduplicateRemembersALateElement(t *testing.T) {
	var p model.Pipeline
	streamtest.Collect(t, firstOrders(orderScript(&p).
		Watermark(200*second).
		Add(10*second, buy("ann", 1)).
		Add(10*second, buy("ann", 2)).
		Watermark(259*second).
		Add(20*second, buy("ann", 3)).
		Watermark(260*second).
		Add(30*second, buy("ann", 4)).
		End())).Want(t, buy("ann", 1), buy("ann", 4))
}

func TestDeduplicateInWindows(t *testing.T) {
	var p model.Pipeline
	var late model.LateData[order]
	first := streamtest.Capture(firstOrders(byMinute(orderScript(&p).
		Add(50*second, buy("ann", 1)).
		Add(70*second, buy("ann", 2)).
		Watermark(65*second).
		Add(51*second, buy("ann", 3)).
		Add(52*second, buy("bob", 1)).
		Watermark(80*second).
		Add(53*second, buy("cid", 1)). // too late
		End(), 20*time.Second), late.To()))
	dropped := streamtest.CaptureDropped(late.Collection())
	streamtest.Run(t, &p)
	first.WantPanes(t,
		streamtest.Unfired(firstMinute, buy("ann", 1)).AtStep(1),
		streamtest.Unfired(fromTo(60, 120), buy("ann", 2)).AtStep(2),
		streamtest.Unfired(firstMinute, buy("bob", 1)).AtStep(5))
	dropped.WantDropped(t, streamtest.Expired(firstMinute, buy("cid", 1)))
}

func ExampleDeduplicateByProcessingTime() {
	host := func(alert string) string { return strings.Fields(alert)[0] }
	var p model.Pipeline
	alerts := transforms.Create(&p, "db1 is full", "web is down", "db1 is full")
	once := transforms.DeduplicateByProcessingTime(alerts, host, time.Hour)

	printAll(once)
	// Unordered output:
	// db1 is full
	// web is down
}

// Only processing time matters. Timestamps and the watermark have no effect.
func TestDeduplicateByProcessingTimeUsesTheClock(t *testing.T) {
	var p model.Pipeline
	first := streamtest.Capture(transforms.DeduplicateByProcessingTime(orderScript(&p).
		Add(100*second, buy("ann", 1)).
		Elapse(30*time.Second).
		Add(900*second, buy("ann", 2), buy("bob", 1)).
		Watermark(900*second).
		Elapse(30*time.Second). // a minute after ann's first order
		Add(10*second, buy("ann", 3), buy("bob", 2)).
		Elapse(59*time.Second).
		Add(10*second, buy("ann", 4), buy("bob", 3)).
		End(), func(o order) string { return o.Key }, time.Minute))
	streamtest.Replay(t, &p, func(t testing.TB) {
		first.WantPanes(t,
			streamtest.Unfired(everything, buy("ann", 1)).AtStep(1),
			streamtest.Unfired(everything, buy("bob", 1)).AtStep(3),
			streamtest.Unfired(everything, buy("ann", 3)).AtStep(6),
			streamtest.Unfired(everything, buy("bob", 3)).AtStep(8))
	})
}

func TestDeduplicateRemembersAfterStops(t *testing.T) {
	lastDigit := func(n string) string { return n[len(n)-1:] }
	for name, first := range map[string]func(model.PCollection[string]) model.PCollection[string]{
		"by event time": func(c model.PCollection[string]) model.PCollection[string] {
			return transforms.Deduplicate(c, lastDigit, time.Hour)
		},
		"by processing time": func(c model.PCollection[string]) model.PCollection[string] {
			return transforms.DeduplicateByProcessingTime(c, lastDigit, time.Hour)
		},
	} {
		ones := func(c model.PCollection[int64]) model.PCollection[int64] {
			return transforms.Map(first(asLines(c)), func(string) int64 { return 1 })
		}
		if n := sumAfterStops(t, ones); n != 10 {
			t.Errorf("%s: %d numbers passed, want one for each last digit", name, n)
		}
	}
}

// Deduplicate matches a reference implementation that loops over all elements.
func TestDeduplicateWithRandomScripts(t *testing.T) {
	type keyAndWindow struct {
		key    string
		window model.Window
	}
	rapid.Check(t, func(rt *rapid.T) {
		var p model.Pipeline
		script := orderScript(&p)
		inMinutes := rapid.Bool().Draw(rt, "in minutes")
		byClock := rapid.Bool().Draw(rt, "by processing time")
		within := model.Timestamp(rapid.IntRange(1, 90).Draw(rt, "within")) * second
		const lateness = 40 * second

		var want []order
		until := map[keyAndWindow]model.Timestamp{}
		watermark, clock := model.MinTimestamp, model.Timestamp(0)
		for i := range rapid.IntRange(1, 25).Draw(rt, "steps") {
			at := model.Timestamp(rapid.IntRange(0, 200).Draw(rt, "at")) * second
			switch rapid.IntRange(0, 4).Draw(rt, "kind") {
			case 0:
				watermark = max(watermark, at)
				script.Watermark(watermark)
				continue
			case 1:
				clock += second + at/4
				script.Elapse(time.Second + time.Duration(at/4)*time.Microsecond)
				continue
			}
			o := buy(rapid.SampledFrom([]string{"ann", "bob"}).Draw(rt, "key"), i)
			script.Add(at, o)
			of := keyAndWindow{o.Key, everything}
			if inMinutes {
				start := at - at%(60*second)
				of.window = model.Window{Start: start, End: start + 60*second}
				if of.window.End+lateness <= watermark {
					continue
				}
			}
			now := max(at, watermark)
			if byClock {
				now = clock
			}
			if end, seen := until[of]; !seen || end <= now {
				want = append(want, o)
				until[of] = now + within
			}
		}
		c := script.End()
		if inMinutes {
			c = byMinute(c, 40*time.Second)
		}
		deduplicate := transforms.Deduplicate[order, string]
		if byClock {
			deduplicate = transforms.DeduplicateByProcessingTime
		}
		first := streamtest.Capture(deduplicate(c, func(o order) string { return o.Key }, time.Duration(within)*time.Microsecond))
		streamtest.Run(t, &p, streamtest.Parallelism(rapid.IntRange(1, 3).Draw(rt, "tasks")))
		var got []order
		for _, e := range first.Elements() { // each step adds one element, so the output is in order
			got = append(got, e.Value)
		}
		if !slices.Equal(got, want) {
			rt.Fatalf("got %v, want %v", got, want)
		}
	})
}
