package transforms_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/coder"
	"github.com/millrace/millrace/testing/streamtest"
	"github.com/millrace/millrace/transforms"
)

type batch = model.KV[string, []int]

func batchOf(key string, values ...int) batch { return model.KVOf(key, values) }

func ExampleGroupIntoBatches() {
	var p model.Pipeline
	readings := transforms.Create(&p, model.KVOf("Lima", 15), model.KVOf("Oslo", 6), model.KVOf("Lima", 22), model.KVOf("Lima", 19))

	batches := transforms.GroupIntoBatches(readings, transforms.Batches{Values: 2, Bytes: 1 << 20, Wait: 5 * time.Second})

	printAll(batches)
	// Unordered output:
	// Lima: [15 22]
	// Lima: [19]
	// Oslo: [6]
}

func TestBatchesComeWhenFullOrAfterAWait(t *testing.T) {
	var p model.Pipeline
	batches := streamtest.Capture(transforms.GroupIntoBatches(orderScript(&p).
		Add(10*second, buy("ann", 1), buy("ann", 2), buy("bob", 3), buy("ann", 4)).
		Add(5*second, buy("ann", 5)).
		Elapse(4*time.Second).
		Add(20*second, buy("ann", 6), buy("bob", 7)). // bob's first value has waited only four seconds
		Elapse(time.Second).
		Elapse(4*time.Second). // ann's second batch has waited five seconds
		Add(30*second, buy("cid", 8)).
		End(), transforms.Batches{Values: 3, Wait: 5 * time.Second}))
	streamtest.Replay(t, &p, func(t testing.TB) {
		batches.WantPanes(t,
			streamtest.Unfired(everything, batchOf("ann", 1, 2, 4)).AtStep(1).Stamped(10*second),
			streamtest.Unfired(everything, batchOf("ann", 5, 6), batchOf("bob", 3, 7)).AtStep(5).Stamped(20*second),
			streamtest.Unfired(everything, batchOf("cid", 8)).AtStep(8))
	})
}

// If Wait is not set, only the batch size and the end of the window cause a batch to be emitted.
func TestBatchesOfAWindow(t *testing.T) {
	for _, lateness := range []time.Duration{0, 20 * time.Second} {
		var p model.Pipeline
		var late model.LateData[order]
		c := transforms.GroupIntoBatches(byMinute(orderScript(&p).
			Add(10*second, buy("ann", 1), buy("ann", 2), buy("ann", 3), buy("bob", 4)).
			Add(70*second, buy("ann", 5)).
			Elapse(time.Hour).
			Watermark(60*second).
			Add(20*second, buy("ann", 6)). // late
			Watermark(80*second).
			Add(30*second, buy("ann", 7)). // too late
			End(), lateness), transforms.Batches{Values: 2}, late.To())
		batches, dropped := streamtest.Capture(c), streamtest.CaptureDropped(late.Collection())
		values := streamtest.Capture(transforms.CombinePerKey(transforms.Map(c, func(b batch) order { return buy(b.Key, len(b.Value)) }), transforms.Sum))
		streamtest.Run(t, &p)
		want := []streamtest.Pane[batch]{
			streamtest.Unfired(firstMinute, batchOf("ann", 1, 2)).AtStep(1),
			streamtest.Unfired(firstMinute, batchOf("ann", 3), batchOf("bob", 4)).AtStep(4).Stamped(firstMinute.MaxTimestamp()),
			streamtest.Unfired(firstMinute, batchOf("ann", 6)).AtStep(5),
			streamtest.Unfired(fromTo(60, 120), batchOf("ann", 5)).AtStep(8),
		}
		wantValues := []streamtest.Pane[order]{
			streamtest.OnTime(firstMinute, buy("ann", 3), buy("bob", 1)), // batching made no value late
			streamtest.Late(firstMinute, buy("ann", 4)),
			streamtest.OnTime(fromTo(60, 120), buy("ann", 1)),
		}
		if lateness == 0 {
			want, wantValues = slices.Delete(want, 2, 3), slices.Delete(wantValues, 1, 2)
			dropped.WantDropped(t, streamtest.Expired(firstMinute, buy("ann", 6), buy("ann", 7)))
		} else {
			dropped.WantDropped(t, streamtest.Expired(firstMinute, buy("ann", 7)))
		}
		batches.WantPanes(t, want...)
		values.WantPanes(t, wantValues...)
	}
}

