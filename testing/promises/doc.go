// Package promises tests two compatibility guarantees: the API of the last release is still there, unless
// CHANGELOG.md has an upgrade step, and the state that any release has stored is restored in full. It is a separate module so that it does not
// slow down the library's tests.
//
//	go test -count=1 ./...
//
// The -count=1 flag is required because the test cache does not track the programs that the tests build.
//
// # The API
//
// testdata/flags.txt pins the flags. testdata/api.zst holds the export data of the public packages, which apidiff
// compares with the current code. This command adds new names to the file, unless a change is incompatible:
//
//	go test -count=1 -run ReleasedAPI -record-api
//
// Some harmless changes are reported as well: widening a constraint, moving a type to another package with an alias in
// its place, and changing what is "not for users". If each reported change is one of those, or has an
// upgrade step, delete the file before
// running the command.
//
// The version of golang.org/x/tools in go.mod writes and reads the file, so its format does not depend on the Go
// compiler. Run the command after updating that module as well, to keep the file in its newest format.
//
// # Samples
//
// A sample, testdata/VERSION/NAME.tar.zst, is an archived working directory with input, state and partial output. It
// was recorded by running a pipeline of ./program at that version and stopping it halfway through its input. The
// sample's want.json holds the output of an uninterrupted job at that version. The test resumes from the sample with
// the current code and compares the output.
//
// Each VERSION is a commit, and its samples cover these storage formats:
//
//   - 15d1c06: checkpoint format 2 (the default) and format 3 (a checkpoint taken while the job drains). These samples
//     also cover version 1 of the state directory layout and of the remote checkpoint storage layout.
//   - 6fe4480: checkpoint format 4, which stores large state in pieces. Accumulators are spilled to disk in sorted
//     batches, large values and side inputs are split into chunks, and a large state entry is saved as a log of its
//     changes.
//   - ae5e195: checkpoint format 5, for a checkpoint taken while a task is partway through a watermark advance.
//   - 7604610: checkpoint format 6, which stores the elements that JoinWithin buffers for a key in several chunks.
//   - defe77c6, tables and sequences: checkpoint formats 7 and 8, which have short rows.
//   - 8c6fa04d: SQL plan version 3, in which a database sink has no stage that stores its rows. It is a job of ./sqlapp.
//     The same job of eaefd6e8 has that stage, and no description.
//   - a1d8d851: checkpoint format 9.
//
// A Kafka runner sample holds a cluster's contents, in cluster.json, after ./kafkaapp has processed half of its
// input. The 5304bab sample has topic format 1. The e30cf164 sample has format 2, in which the state log refers to
// snapshots in an object store that the sample includes. The 26d6d0e8 sample has format level 3, with short rows.
//
// The releases have these samples:
//
//   - sqljoins*, for each release since eaefd6e8: a script of ./joinapp with every kind of join without windows. The names
//     say which ran on the Kafka runner (topics), with a small memory budget (spilled), or with an older plan version. The
//     test restarts each twice, and also checks that no sink is written again.
//   - cdc, for defe77c6: joins of postgres-cdc tables into database sinks, with the server's data directory. The test is
//     skipped without PostgreSQL 15.
//   - The pipelines of ./program, ./kafkaapp and ./tableapp, for defe77c6.
//
// Invariant: a sample is never re-recorded or removed. If it cannot be restored, the library has a bug.
//
// # Adding a sample
//
// For a new format, record the affected samples with the first commit that writes it:
//
//	git worktree add ../../../then COMMIT
//	go test -run 'Record$/^(keyed|shipped)$' -record ../../../then -version COMMIT
//
// For the Kafka runner, use -run 'RecordTopics/^topics$', or ^topics-shipped$. For ./sqlapp, use -run RecordPlan. For
// ./joinapp, use -run 'RecordJoins/^sqljoins(-topics)?$' or -run RecordCDC.
//
// For a new kind of state, first add a pipeline to ./program and an entry to the samples list. Recording requires
// Linux.
package promises
