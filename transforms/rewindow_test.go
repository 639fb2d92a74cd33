package transforms_test

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/testing/streamtest"
	"github.com/millrace/millrace/transforms"
	"github.com/millrace/millrace/windowing"
)

// These tests check windowing across several aggregations: reassigned windows, inherited windows, merged windows, and
// flattened inputs with different windows.

type keyed = model.PCollection[model.KV[string, int]]

// summed sums the values of each key, and emits each pane as a separate element.
func summed(c keyed) keyed { return transforms.EachPane(transforms.CombinePerKey(c, transforms.Sum)) }

// asIs passes elements through a Do unchanged, which forces their windows to be assigned.
func asIs(c keyed) keyed {
	return transforms.Do(c, passOn[model.KV[string, int]])
}

func TestRegroupingUsesTheSameWindows(t *testing.T) {
	var p model.Pipeline
	sales := streamtest.NewStream[model.KV[string, int]](&p).
		Add(10*second, of("a", 1, 2)...).
		Add(70*second, of("a", 3)...).
		Add(80*second, of("b", 4)...).
		End()
	perKey := transforms.Values(summed(windowed(sales, minutes)))
	streamtest.Collect(t, transforms.CombineGlobally(perKey, transforms.Counting)).WantPanes(t,
		streamtest.OnTime(between(0, 60), int64(1)),
		streamtest.OnTime(between(60, 120), int64(2)))
}

func TestWindowingAgainCutsPanesByTheEndOfTheirWindow(t *testing.T) {
	var p model.Pipeline
	sales := streamtest.NewStream[model.KV[string, int]](&p).
		Add(10*second, of("a", 1)...).
		Add(70*second, of("a", 2)...).
		Add(130*second, of("a", 4)...).
		End()
	perMinute := summed(windowed(sales, minutes))
	perTwo := windowed(perMinute, windowing.Fixed{Size: 2 * time.Minute})
	streamtest.Collect(t, groupAndFormat(perTwo)).WantPanes(t,
		streamtest.OnTime(between(0, 120), "a[1 2]"),
		streamtest.OnTime(between(120, 240), "a[4]"))
}

func TestWindowingAgainMergesAgain(t *testing.T) {
	var p model.Pipeline
	visits := streamtest.NewStream[model.KV[string, int]](&p).
		Add(0, of("a", 1)...).
		Add(100*second, of("a", 2)...).
		End()
	// With a 60 s gap, the sessions end at 60 s and 160 s, less than 120 s apart.
	once := windowed(visits, sessions)
	again := windowed(summed(once), windowing.Sessions{Gap: 120 * time.Second})
	streamtest.Collect(t, groupAndFormat(again)).Want(t, "a[1 2]")
}

func TestWindowIntoTheGlobalOneForgetsWindows(t *testing.T) {
	var p model.Pipeline
	sales := streamtest.NewStream[model.KV[string, int]](&p).Bounded().
		Add(10*second, of("a", 1)...).
		Add(70*second, of("a", 2)...).
		End()
	all := transforms.Window(summed(windowed(sales, minutes)), model.WindowingStrategy{Windows: windowing.Global{}})
	streamtest.Collect(t, groupAndFormat(all)).WantPanes(t, streamtest.OnTime(model.GlobalWindow, "a[1 2]"))
}

// visits returns two visits for key a, 30 s apart, and one for key b. The one-minute session gap merges the visits of
// key a.
func visits(p *model.Pipeline) keyed {
	return windowed(streamtest.NewStream[model.KV[string, int]](p).
		Add(0, of("a", 1)...).
		Add(30*second, of("a", 2)...).
		Add(45*second, of("b", 4)...).
		End(), sessions)
}

func TestSessionsMergeAfterADo(t *testing.T) {
	var p model.Pipeline
	streamtest.Collect(t, groupAndFormat(asIs(visits(&p)))).WantPanes(t,
		streamtest.OnTime(between(0, 90), "a[1 2]"),
		streamtest.OnTime(between(45, 105), "b[4]"))
}

func TestSessionsMergeAfterADoAndNewKeys(t *testing.T) {
	var p model.Pipeline
	all := transforms.KeyBy(transforms.Values(asIs(visits(&p))), func(int) string { return "all" })
	streamtest.Collect(t, groupAndFormat(all)).WantPanes(t, streamtest.OnTime(between(0, 105), "all[1 2 4]"))
}

func TestSessionsThatWereGroupedDoNotMergeAgain(t *testing.T) {
	var p model.Pipeline
	// The sessions of a and b overlap, but do not merge under their new common key.
	all := transforms.KeyBy(transforms.Values(summed(visits(&p))), func(int) string { return "all" })
	streamtest.Collect(t, groupAndFormat(all)).WantPanes(t,
		streamtest.OnTime(between(0, 90), "all[3]"),
		streamtest.OnTime(between(45, 105), "all[4]"))
}

func TestSessionsThatWereGroupedDoNotMergeAgainAfterADo(t *testing.T) {
	var p model.Pipeline
	all := transforms.KeyBy(transforms.Values(asIs(summed(visits(&p)))), func(int) string { return "all" })
	streamtest.Collect(t, groupAndFormat(all)).WantPanes(t,
		streamtest.OnTime(between(0, 90), "all[3]"),
		streamtest.OnTime(between(45, 105), "all[4]"))
}