// A late value that completes a batch does not make the batch's other values late.
func TestBatchIsNotBehindTheWatermark(t *testing.T) {
	var p model.Pipeline
	batches := transforms.GroupIntoBatches(orderScript(&p).
		Add(10*second, buy("ann", 1)).
		Watermark(90*second).
		Add(20*second, buy("ann", 2)).
		End(), transforms.Batches{Values: 2})
	streamtest.Collect(t, batches).WantPanes(t, streamtest.Unfired(everything, batchOf("ann", 1, 2)).AtStep(3).Stamped(90*second))
}

// A short string is encoded in its length plus one byte. A string that does not fit starts the next batch, and a full
// batch is emitted immediately.
func TestBatchesRespectTheSizeLimit(t *testing.T) {
	text := func(n int) model.KV[string, string] { return model.KVOf("ann", strings.Repeat("x", n-1)) }
	var p model.Pipeline
	texts := streamtest.NewStream[model.KV[string, string]](&p).
		Add(1*second, text(40), text(40)).
		Add(9*second, text(21)). // exceeds the batch size by one byte
		Add(3*second, text(79)). // fills the batch exactly
		Add(4*second, text(10)).
		Add(2*second, text(500)). // exceeds the batch size on its own
		Add(6*second, text(90)).
		Elapse(5 * time.Second).
		End()
	lengths := transforms.Map(transforms.GroupIntoBatches(texts, transforms.Batches{Bytes: 100, Wait: 5 * time.Second}), func(b model.KV[string, []string]) (bytes string) {
		for _, text := range b.Value {
			bytes += fmt.Sprint(len(text)+1, " ")
		}
		return bytes
	})
	streamtest.Collect(t, lengths).WantPanes(t,
		streamtest.Unfired(everything, "40 40 ").AtStep(2).Stamped(9*second), // the timestamp of the element that closed the batch
		streamtest.Unfired(everything, "21 79 ").AtStep(3).Stamped(9*second),
		streamtest.Unfired(everything, "10 ", "500 ").AtStep(5),
		streamtest.Unfired(everything, "90 ").AtStep(7).Stamped(6*second))
}

func TestBatchesSurviveStops(t *testing.T) {
	sum := sumAfterStops(t, func(numbers model.PCollection[int64]) model.PCollection[int64] {
		byThree := transforms.Map(numbers, func(n int64) order { return buy(fmt.Sprint(n%3), int(n)) })
		batches := transforms.GroupIntoBatches(byThree, transforms.Batches{Values: 7, Bytes: 13})
		return transforms.Map(batches, func(b batch) (sum int64) {
			if len(b.Value) > 7 {
				t.Errorf("a batch of %d values", len(b.Value))
			}
			for _, n := range b.Value {
				sum += int64(n)
			}
			return sum
		})
	})
	if sum != sumOfAll {
		t.Errorf("the sum is %d, want %d", sum, sumOfAll)
	}
}

