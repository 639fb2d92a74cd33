package aggregation

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/engine/internal/operatortest"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/windowing"
)

// exactSum sums integers. It counts its calls of Merge and Unmerge, if calls is set.
type exactSum struct{ calls *int }

func (exactSum) New() int64           { return 0 }
func (exactSum) Add(a, v int64) int64 { return a + v }
func (exactSum) Result(a int64) int64 { return a }

func (c exactSum) Merge(a, b int64) int64 {
	if c.calls != nil {
		*c.calls++
	}
	return a + b
}

func (c exactSum) Unmerge(a, b int64) int64 { return c.Merge(a, -b) }

// inPlaceSumCombiner sums integers in place. Its Result method corrupts the accumulator, which is harmless if each window merges
// its slices into a new accumulator.
type inPlaceSumCombiner struct{}

func (inPlaceSumCombiner) New() *int64                  { return new(int64) }
func (inPlaceSumCombiner) Add(a *int64, v int64) *int64 { *a += v; return a }
func (inPlaceSumCombiner) Merge(a, b *int64) *int64     { *a += *b; return a }
func (inPlaceSumCombiner) Unmerge(a, b *int64) *int64   { *a -= *b; return a }
func (inPlaceSumCombiner) Result(a *int64) int64        { *a *= 3; return *a }

// withoutUnmerge exposes only the Combiner methods, which hides Unmerge.
type withoutUnmerge[A any] struct {
	model.Combiner[int64, A, int64]
}

// A slidingCombineFixture is the post-shuffle operator of a combine over sliced windows.
type slidingCombineFixture[A any] struct {
	*alignedWindowOp
	by   model.Combiner[int64, A, int64]
	rows engine.Records[engine.Record[int, A]]
}

func newSlidingCombineFixture[A any](s model.WindowingStrategy, by model.Combiner[int64, A, int64], out engine.Emit[model.KV[int, int64]]) *slidingCombineFixture[A] {
	cfg := engine.Config{Context: context.Background(), Of: 1, KeyGroups: 1}
	node := &model.Node{Name: "sum", Inputs: []*model.Collection{{Windowing: &model.Windowing{Strategy: s}}}, Outputs: []*model.Collection{{}}}
	spec := NewCombine(&CombineSpec[int, int64, A, int64]{Combiner: by})
	return &slidingCombineFixture[A]{alignedWindowOp: spec.Receiver(engine.NewStandaloneOp(node, cfg), [][]any{{out}}).(*alignedWindowOp), by: by}
}

// add sends a value for each of the keys.
func (s *slidingCombineFixture[A]) add(at model.Timestamp, v int64, keys ...int) {
	slice := s.slicing.Slice(at)
	if len(s.windowsOf(slice)) == 0 {
		return
	}
	s.rows.Rows = s.rows.Rows[:0]
	for _, k := range keys {
		hash := uint64(k+1) * 0x9e3779b97f4a7c15
		s.rows.Rows = append(s.rows.Rows, engine.Record[int, A]{Key: k, Hash: hash ^ hash>>32, Window: slice, N: 1, Part: s.by.Add(s.by.New(), v)})
	}
	s.Receive(0, &s.rows)
}

func sliding(size, every int) model.WindowingStrategy {
	return model.WindowingStrategy{Windows: windowing.Sliding{Size: operatortest.Ticks(model.Timestamp(size)), Every: operatortest.Ticks(model.Timestamp(every))}}
}

func keysFrom(first, n int) (keys []int) {
	for k := range n {
		keys = append(keys, first+k)
	}
	return keys
}

func ignorePane(*model.Meta, *model.KV[int, int64]) {}

// twoSizes assigns windows of size 2 and size 7 at each instant. As a result, a window may exclude slices that a later
// window needs.
type twoSizes struct{ windowing.Sliding }

func (s twoSizes) AssignWindows(dst []model.Window, t model.Timestamp) []model.Window {
	for end := t + 1; end <= t+7; end++ {
		if dst = append(dst, model.Window{Start: end - 7, End: end}); end <= t+2 {
			dst = append(dst, model.Window{Start: end - 2, End: end})
		}
	}
	return dst
}

func (s twoSizes) SliceWindows(dst []model.Window, slice model.Window) []model.Window {
	return s.AssignWindows(dst, slice.Start)
}

// randomPanes returns the panes of a random stream. It has late elements, bursts of keys, and a watermark that jumps.
func randomPanes[A any](seed uint64, by model.Combiner[int64, A, int64]) (panes []string) {
	rng := rand.New(rand.NewPCG(seed, 0))
	s := sliding(1+rng.IntN(16), 1+rng.IntN(4))
	if rng.IntN(4) == 0 {
		s.Windows = twoSizes{windowing.Sliding{Size: operatortest.Ticks(1), Every: operatortest.Ticks(1)}}
	}
	s.Lateness, s.Panes = operatortest.Ticks(model.Timestamp(5*rng.IntN(3))), []model.PaneMode{model.Discarding, model.Accumulating}[rng.IntN(2)]
	g := newSlidingCombineFixture(s, by, func(m *model.Meta, kv *model.KV[int, int64]) {
		panes = append(panes, fmt.Sprint(int64(m.Window.Start), int64(m.Window.End), m.Pane.Index, *kv))
	})
	front, crowd := model.Timestamp(0), 4+rng.IntN(30)
	for range 120 {
		at := front + model.Timestamp(rng.IntN(14)-8)
		switch kind := rng.IntN(100); {
		case kind == 0:
			g.add(at, 1, keysFrom(0, 400)...)
		case kind < 70:
			g.add(at, rng.Int64N(5)-2, rng.Perm(40)[:1+rng.IntN(crowd)]...) // some sums are 0
		case kind == 70:
			front += 40
			fallthrough
		default:
			front += model.Timestamp(rng.IntN(4))
			g.Advance(0, front)
		}
	}
	g.Advance(0, model.MaxTimestamp)
	return panes
}

