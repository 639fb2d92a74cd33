// Package rebuild keeps the results that are computed from tables correct across an upgrade. Package upgrade decides what
// is stale; this package reads and writes the state.
//
// While a job runs, [Records] keeps a digest of the rows that each consumer of a table has received. For a mirror, a
// consumer whose effects cannot be discarded, it also keeps a ledger of those rows in the state database. If the mirror
// deletes by key, the ledger has only each row's key and a hash. Before the next job reads input:
//
//  1. [Verify] replays the stored tables through the current code, and computes the digests again. If they differ, it
//     checks whether something other than an edit explains the difference (doubts.go).
//  2. [Records.Upgrade] replays the tables into empty state for each stale consumer, and commits one checkpoint. A crash
//     before that commit leaves the old checkpoint.
//  3. It then sends each stale mirror the differences between its ledger and the replayed rows. Each checkpoint commits
//     some corrections together with their effect on the ledger, so a crash leaves only the remaining differences.
//
// If a source is new, the third step waits for a later attempt (deferred.go).
//
// These steps run a part of the pipeline with one task per stage, in the caller's goroutine. Only the first has
// several goroutines (parallel.go). Watermarks and processing time do not advance.
//
// Invariant: in every checkpoint, a mirror's ledger holds exactly the rows that the mirror has received and not had
// retracted, or else the ledger differs from its digest. In that case, the ledger of a sink with keys still has the keys
// of the destination, and any other ledger is not used.
package rebuild
