// Package tablerows has the keyed operators that store the rows of a table:
//
//   - [Upserts] keeps the latest value or tombstone of each key.
//   - [LatestRowSelector] keeps all rows that share a key, and emits the latest. A key with many rows has a heap.
//   - [RemainingRowEmitter] forwards a changelog to a mirror, and repeats the remaining row of a key after a deletion.
//   - [DistinctKeyCheck] forwards a bounded result to a sink, and fails if two rows have the same key there. The previous
//     two operators make that check for a table (collisions.go).
//   - [ExpiryAligner] delays the deletions of joined tables whose rows expire.
//
// All but the first handle encoded rows, so that they are not compiled for each row type.
//
// Invariant: a retraction has the timestamp and pane of the row that it retracts. A type with an exported alias is stored in
// checkpoints under its unexported name, which must not change.
package tablerows
