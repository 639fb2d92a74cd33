package transforms

import (
	"cmp"
	"errors"
	"fmt"
	"slices"

	"github.com/millrace/millrace/internal/engine/aggregation"
	"github.com/millrace/millrace/internal/transforms/exact"
	"github.com/millrace/millrace/model"
)

// A Number is any integer or float.
type Number interface {
	~int | ~int8 | ~int16 | ~int32 | ~int64 |
		~uint | ~uint8 | ~uint16 | ~uint32 | ~uint64 |
		~float32 | ~float64
}

// Counting is the [model.Combiner] that counts values. It is a [model.Unmerger].
func Counting[V any]() model.Combiner[V, int64, int64] { return counting[V]{} }

type counting[V any] struct{}

func (counting[V]) New() int64             { return 0 }
func (counting[V]) Add(a int64, _ V) int64 { return a + 1 }
func (counting[V]) Merge(a, b int64) int64 { return a + b }
func (counting[V]) Result(a int64) int64   { return a }

// OnlyCounts marks the accumulator as a plain count, which speeds up combiner lifting. It implements [aggregation.Counter].
func (counting[V]) OnlyCounts() {}

// Subtract implements [model.Inverter].
func (counting[V]) Subtract(a int64, _ V) int64 { return a - 1 }

// Unmerge implements [model.Unmerger].
func (counting[V]) Unmerge(a, b int64) int64 { return a - b }

// Sum returns a [model.Combiner] that adds values. Integers wrap on overflow. The last bits of a floating-point sum
// depend on the order of the values, so only an integer sum is a [model.Unmerger].
//
// On an input with retractions, a floating-point sum is kept exactly and rounded once per pane, so retracted values
// leave no rounding error. This costs about 100 bytes per key and window.
func Sum[N Number]() model.Combiner[N, N, N] {
	if isFloat[N]() {
		return floatSum[N]{}
	}
	return sum[N]{}
}

// Add returns a + b, for use with [Reduce].
func Add[N Number](a, b N) N { return a + b }

type sum[N Number] struct{}

func (sum[N]) New() N         { return 0 }
func (sum[N]) Add(a, v N) N   { return a + v }
func (sum[N]) Merge(a, b N) N { return a + b }
func (sum[N]) Result(a N) N   { return a }

// OnlySums implements [aggregation.Summer].
func (sum[N]) OnlySums() {}

// Subtract implements [model.Inverter].
func (sum[N]) Subtract(a, v N) N { return a - v }

// Unmerge implements [model.Unmerger].
func (sum[N]) Unmerge(a, b N) N { return a - b }

// Mean returns a [model.Combiner] for the arithmetic mean; see also [TimeWeightedMean]. It sums in float64, so
// integer sums are exact below 2^53.
//
// On an input with retractions, sums of floats and 64-bit integers are exact, as for [Sum]. For smaller integers the
// limit remains 2^53, and retracted values count toward it.
func Mean[N Number]() model.Combiner[N, MeanAccumulator, float64] {
	switch {
	case isFloat[N]():
		return floatMean[N]{}
	case exceedsFloat64Precision[N]():
		return wideMean[N]{}
	}
	return smallMean[N]{}
}

// A MeanAccumulator is the accumulator of [Mean].
type MeanAccumulator struct {
	Sum   float64
	Count int64
}

type mean[N Number] struct{}

func (mean[N]) New() MeanAccumulator { return MeanAccumulator{} }

func (mean[N]) Add(a MeanAccumulator, v N) MeanAccumulator {
	return MeanAccumulator{a.Sum + float64(v), a.Count + 1}
}

func (mean[N]) Merge(a, b MeanAccumulator) MeanAccumulator {
	return MeanAccumulator{a.Sum + b.Sum, a.Count + b.Count}
}

// smallMean is the combiner of Mean for integers below 64 bits, whose sum is exact.
type smallMean[N Number] struct{ mean[N] }

// Subtract implements [model.Inverter].
func (smallMean[N]) Subtract(a MeanAccumulator, v N) MeanAccumulator {
	return MeanAccumulator{a.Sum - float64(v), a.Count - 1}
}

func (mean[N]) Result(a MeanAccumulator) float64 { return a.Sum / float64(a.Count) }

// floatSum is the combiner of Sum for floats. It implements aggregation.Retractor instead of [model.Inverter].
type floatSum[N Number] struct{}

func (floatSum[N]) New() N         { return 0 }
func (floatSum[N]) Add(a, v N) N   { return a + v }
func (floatSum[N]) Merge(a, b N) N { return a + b }
func (floatSum[N]) Result(a N) N   { return a }

// Retracting implements aggregation.Retractor.
func (floatSum[N]) Retracting() aggregation.Retracting[N, N] {
	return aggregation.Retracting[N, N]{Put: exact.Add[N], Take: exact.Retract[N], Join: exact.Merge[N], Read: exact.Sum[N]}
}

// floatMean is the combiner of Mean for floats. Like floatSum, it is an aggregation.Retractor.
type floatMean[N Number] struct{ mean[N] }

// Retracting implements aggregation.Retractor.
func (floatMean[N]) Retracting() aggregation.Retracting[N, float64] {
	return aggregation.Retracting[N, float64]{Put: exact.Add[N], Take: exact.Retract[N], Join: exact.Merge[N], Read: exact.Mean[N]}
}

