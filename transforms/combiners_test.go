package transforms_test

import (
	"cmp"
	"math"
	"slices"
	"testing"

	"pgregory.net/rapid"

	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/transforms"
)

// combineInRandomParts combines values the way a job might: into partial accumulators, which are merged in random order. It also
// reads intermediate results.
func combineInRandomParts[V, A, O any](t *rapid.T, c model.Combiner[V, A, O], values []V) O {
	accs := []A{c.New()}
	for _, v := range drawOrder(t, "order", values) {
		if rapid.Bool().Draw(t, "cut") {
			accs = append(accs, c.New())
		}
		i := len(accs) - 1
		accs[i] = c.Add(accs[i], v)
	}
	accs = drawOrder(t, "parts", accs)
	all := accs[0]
	for _, a := range accs[1:] {
		if len(values) > 0 && rapid.Bool().Draw(t, "look") {
			_ = c.Result(all)
		}
		all = c.Merge(all, a)
	}
	return c.Result(all)
}

// TestCombiners compares each combiner with a direct computation over all values, for any partitioning and order.
func TestCombiners(t *testing.T) {
	values := rapid.SliceOfN(rapid.IntRange(-20, 20), 1, 12)
	check := func(name string, property func(t *rapid.T, values []int)) {
		t.Run(name, func(t *testing.T) {
			rapid.Check(t, func(t *rapid.T) { property(t, values.Draw(t, "values")) })
		})
	}
	check("Sum", func(t *rapid.T, values []int) {
		want := 0
		for _, v := range values {
			want += v
		}
		wantSame(t, combineInRandomParts(t, transforms.Sum[int](), values), want)
	})
	check("Counting", func(t *rapid.T, values []int) {
		wantSame(t, combineInRandomParts(t, transforms.Counting[int](), values), int64(len(values)))
	})
	check("Mean", func(t *rapid.T, values []int) {
		sum := 0
		for _, v := range values {
			sum += v
		}
		wantSame(t, combineInRandomParts(t, transforms.Mean[int](), values), float64(sum)/float64(len(values)))
	})
	check("Min", func(t *rapid.T, values []int) {
		wantSame(t, combineInRandomParts(t, transforms.Min[int](), values), slices.Min(values))
	})
	check("Max", func(t *rapid.T, values []int) {
		wantSame(t, combineInRandomParts(t, transforms.Max[int](), values), slices.Max(values))
	})
	check("Top", func(t *rapid.T, values []int) {
		n := rapid.IntRange(1, 14).Draw(t, "n")
		largestFirst := func(a, b int) int { return cmp.Compare(b, a) }
		want := slices.SortedFunc(slices.Values(values), largestFirst)
		want = want[:min(n, len(want))]
		if got := combineInRandomParts(t, transforms.Top(n, cmp.Compare[int])(), values); !slices.Equal(got, want) {
			t.Fatalf("got %v, want %v", got, want)
		}
	})
}

func wantSame[T comparable](t *rapid.T, got, want T) {
	if got != want {
		t.Fatalf("got %v, want %v", got, want)
	}
}

func TestTopSharesNothingWithItsResult(t *testing.T) {
	top := transforms.Top(2, cmp.Compare[int])()
	acc := top.Add(top.Add(top.New(), 3), 5)
	result := top.Result(acc)
	acc = top.Add(acc, 7)
	if want := []int{5, 3}; !slices.Equal(result, want) {
		t.Errorf("an earlier result became %v, want %v", result, want)
	}
	if got, want := top.Result(acc), []int{7, 5}; !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}

func TestTopDoesNotModifyItsMergeInput(t *testing.T) {
	top := transforms.Top(2, cmp.Compare[int])()
	a, b := top.Add(top.New(), 5), top.Add(top.Add(top.New(), 2), 7)
	before := slices.Clone(b)
	top.Merge(a, b)
	if !slices.Equal(b, before) {
		t.Errorf("%v became %v", before, b)
	}
}

// Among equal values, Top keeps the earliest ones, in arrival order. Some accumulators are merged, as they are with
// combiner lifting.
func TestTopKeepsTheFirstOfEqualValues(t *testing.T) {
	// A value's hundreds digit is its score, and the remainder is its arrival index.
	byScore := func(a, b int) int { return cmp.Compare(a/100, b/100) }
	rapid.Check(t, func(rt *rapid.T) {
		n := rapid.IntRange(1, 6).Draw(rt, "n")
		top := transforms.Top(n, byScore)()
		acc, part := top.New(), top.New()
		var all []int
		for i := range rapid.IntRange(1, 20).Draw(rt, "values") {
			v := 100*rapid.IntRange(0, 3).Draw(rt, "score") + i
			all, part = append(all, v), top.Add(part, v)
			if rapid.Bool().Draw(rt, "merges") {
				acc, part = top.Merge(acc, part), top.New()
			}
		}
		slices.SortStableFunc(all, func(a, b int) int { return byScore(b, a) })
		if got, want := top.Result(top.Merge(acc, part)), all[:min(n, len(all))]; !slices.Equal(got, want) {
			rt.Fatalf("got %v, want %v", got, want)
		}
	})
}

