// Package tables tests that a change to a table costs work in proportion to its effect, and that the incremental
// operators agree with a computation from scratch. Its benchmarks measure queries on tables, and how their cost grows.
package tables
