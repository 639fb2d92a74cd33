package model

// A Combiner aggregates values V into an accumulator A and extracts a result O from it. It must be associative and
// commutative: the result must not depend on the order in which values are added and accumulators merged. All tasks
// use one Combiner concurrently, so it must be stateless.
//
// Add and Merge may modify and return their first argument, which the caller does not use again. They must not
// modify or retain the second. Result must not modify the accumulator or share memory with it, because more values
// may be added later.
type Combiner[V, A, O any] interface {
	// New returns an empty accumulator.
	New() A
	Add(A, V) A
	Merge(A, A) A
	Result(A) O
}

// An Inverter is a [Combiner] that can subtract a value from an accumulator. On an input with retractions, a combine
// without an Inverter stores all values. For a large group, it also keeps a tree of partial accumulators, and a
// retraction recomputes one path of that tree.
type Inverter[V, A any] interface {
	// Subtract undoes Add.
	Subtract(A, V) A
}

// An Unmerger is a [Combiner] that can subtract one accumulator from another. Sliding windows are then computed
// incrementally from a running total per key. Each window merges in its newest time slice (see [SlicingWindowFn]) and
// subtracts the slice that has left the window, instead of merging all its slices.
//
// A task keeps running totals only if they save work: the trigger must be the default, the window's Size must be more
// than twice its slide interval (Every), and a window must have more than a few keys or slices. The totals cost one
// accumulator per key and four bytes per key and slice. They are not checkpointed, so an upgrade may add or remove the
// Unmerge method.
//
// Unmerge must be exact, or its error persists in all later windows of the key. Integer counts and sums are exact,
// even on overflow; floating-point sums are not.
type Unmerger[A any] interface {
	// Unmerge subtracts accumulator b from accumulator a and returns the result. Every value in b is also in a, but may
	// have been added or merged in a different order. Like Merge, Unmerge may modify and return a, and must not modify or
	// retain b.
	Unmerge(a, b A) A
}

// A CheapMerger is a [Combiner] that may be pre-aggregated under a trigger that fires by time. Each task then adds the values
// of a repeated key to a new accumulator before the shuffle, and the key's task merges the accumulators. Counts, integer
// sums, minima and maxima are pre-aggregated in this way.
type CheapMerger interface {
	// MergesCheaply reports whether Merge costs about as much as Add, and gives exactly the result of adding the values one by
	// one. The accumulator of New must not change a result that it is merged into.
	MergesCheaply() bool
}