func samePanes[A any](t *testing.T, by model.Combiner[int64, A, int64]) {
	for seed := range uint64(60) {
		got, want := randomPanes(seed, by), randomPanes[A](seed, withoutUnmerge[A]{by})
		if len(want) == 0 || !slices.Equal(got, want) {
			t.Fatalf("seed %d: with a total, the panes are\n%q\nand without one\n%q", seed, got, want)
		}
	}
}

func TestTotalsChangeNeitherPanesNorTheirOrder(t *testing.T) {
	t.Run("numbers", func(t *testing.T) { samePanes[int64](t, exactSum{}) })
	t.Run("pointers", func(t *testing.T) { samePanes[*int64](t, inPlaceSumCombiner{}) })
}

func TestTotalsAreUsedOnlyWhereTheySaveWork(t *testing.T) {
	for _, c := range []struct{ size, every, keys, want int }{
		{1, 1, 40, 0}, {2, 1, 40, 2}, {5, 3, 40, 5}, {5, 1, 2, 5}, // each slice is merged
		{3, 1, 40, 2}, {5, 1, 40, 2}, {30, 1, 2, 2}, {60, 1, 40, 2}, {60, 7, 40, 14},
	} {
		calls := 0
		g := newSlidingCombineFixture[int64](sliding(c.size, c.every), exactSum{&calls}, ignorePane)
		for at := range model.Timestamp(500) {
			g.add(at, 1, keysFrom(0, c.keys)...)
		}
		g.Advance(0, 200)
		g.add(199, 1, 0) // a late element must not add work for the next window
		calls = 0
		if g.Advance(0, model.Timestamp(200+c.every)); calls != c.want*c.keys {
			t.Errorf("%d every %d: a window has merged and unmerged %d times, want %d for each of %d keys", c.size, c.every, calls, c.want, c.keys)
		}
	}
}

func TestALongWindowMergesFewBlocks(t *testing.T) {
	const size, windows, keys = 1440, 1000, 2
	calls := 0
	g := newSlidingCombineFixture[int64](sliding(size, 1), withoutUnmerge[int64]{exactSum{&calls}}, ignorePane)
	for at := range model.Timestamp(size + windows) {
		g.add(at, 1, keysFrom(0, keys)...)
	}
	g.Advance(0, size)
	calls = 0
	if g.Advance(0, size+windows); calls == 0 || calls > 30*windows*keys {
		t.Errorf("%d merges per window and key, want at most 30", calls/(windows*keys))
	}
}

func TestTotalsReleaseExpiredKeys(t *testing.T) {
	g := newSlidingCombineFixture[*int64](sliding(5, 1), inPlaceSumCombiner{}, ignorePane)
	for at := range 100 { // each key is in one slice
		g.add(model.Timestamp(at), 1, keysFrom(100*at, 100)...)
		g.Advance(0, model.Timestamp(at+1))
		g.add(model.Timestamp(at), 1, 100*at) // late, for a key already in this slice; counting the key twice would leak it
	}
	if keys, room := g.runningTotal.table.Len(), len(g.runningTotal.refCounts); keys != 400 || room != 500 {
		t.Errorf("the total has %d keys and capacity for %d, want 400 and 500", keys, room)
	}
	for at := range model.Timestamp(10) { // only a few keys remain active
		g.add(100+at, 1, keysFrom(0, 20)...)
		g.Advance(0, 101+at)
	}
	if keys, room := g.runningTotal.table.Len(), cap(g.runningTotal.refCounts); keys != 20 || room > 64 {
		t.Errorf("the total has %d keys and capacity for %d, want 20 keys and a small capacity", keys, room)
	}
	if g.Advance(0, 200); g.runningTotal.table.Len()+len(g.runningTotal.slices) > 0 {
		t.Errorf("after the last window, the total has %d keys and %d slices", g.runningTotal.table.Len(), len(g.runningTotal.slices))
	}
}

type panicsToUnmerge struct{ exactSum }

func (panicsToUnmerge) Unmerge(_, _ int64) int64 { panic("no") }

func TestAPanicOfUnmergeIsBlamedOnTheCombine(t *testing.T) {
	var next *engine.Op
	g := newSlidingCombineFixture[int64](sliding(5, 1), panicsToUnmerge{}, func(m *model.Meta, kv *model.KV[int, int64]) { next.Enter(m, kv) })
	task := engine.StandaloneTaskOf(g.op)
	next = task.NewOp(&model.Node{Name: "next"})
	g.add(0, 1, keysFrom(0, 100)...)
	g.add(1, 1, 7)
	task.Step(func() { g.Advance(0, 5) })
	if c := task.FailedElement(); c == nil || c.Err.Err.Error() != "no" || c.Node != g.op.Node || c.Err.Window != (model.Window{Start: 0, End: 5}) {
		t.Errorf("got %v, want a panic of the combine in its first window", g.op.Err())
	}
}
