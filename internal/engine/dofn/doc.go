// Package dofn has the engine's operator for functions with state and timers. Start with [KeyedSpec].
//
// keyedOp (operator.go) runs a DoFn, or a table with [PackedRows]. keyedSidesOp (sides.go) combines it with the operator of
// package sideinput.
//
// Invariant: the timers of a key and window fire in order, and the watermark does not pass the hold of a pending timer.
package dofn
