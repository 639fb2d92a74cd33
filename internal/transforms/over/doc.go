// Package over implements transforms.CombineOver. An [Operator] keeps the elements of a key in timestamp order. As the watermark
// passes them, it slides an aggregated range over them (aggregator.go), and emits a result for each. A late element corrects
// the results after it (late.go).
//
// A key with many elements has an index in memory, with partial accumulators (blocks.go) and with a queue for elements that
// arrive far out of order (queue.go).
//
// Invariant: results do not depend on the index, and the stored elements are always sorted. The names of overKey and of the
// types in it are stored in checkpoints.
package over