// Earlier releases kept a min-heap and saved their accumulators in heap order, with the smallest value first.
func TestTopResumesFromAHeap(t *testing.T) {
	rapid.Check(t, func(rt *rapid.T) {
		saved := rapid.SliceOfN(rapid.IntRange(0, 5), 0, 7).Draw(rt, "saved")
		for i := range saved {
			saved[i] = max(saved[i], saved[max(i-1, 0)/2])
		}
		more := rapid.SliceOfN(rapid.IntRange(0, 6), 0, 9).Draw(rt, "more")
		want := slices.Sorted(slices.Values(append(slices.Clone(saved), more...)))
		slices.Reverse(want)
		top := transforms.Top(max(1, len(saved)-rapid.IntRange(-2, 2).Draw(rt, "fewer")), cmp.Compare[int])()
		acc := slices.Clone(saved)
		for _, v := range more {
			acc = top.Add(acc, v)
		}
		if got := top.Result(acc); !slices.Equal(got, want[:len(got)]) || len(got) < min(len(want), len(saved)-2) {
			rt.Fatalf("got %v, want the first of %v", got, want)
		}
	})
}

// A program that uses Top(4) is upgraded to one that uses Top(2).
func TestTopResumesFromALargerOne(t *testing.T) {
	largest, top := transforms.Top(4, cmp.Compare[int])(), transforms.Top(2, cmp.Compare[int])()
	kept := func() (acc []int) {
		for _, n := range []int{5, 9, 1, 7} {
			acc = largest.Add(acc, n)
		}
		return acc
	}
	for _, c := range []struct {
		name      string
		acc, want []int
	}{
		{"nothing new", kept(), []int{9, 7}},
		{"a large value", top.Add(kept(), 8), []int{9, 8}},
		{"a small value", top.Add(kept(), 6), []int{9, 7}},
		{"merge into the restored accumulator", top.Merge(kept(), []int{8}), []int{9, 8}},
		{"merge from the restored accumulator", top.Merge([]int{8}, kept()), []int{9, 8}},
	} {
		if got := top.Result(c.acc); !slices.Equal(got, c.want) {
			t.Errorf("%s: got %v, want %v", c.name, got, c.want)
		}
	}
	if acc := top.Add(kept(), 6); len(acc) != 2 {
		t.Errorf("the accumulator still holds %v", acc)
	}
}

func TestMinAndMaxPutNaNFirst(t *testing.T) {
	values := []float64{2, math.NaN(), 1}
	lo, hi := transforms.Min[float64](), transforms.Max[float64]()
	a, b := lo.New(), hi.New()
	for _, v := range values {
		a, b = lo.Add(a, v), hi.Add(b, v)
	}
	if got := lo.Result(a); !math.IsNaN(got) {
		t.Errorf("the smallest of %v is %v, want NaN", values, got)
	}
	if got := hi.Result(b); got != 2 {
		t.Errorf("the largest of %v is %v, want 2", values, got)
	}
}

func TestSumOfIntegersWraps(t *testing.T) {
	sum := transforms.Sum[int8]()
	if got := sum.Result(sum.Add(sum.Add(sum.New(), 100), 100)); got != -56 {
		t.Errorf("100 + 100 is %d in an int8, want -56", got)
	}
}

// A running total of floats would retain the rounding errors and infinities of slices that have left the window.
func TestOnlyExactCombinersUnmerge(t *testing.T) {
	type celsius float32
	for name, c := range map[string]struct{ got, want bool }{
		"Counting":                  {unmerges(transforms.Counting[string]), true},
		"Sum of int":                {unmerges(transforms.Sum[int]), true},
		"Sum of uint8":              {unmerges(transforms.Sum[uint8]), true},
		"Sum of float64":            {unmerges(transforms.Sum[float64]), false},
		"Sum of a named float type": {unmerges(transforms.Sum[celsius]), false},
		"Mean":                      {unmerges(transforms.Mean[int]), false},
		"Max":                       {unmerges(transforms.Max[int]), false},
		"Top":                       {unmerges(transforms.Top(1, cmp.Compare[int])), false},
	} {
		if c.got != c.want {
			t.Errorf("%s is an Unmerger: %t, want %t", name, c.got, c.want)
		}
	}
}

func unmerges[V, A, O any](by func() model.Combiner[V, A, O]) bool {
	_, ok := by().(model.Unmerger[A])
	return ok
}

func TestUnmergeUndoesAnOverflow(t *testing.T) {
	sum := transforms.Sum[int8]()
	if got := sum.(model.Unmerger[int8]).Unmerge(sum.Merge(100, 90), 100); got != 90 {
		t.Errorf("got %d, want 90", got)
	}
}
