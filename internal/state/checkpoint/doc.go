// Package checkpoint stores a pipeline's incremental checkpoints in a local state directory. It also serves as the
// spill store for state that does not fit in memory.
//
// A checkpoint consists of the state of all tasks, as Pebble tables, and a [Manifest] with the graph, the source
// positions and the sinks' prepared output. Runners use this package, which depends neither on them nor on the engine.
// Apart from Pebble's goroutines, the package starts only one, which deletes the files left by an earlier process after
// [Open].
//
// # The directory
//
//	MILLRACE                      marks a state directory and holds its layout version
//	LOCK, OWNER, CONTROL          the lock, its holder, and the control socket (package control)
//	ID                            a unique ID of this directory
//	COMMITTED                     the checkpoints whose sink output is committed, by checksum
//	SERVERS                       the servers that have worked for the job (package outagewait)
//	EMPTY                         the destinations of new mirrors that were empty at the last start
//	SHIPPING                      the checkpoint storage's ID and this directory's claims (package remote)
//	checkpoints/000000000007      checkpoint 7: Pebble's files, manifest.json and, for large sink output, prepared.bin
//	checkpoints/000000000009-v2   checkpoint 9, a savepoint named v2
//	checkpoints/last-000000000009 an empty file named after the highest checkpoint ID so far
//	inbox/NAME                    received messages (package locallog); checkpoints hold a copy
//	live/                         the tables of the working database
//	staged/                       tables applied since the last checkpoint
//	discarded/                    leftovers of an earlier process, being deleted
//
// [Open] rebuilds the live/ and staged/ directories from a checkpoint, so neither needs to survive a crash. Only the
// writes that create and remove checkpoints must be ordered, and each creation or removal takes effect through a single
// rename.
//
// # Invariants
//
// A numbered directory under checkpoints/ is always complete. It gets its name after all its contents are synced, and
// is renamed before any of them are removed. Files left by a crash either have another name or are detected by the
// checksums and sizes in the manifest. An ID is never reused, even if its checkpoint is deleted manually. Checkpoints
// are immutable: their tables are hard links shared with live/ and with other checkpoints, and their other files are
// copies. Without hard link support, tables are copied too.
//
// # Why tables, not batches
//
// The store buffers and sorts changes, and writes them as tables for Pebble to ingest. The memtable stays empty and the
// write-ahead log is disabled. This holds even for small checkpoints, which must write and sync a table in any case.
// Using the memtable would at least halve the commit time for ten keys, which saves only milliseconds, but would more
// than double the time for a million random keys (BenchmarkCommit: 3.8 s instead of 1.7 s, on two busy cores).
//
// The main reason to avoid the memtable is error handling. Pebble retries a failed flush forever without reporting it,
// whereas [Store.Apply] and [Store.Commit] return an error if they cannot write a table. The database can also be
// rebuilt at any time from the last checkpoint and the tables applied since.
//
// # Spilled state
//
// [Store.Write] receives a few thousand entries at a time, scattered over the key range. Writing each batch as a table
// would cause constant compaction. Instead, they join the changes of checkpoints in the write buffer, which reads consult.
//
// # Blocks and filters
//
// Entries that are not in memory are read by point lookups, so blocks are small. A Bloom filter
// with ten bits per key lets most lookups of missing keys skip the blocks. BenchmarkGet, on two busy cores, with two
// million random 38-byte entries in 30 tables and a cache of about half their size:
//
//	block    found     missing    scan step
//	 4 KiB    4.9 us    1.3 us     68 ns
//	 8 KiB    6.0 us    1.4 us     57 ns
//	16 KiB    7.0 us    1.3 us     51 ns
//	32 KiB   10.2 us    1.5 us     53 ns
//
// Values are stored inline with their keys, because most are small.
package checkpoint
