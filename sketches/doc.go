// Package sketches provides approximate combiners with small accumulators, for quantiles and distinct counts.
//
// It is separate from package transforms so that programs without sketches do not link its dependencies:
// github.com/DataDog/sketches-go for quantiles and github.com/axiomhq/hyperloglog for counts. Both libraries merge
// sketches losslessly, can serialize them, and have been in production for years. The package does not use a t-digest,
// which is more accurate at the tails, because a t-digest's result depends on the merge order and so is not
// reproducible.
//
// Invariant: accuracy does not depend on how the values are distributed over accumulators.
package sketches