// wideMean is the combiner of Mean for 64-bit integers. With retractions, its accumulator holds the count and the
// low and high halves of a 128-bit sum.
type wideMean[N Number] struct{ mean[N] }

// Retracting implements aggregation.Retractor.
func (wideMean[N]) Retracting() aggregation.Retracting[N, float64] {
	return aggregation.Retracting[N, float64]{Put: exact.AddInt[N], Take: exact.RetractInt[N], Join: exact.MergeInts[N], Read: exact.MeanOfInts[N]}
}

// isFloat reports whether N is a floating-point type.
func isFloat[N Number]() bool {
	one := N(1)
	return one/2 != 0
}

// exceedsFloat64Precision reports whether N has integers that a float64 cannot hold.
func exceedsFloat64Precision[N Number]() bool {
	large := uint64(1)<<53 + 1
	return !isFloat[N]() && uint64(N(large)) == large
}

// Min is the [model.Combiner] of the smallest value. NaN counts as smaller than any other float,
// as in [cmp.Compare].
func Min[T cmp.Ordered]() model.Combiner[T, Extreme[T], T] { return extreme[T]{-1} }

// Max is the [model.Combiner] of the largest value.
func Max[T cmp.Ordered]() model.Combiner[T, Extreme[T], T] { return extreme[T]{1} }

// An Extreme is the accumulator of [Min] and [Max].
type Extreme[T any] struct {
	Some  bool
	Value T
}

type extreme[T cmp.Ordered] struct{ sign int }

func (extreme[T]) New() Extreme[T] { return Extreme[T]{} }

func (e extreme[T]) Add(a Extreme[T], v T) Extreme[T] {
	if !a.Some || cmp.Compare(v, a.Value)*e.sign > 0 {
		return Extreme[T]{true, v}
	}
	return a
}

func (e extreme[T]) Merge(a, b Extreme[T]) Extreme[T] {
	if !b.Some {
		return a
	}
	return e.Add(a, b.Value)
}

func (extreme[T]) Result(a Extreme[T]) T { return a.Value }

// MergesCheaply implements [model.CheapMerger]. Comparisons do not round, so this also holds for floats.
func (extreme[T]) MergesCheaply() bool { return true }

// Top returns a constructor for a [model.Combiner] that keeps the n largest values, in descending order: Top(3,
// cmp.Compare[int]) of 5, 9, 1 and 7 is 9, 7, 5. The compare function is as for [slices.SortFunc]. Among equal
// values, the earliest arrivals are kept, in arrival order.
//
// The accumulator holds up to n values.
func Top[T any](n int, compare func(a, b T) int) func() model.Combiner[T, []T, []T] {
	return func() model.Combiner[T, []T, []T] { return top[T]{n, compare} }
}

// top keeps up to n values in descending order, with ties in arrival order.
//
// An accumulator from an older checkpoint may be a min-heap. The first Add that changes such an accumulator sorts it.
type top[T any] struct {
	n       int
	compare func(a, b T) int
}

// Validate checks the arguments of Top.
func (t top[T]) Validate() error {
	var err error
	if t.n < 1 {
		err = fmt.Errorf("Top(%d) would keep no element; the number must be at least 1", t.n)
	}
	if t.compare == nil {
		err = errors.Join(err, errors.New("the compare function of Top is nil; pass one, such as cmp.Compare[int]"))
	}
	return err
}

func (top[T]) New() []T { return nil }

func (t top[T]) Add(a []T, v T) []T {
	last := len(a) - 1
	if len(a) == t.n && t.compare(v, a[last]) <= 0 && (last == 0 || t.compare(v, a[0]) <= 0) { // rejects, inlined
		return a
	}
	if last > 0 {
		if c := t.compare(a[0], a[last]); c < 0 || c == 0 && t.compare(v, a[0]) != 0 || len(a) > t.n {
			t.sort(a) // a restored accumulator may be a heap, or longer than n
			a = a[:min(len(a), t.n)]
		}
	}
	to, end := 0, len(a) // a binary search for the first value below v
	for to < end {
		if mid := (to + end) / 2; t.compare(a[mid], v) >= 0 {
			to = mid + 1
		} else {
			end = mid
		}
	}
	if len(a) < t.n {
		a = append(a, v)
	}
	if to < len(a) {
		copy(a[to+1:], a[to:])
		a[to] = v
	}
	return a
}

func (t top[T]) sort(a []T) { slices.SortStableFunc(a, func(a, b T) int { return t.compare(b, a) }) }

func (t top[T]) Merge(a, b []T) []T {
	isSorted := len(b) > 1 && len(b) <= t.n && t.compare(b[0], b[len(b)-1]) > 0 // a heap has its minimum first
	if isSorted && len(a) == 0 {
		return append(a, b...)
	}
	for _, v := range b {
		if isSorted && t.rejects(a, v) {
			break
		}
		a = t.Add(a, v)
	}
	return a
}

// rejects reports whether a is full, and has no value below v. The minimum is first in a heap and last in a sorted slice.
func (t top[T]) rejects(a []T, v T) bool {
	return len(a) == t.n && t.compare(v, a[t.n-1]) <= 0 && (t.n == 1 || t.compare(v, a[0]) <= 0)
}

func (t top[T]) Result(a []T) []T {
	out := slices.Clone(a)
	t.sort(out)
	return out[:min(len(out), t.n)]
}
