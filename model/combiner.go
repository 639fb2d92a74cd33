package model

// A Combiner folds values V into an accumulator A and makes a result O of it.
// It must be associative and commutative: in whatever order values are added and
// accumulators merged, the result is the same. One Combiner serves all tasks at
// once and keeps nothing itself.
//
// Add and Merge may change their first argument and return it; the caller does not use it
// again. They must not change or keep the second. Result must not change the accumulator,
// nor share memory with it, since more values may be added to it later.
type Combiner[V, A, O any] interface {
	// New is an accumulator of nothing.
	New() A
	Add(A, V) A
	Merge(A, A) A
	Result(A) O
}

// An Inverter is a [Combiner] that can take a value out of an accumulator again. Over an
// input with retractions, a combine without an Inverter keeps the values themselves, and
// computes each pane from those that are left.
type Inverter[V, A any] interface {
	// Subtract undoes Add.
	Subtract(A, V) A
}

// An Unmerger is a [Combiner] that can take an accumulator out of another one again. Sliding
// windows then keep a total for each key: a window merges its newest slice into the total, and
// takes the oldest one out. Without an Unmerger, each window merges all of its slices.
//
// A task keeps a total only where that saves work: under the default trigger, if Size is more
// than twice Every, and if a window has more than a few keys or slices. The total takes an
// accumulator for each key, and four bytes for each key and slice. It is not saved, so a
// combiner may gain or lose the method between runs.
//
// Unmerge must be exact, or its error stays in all later windows of the key. Counts and sums of
// integers are exact, even if they overflow. Sums of floats are not.
type Unmerger[A any] interface {
	// Unmerge returns a without the values of b. All of these are in a, but they may have come in
	// any order, by Add or by Merge. Like Merge, it may change a and return it, and must not
	// change or keep b.
	Unmerge(a, b A) A
}
