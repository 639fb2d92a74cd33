package intervaljoin

import (
	"slices"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/util/slicepool"
	"github.com/millrace/millrace/model"
)

// Each side of the join stores elements in two-second slices. The latest possible match is five seconds after an
// element in one case, and three seconds before it in the other.
func TestJoinSideDropsUnmatchableElements(t *testing.T) {
	const second = model.Timestamp(1_000_000)
	for _, c := range []struct {
		reach time.Duration
		open  map[model.Timestamp]int // the expected number of open slices at each watermark, given in seconds
	}{
		{5 * time.Second, map[model.Timestamp]int{0: 3, 8: 3, 9: 2, 16: 2, 17: 1, 26: 1, 27: 0}},
		{-3 * time.Second, map[model.Timestamp]int{0: 3, 1: 2, 8: 2, 9: 1, 18: 1, 19: 0}},
	} {
		for watermark, want := range c.open {
			side := newIntervalJoinSide(engine.StandaloneOp(), "left", c.reach, 2*time.Second, listValueKind[int](), sliceTableFactory[int, int](nil))
			for _, at := range []model.Timestamp{20, 3, 11, 10, 2} {
				if side.sliceFor(at*second, model.MinTimestamp) == nil {
					t.Fatalf("an element at %d s is not kept", at)
				}
			}
			side.dropExpiredSlices(watermark * second)
			if got := side.count(); got != want {
				t.Errorf("reach %v, at %d s: %d slices are left, want %d", c.reach, watermark, got, want)
			}
			if late := side.sliceFor(2*second, watermark*second); (late == nil) != (4*second+model.Timestamp(c.reach/time.Microsecond) <= watermark*second) {
				t.Errorf("reach %v, at %d s: an expired slice was reopened, or an unexpired slice was rejected", c.reach, watermark)
			}
		}
	}
}

// Elements without an event time have the minimum timestamp, and results of the global window have the maximum.
func TestJoinSideHandlesExtremeTimestamps(t *testing.T) {
	side := newIntervalJoinSide(engine.StandaloneOp(), "left", time.Hour, 100*time.Hour, listValueKind[int](), sliceTableFactory[int, int](nil))
	for _, at := range []model.Timestamp{model.MinTimestamp, model.MinTimestamp + 1, -1, 0, model.GlobalWindow.MaxTimestamp()} {
		if s := side.sliceFor(at, model.MinTimestamp); s == nil || !s.Window().Contains(at) {
			t.Errorf("the slice of %v is %v", at, s)
		}
	}
	side.dropExpiredSlices(model.MaxTimestamp)
	if n := side.count(); n > 0 {
		t.Errorf("%d slices are left after the end of time", n)
	}
}

// count returns the number of open slices.
func (s *intervalJoinSide) count() (n int) {
	for _, l := range s.slicesByLength {
		n += len(l.open)
	}
	return n
}

// Consider a file with one element per day that is read before the watermark advances. Even if the join interval is
// short, the elements must not each get a separate slice.
func TestElementsFarApartShareSlices(t *testing.T) {
	side := newIntervalJoinSide(engine.StandaloneOp(), "left", time.Second, time.Second, listValueKind[int](), sliceTableFactory[int, int](nil))
	const day = model.Timestamp(24 * 3600 * 1_000_000)
	for i := range model.Timestamp(100_000) {
		at := i * 7919 % 100_000 * day
		if s := side.sliceFor(at, model.MinTimestamp); s == nil || !s.Window().Contains(at) {
			t.Fatalf("the slice of %v is %v", at, s)
		}
	}
	if n := side.count(); n > 3000 {
		t.Errorf("there are %d slices", n)
	}
}

// A key's list is sorted by timestamp, and then by arrival.
func TestStampedListsAreInOrder(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		var list stampedList[int]
		chunks := new(slicepool.Pool[stamped[int]])
		for i := range rapid.IntRange(0, 300).Draw(t, "elements of an earlier key") { // the list reuses their memory
			list.add(stamped[int]{model.Timestamp(i), -1}, i > 0, chunks)
		}
		var want []stamped[int]
		spread := rapid.SampledFrom([]int{1, 10, 1000}).Draw(t, "spread")
		for i, ahead := range rapid.SliceOfN(rapid.IntRange(0, spread), 1, 1000).Draw(t, "ahead") {
			e := stamped[int]{model.Timestamp(i + ahead), i}
			list.add(e, i > 0, chunks)
			want = append(want, e)
		}
		slices.SortStableFunc(want, func(a, b stamped[int]) int { return int(a.At - b.At) })
		from := model.Timestamp(rapid.IntRange(-1, 2000).Draw(t, "from"))
		to := from + model.Timestamp(rapid.IntRange(0, 2000).Draw(t, "length"))
		var got []stamped[int]
		list.forEachInRange(from, to, func(e *stamped[int]) { got = append(got, *e) })
		want = slices.DeleteFunc(want, func(e stamped[int]) bool { return e.At < from || to < e.At })
		if !slices.Equal(got, want) {
			t.Errorf("from %d to %d, there are %v, want %v", from, to, got, want)
		}
	})
}