// GroupIntoBatches matches a reference implementation that loops over all keys and windows.
func TestBatchesWithRandomScripts(t *testing.T) {
	type waiting struct {
		key         string
		window      model.Window
		values      []int
		latest, due model.Timestamp
		bytes       int
	}
	encoding, err := coder.For[int]()
	if err != nil {
		t.Fatal(err)
	}
	rapid.Check(t, func(rt *rapid.T) {
		var p model.Pipeline
		script := orderScript(&p)
		inMinutes := rapid.Bool().Draw(rt, "in minutes")
		wait := model.Timestamp(rapid.IntRange(0, 20).Draw(rt, "wait")) * second
		most := transforms.Batches{Values: rapid.IntRange(0, 4).Draw(rt, "values"), Bytes: rapid.IntRange(0, 8).Draw(rt, "bytes"), Wait: time.Duration(wait) * time.Microsecond}
		if most == (transforms.Batches{}) {
			most.Values = 1
		}
		lateness := model.Timestamp(rapid.SampledFrom([]int{0, 30}).Draw(rt, "lateness")) * second

		var want []string
		var all []*waiting
		watermark, now, step := model.MinTimestamp, model.Timestamp(0), 0
		flush := func(ready func(*waiting) bool) {
			for _, w := range all {
				if len(w.values) > 0 && ready(w) {
					at := max(w.latest, min(watermark, w.window.MaxTimestamp()))
					want = append(want, fmt.Sprint(step, w.key, w.values, seconds(w.window), at))
					w.values, w.bytes = nil, 0
				}
			}
		}
		over := func(w *waiting) bool { return w.window.End <= watermark }
		steps := rapid.IntRange(1, 25).Draw(rt, "steps")
		for step = 1; step <= steps; step++ {
			at := model.Timestamp(rapid.IntRange(0, 200).Draw(rt, "at")) * second
			switch rapid.IntRange(0, 5).Draw(rt, "kind") {
			case 0:
				watermark = max(watermark, at)
				script.Watermark(watermark)
				flush(over)
			case 1:
				script.Elapse(time.Second + time.Duration(at/10)*time.Microsecond)
				now += second + at/10
				flush(func(w *waiting) bool { return wait > 0 && w.due <= now })
			default:
				o := buy(rapid.SampledFrom([]string{"ann", "bob"}).Draw(rt, "key"), step+rapid.SampledFrom([]int{0, 1000, 1 << 20, 1 << 60}).Draw(rt, "more"))
				script.Add(at, o)
				encoded, err := encoding.Append(nil, &o.Value)
				if err != nil {
					rt.Fatal(err)
				}
				window := everything
				if inMinutes {
					start := at - at%(60*second)
					window = model.Window{Start: start, End: start + 60*second}
					if window.End+lateness <= watermark {
						continue
					}
				}
				i := slices.IndexFunc(all, func(w *waiting) bool { return w.key == o.Key && w.window == window })
				if i < 0 {
					i = len(all)
					all = append(all, &waiting{key: o.Key, window: window})
				}
				w := all[i]
				if most.Bytes > 0 && w.bytes+len(encoded) > most.Bytes {
					w.latest = max(w.latest, at)
					flush(func(other *waiting) bool { return other == w })
				}
				w.bytes += len(encoded)
				if len(w.values) == 0 {
					w.latest, w.due = at, now+wait
				}
				w.values, w.latest = append(w.values, o.Value), max(w.latest, at)
				flush(func(w *waiting) bool {
					return len(w.values) == most.Values || most.Bytes > 0 && w.bytes >= most.Bytes || over(w)
				})
			}
		}
		watermark = model.MaxTimestamp
		flush(over)

		c := script.End()
		if inMinutes {
			c = byMinute(c, time.Duration(lateness)*time.Microsecond)
		}
		batches := streamtest.Capture(transforms.GroupIntoBatches(c, most))
		streamtest.Run(t, &p, streamtest.Parallelism(rapid.IntRange(1, 3).Draw(rt, "tasks")))
		var got []string
		for _, e := range batches.Elements() {
			got = append(got, fmt.Sprint(e.Step, e.Value.Key, e.Value.Value, seconds(e.Window), e.Timestamp))
		}
		slices.Sort(got)
		slices.Sort(want)
		if !slices.Equal(got, want) {
			rt.Fatalf("got %q, want %q", got, want)
		}
	})
}
