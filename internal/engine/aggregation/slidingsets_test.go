package aggregation

import (
	"slices"
	"testing"

	"github.com/millrace/millrace/model"
)

// countDistinct counts different values, as SQL does. It also counts the values that Merge and Unmerge visit.
type countDistinct struct{ visited *int }

type occurrences = map[int64]int

func (countDistinct) New() occurrences           { return occurrences{} }
func (countDistinct) Result(a occurrences) int64 { return int64(len(a)) }
func (countDistinct) Unmerges() bool             { return true }
func (countDistinct) CanUnmerge(any) bool        { return true }

func (countDistinct) Add(a occurrences, v int64) occurrences {
	a[v]++
	return a
}

func (c countDistinct) Merge(a, b occurrences) occurrences   { return c.addAll(a, b, 1) }
func (c countDistinct) Unmerge(a, b occurrences) occurrences { return c.addAll(a, b, -1) }

func (c countDistinct) addAll(a, b occurrences, sign int) occurrences {
	*c.visited += len(b)
	for v, n := range b {
		a[v] += sign * n
		if a[v] == 0 {
			delete(a, v)
		}
	}
	return a
}

func (countDistinct) ValueCounter() func(any) int {
	return func(acc any) int { return len(*acc.(*occurrences)) }
}

func TestAWindowOfLargeSetsMergesOnlyTheSlicesThatChange(t *testing.T) {
	const windows, valuesPerSlice = 100, 10
	for _, size := range []model.Timestamp{20, 360} { // only the longer window has blocks
		visited := 0
		fire := func(by model.Combiner[int64, occurrences, int64]) (counts []int64) {
			g := newSlidingCombineFixture(sliding(int(size), 1), by, func(_ *model.Meta, kv *model.KV[int, int64]) {
				counts = append(counts, kv.Value)
			})
			for at := range size + windows {
				for i := range int64(valuesPerSlice) {
					g.add(at, 7*int64(at)+i, 0) // neighboring slices share values
				}
			}
			g.Advance(0, size)
			visited = 0
			g.Advance(0, size+windows)
			return counts
		}

		want := fire(withoutUnmerge[occurrences]{countDistinct{&visited}})
		if got := fire(countDistinct{&visited}); !slices.Equal(got, want) {
			t.Errorf("size %d: the counts are\n%v, want\n%v", size, got, want)
		}
		if perWindow := visited / windows; perWindow > 2*valuesPerSlice {
			t.Errorf("size %d: a window merges %d values, want only the %d of two slices", size, perWindow, 2*valuesPerSlice)
		}
	}
}

// The running total would visit all slices for each window.
func TestALongWindowOfSmallSetsUsesBlocks(t *testing.T) {
	const size = 1440
	g := newSlidingCombineFixture[occurrences](sliding(size, 1), countDistinct{new(int)}, ignorePane)
	for at := range model.Timestamp(2 * size) {
		g.add(at, int64(at%5), 0)
	}
	g.Advance(0, size+100)
	if g.runningTotal.inUse() || len(g.blocks.merged) == 0 {
		t.Errorf("the total has %d slices, and there are %d blocks", len(g.runningTotal.slices), len(g.blocks.merged))
	}
}
