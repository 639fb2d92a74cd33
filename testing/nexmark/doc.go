// Package nexmark (not for users) defines Millrace's benchmark: a Nexmark-like auction stream and queries over it.
//
// It contains what all implementations share: the generator ([At]), the query names ([Query]), the workload
// ([Config]) and the comparable outcome ([Result]). The queries are Nexmark's [Q0] to [Q22], plus [Within].
//
// Package pipeline implements the queries as Millrace pipelines, and package topic stores the events in Kafka for
// end-to-end measurements. For comparison, package loop implements some queries as hand-written Go loops, and
// package oracle implements all of them naively. Command cmd/nexmark runs and measures them.
//
// Invariant: event i is a pure function of i, and event times never decrease with i, so a source may be split
// arbitrarily and replayed from any position. All implementations of a query must produce the same [Result] for the
// same number of events.
package nexmark
