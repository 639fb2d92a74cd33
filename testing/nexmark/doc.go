// Package nexmark is the benchmark of Millrace. It has a stream of auctions, similar to
// Nexmark's, and queries over it.
//
// The package has the parts that all implementations of a query share: the generator
// ([At]), the names of the queries ([Query]), the amount of work ([Config]) and the
// comparable outcome ([Result]). The queries are Nexmark's, [Q0] to [Q22], and [Within].
//
// Package pipeline runs the queries as Millrace pipelines, and
// package topic keeps the events in a topic of Kafka, for those who want to measure that, too.
// Two other packages have queries for comparison: package loop has some as hand-written Go loops, and
// package oracle has all in the simplest way. Command cmd/nexmark runs and measures them.
//
// Invariant: event i is a pure function of i, and event times never decrease with i. So a
// source may be split in any way and replayed from any position. Two implementations of a
// query over the same number of events must have exactly the same [Result].
package nexmark
