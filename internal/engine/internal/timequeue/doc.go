// Package timequeue has the priority queues in which operators schedule windows and keys.
//
// Invariant: the order of entries is total, and therefore deterministic. Queues are not checkpointed; operators rebuild
// them from their state.
package timequeue
