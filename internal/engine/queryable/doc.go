// Package queryable has the engine's operator for published tables, which keeps the latest result of each key for interactive
// queries. A runner reads the [TableOf] a task between its steps.
//
// Invariant: a query changes no state.
package queryable