func TestFlattenOfCarriedAndUncarriedWindows(t *testing.T) {
	for _, order := range bothOrders {
		t.Run(order.name, func(t *testing.T) {
			var p model.Pipeline
			sales := windowed(streamtest.NewStream[model.KV[string, int]](&p).
				Add(10*second, of("a", 1, 2)...).
				Add(70*second, of("a", 4)...).
				End(), sliding)
			both := order.flatten(sales, asIs(sales))
			streamtest.Collect(t, groupAndFormat(both)).WantPanes(t,
				streamtest.OnTime(between(-30, 30), "a[1 1 2 2]"),
				streamtest.OnTime(between(0, 60), "a[1 1 2 2]"),
				streamtest.OnTime(between(30, 90), "a[4 4]"),
				streamtest.OnTime(between(60, 120), "a[4 4]"))
		})
	}
}

func TestFlattenOfGroupedAndUngroupedWindows(t *testing.T) {
	for _, order := range bothOrders {
		t.Run(order.name, func(t *testing.T) {
			var p model.Pipeline
			sales := windowed(streamtest.NewStream[model.KV[string, int]](&p).
				Add(10*second, of("a", 1, 2)...).
				End(), minutes)
			streamtest.Collect(t, groupAndFormat(order.flatten(sales, summed(sales)))).WantPanes(t,
				streamtest.OnTime(between(0, 60), "a[1 2 3]"))
		})
	}
}

// If one input has unmerged sessions, the sessions of all inputs are merged.
func TestFlattenOfGroupedAndUngroupedSessionsMergesThem(t *testing.T) {
	for _, order := range bothOrders {
		t.Run(order.name, func(t *testing.T) {
			var p model.Pipeline
			streamtest.Collect(t, groupAndFormat(order.flatten(visits(&p), summed(visits(&p))))).WantPanes(t,
				streamtest.OnTime(between(0, 90), "a[1 2 3]"),
				streamtest.OnTime(between(45, 105), "b[4 4]"))
		})
	}
}

func TestFlattenOfGroupedSessionsLeavesThemAlone(t *testing.T) {
	var p model.Pipeline
	all := func() keyed {
		return transforms.KeyBy(transforms.Values(summed(visits(&p))), func(int) string { return "all" })
	}
	streamtest.Collect(t, groupAndFormat(transforms.Flatten(all(), all()))).WantPanes(t,
		streamtest.OnTime(between(0, 90), "all[3 3]"),
		streamtest.OnTime(between(45, 105), "all[4 4]"))
}

var bothOrders = []struct {
	name    string
	flatten func(a, b keyed) keyed
}{
	{"inputs in order", func(a, b keyed) keyed { return transforms.Flatten(a, b) }},
	{"inputs swapped", func(a, b keyed) keyed { return transforms.Flatten(b, a) }},
}

func TestJoinOfGroupedAndUngroupedWindows(t *testing.T) {
	for _, fn := range []model.WindowFn{minutes, sessions} {
		for _, side := range []string{"left", "right"} {
			t.Run(fmt.Sprint(fn, " grouped on the ", side), func(t *testing.T) {
				var p model.Pipeline
				sales := windowed(streamtest.NewStream[model.KV[string, int]](&p).
					Add(0, of("a", 1)...).
					Add(30*second, of("a", 2)...).
					End(), fn)
				left, right := summed(sales), sales
				if side == "right" {
					left, right = right, left
				}
				joined := transforms.CoGroup(left, right, func(_ string, a, b []int, emit func(string)) {
					emit(fmt.Sprint(slices.Sorted(slices.Values(append(slices.Clone(a), b...)))))
				})
				streamtest.Collect(t, joined).Want(t, "[1 2 3]")
			})
		}
	}
}

// A trip is a name and a duration in minutes.
type trip = model.KV[string, int]

// trips are non-merging windows whose length is taken from the element.
type trips struct{}

func (trips) AssignElementWindows(dst []model.Window, v trip, t model.Timestamp) []model.Window {
	return append(dst, model.Window{Start: t, End: t.Add(time.Duration(v.Value) * time.Minute)})
}

func (trips) AssignWindows(dst []model.Window, t model.Timestamp) []model.Window {
	return append(dst, model.Window{Start: t, End: t + 1})
}
func (trips) Validate() error     { return nil }
func (trips) String() string      { return "trips" }
func (trips) ElementType() string { return "a trip" }

func TestElementDependentWindowsArePreservedDownstream(t *testing.T) {
	var p model.Pipeline
	all := streamtest.NewStream[trip](&p).
		Add(0, model.KVOf("bus", 1), model.KVOf("train", 2), model.KVOf("tram", 1)).
		Watermark(60 * second).
		End()
	names := transforms.Map(windowed(all, trips{}), func(v trip) string { return v.Key })
	perWindow := transforms.CombineGlobally(names, transforms.Counting)
	streamtest.Collect(t, perWindow).WantPanes(t,
		streamtest.OnTime(between(0, 60), int64(2)).AtStep(2),
		streamtest.OnTime(between(0, 120), int64(1)).AtStep(3))
}
