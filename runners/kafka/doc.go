// Package kafka runs a pipeline in several processes that need only a Kafka cluster. Each process started with the
// same [Runner.App] is a worker: a member of one consumer group that owns some of the key groups. When a worker
// stops or dies, the others take over its key groups.
//
// A key group has a task for each stage, and a partition in each of two topics. APP-blocks delivers the key group's
// elements and watermarks. APP-state is the key group's changelog: state, split positions, the consumed offset in
// APP-blocks, and prepared sink output. A third topic, APP-plans, lists the versions of the pipeline. Local stores of
// the state (internal/localstate) are only a cache, even if tasks spill to them; none of the rules below depends on
// them.
//
// A worker periodically commits a Kafka transaction. Each transaction contains a commit batch from every key group that
// is ready. A commit batch holds the key group's writes since its previous batch: blocks (encoded batches of elements)
// for other key groups, changelog records, and sink records for topics in the same cluster.
//
// Invariant: only the owner of a key group can commit that key group's writes. The following rules ensure that. Each has a test
// in rules_test.go, and package testing/suites/kafkacluster checks that breaking the rule fails that test:
//
//  1. A watermark is written after all blocks that it could overtake, in the same transaction.
//  2. Each transaction commits a consumer offset together with the consumer group's generation, so Kafka rejects the
//     commit if the worker has lost its key groups. The offset's metadata holds the key group's position (rule 11).
//  3. The changelog is flushed before that offset is committed. A new owner waits for open transactions to end, and
//     replays the whole changelog.
//  4. A worker releases a key group only between transactions.
//  5. An offset commit that is rejected during a rebalance is retried, unless the worker has lost its key groups.
//  6. Workers abort the transactions of departed members, because open transactions block readers.
//  7. Changelog records are deleted only if they precede a committed snapshot, which contains all of a key group's state.
//  8. After any error, a worker discards all uncommitted state and rejoins under a new name.
//  9. Sink commits may be repeated. A new owner removes an earlier owner's uncommitted sink output only after it has
//     committed a transaction itself.
//  10. If a request gets no response, no later transaction uses the same producer epoch.
//  11. A new owner replays the changelog at least up to the committed position, even if a broker reports an earlier end
//     offset.
//
// To read the code, start with internal/keygroup, which has no goroutines or clients. A job (job.go) runs a sequence
// of sessions (session.go). In a session, each key group has a goroutine (groupworker.go), which replays its
// changelog (restore.go), receives records from fetch.go, and passes commit batches to transaction.go.
package kafka
