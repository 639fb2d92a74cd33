// Package pace tests that the built-in transforms and SQL give the same final results live, in a backlog and in other
// arrival orders, except where internal/pace lists a dependence.
//
// The subjects share one element type, because Go compiles each transform once for each type.
package pace
