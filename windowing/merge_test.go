package windowing_test

import (
	"slices"
	"testing"

	"pgregory.net/rapid"

	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/windowing"
)

// sortedWindowLists draws distinct windows, sorted in the order that the engine uses.
func sortedWindowLists() *rapid.Generator[[]model.Window] {
	window := rapid.Custom(func(t *rapid.T) model.Window {
		start := model.Timestamp(rapid.IntRange(-30, 30).Draw(t, "start"))
		return model.Window{Start: start, End: start + model.Timestamp(rapid.IntRange(1, 12).Draw(t, "size"))}
	})
	return rapid.Map(rapid.SliceOfNDistinct(window, 0, 12, rapid.ID[model.Window]), func(ws []model.Window) []model.Window {
		slices.SortFunc(ws, func(a, b model.Window) int {
			if a.Start != b.Start {
				return int(a.Start - b.Start)
			}
			return int(a.End - b.End)
		})
		return ws
	})
}

// referenceMerge is the reference implementation: it merges overlapping pairs of windows until none overlap.
func referenceMerge(windows []model.Window) []model.Window {
	into := slices.Clone(windows)
	for again := true; again; {
		again = false
		for i := range into {
			for j := range into {
				if span := into[i].Span(into[j]); into[i].Overlaps(into[j]) && (into[i] != span || into[j] != span) {
					into[i], into[j], again = span, span, true
				}
			}
		}
	}
	return into
}

func TestMergeOverlappingLeavesNoOverlap(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		windows := sortedWindowLists().Draw(t, "windows")
		got := make([]model.Window, len(windows))
		windowing.MergeOverlapping(windows, got)
		if want := referenceMerge(windows); !slices.Equal(got, want) {
			t.Fatalf("%v became\n%v, want\n%v", windows, got, want)
		}
	})
}

func TestMergingTwiceChangesNothing(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		windows := sortedWindowLists().Draw(t, "windows")
		once := make([]model.Window, len(windows))
		windowing.MergeOverlapping(windows, once)
		once = slices.Compact(once)
		twice := make([]model.Window, len(once))
		windowing.MergeOverlapping(once, twice)
		if !slices.Equal(once, twice) {
			t.Fatalf("%v merged further, to %v", once, twice)
		}
	})
}

// TestSessionsDoNotDependOnTheOrderOfArrival adds elements one at a time in random order. The result must be the same
// as for all elements at once: two consecutive timestamps share a session if they are less than a gap apart.
func TestSessionsDoNotDependOnTheOrderOfArrival(t *testing.T) {
	const gap = 5
	sessions := windowing.Sessions{Gap: gap * 1000}
	rapid.Check(t, func(t *rapid.T) {
		times := rapid.SliceOfN(rapid.IntRange(0, 100), 1, 20).Draw(t, "times")

		var open []model.Window
		for _, at := range times {
			open = sessions.AssignWindows(open, model.Timestamp(at))
			slices.SortFunc(open, func(a, b model.Window) int { return int(a.Start - b.Start) })
			into := slices.Clone(open)
			sessions.MergeWindows(open, into)
			open = slices.Compact(into)
		}

		slices.Sort(times)
		var want []model.Window
		for i, at := range times {
			if i == 0 || at-times[i-1] >= gap {
				want = append(want, model.Window{Start: model.Timestamp(at)})
			}
			want[len(want)-1].End = model.Timestamp(at + gap)
		}
		if !slices.Equal(open, want) {
			t.Fatalf("sessions of %v are %v, want %v", times, open, want)
		}
	})
}

func TestSessionsThatOnlyTouchStayApart(t *testing.T) {
	touching := []model.Window{{Start: 0, End: 5}, {Start: 5, End: 10}}
	into := make([]model.Window, 2)
	windowing.MergeOverlapping(touching, into)
	if !slices.Equal(into, touching) {
		t.Errorf("%v became %v", touching, into)
	}
}
