package kafkaio

import (
	"fmt"
	"sync"
)

// transactionalIDs is the pool of Kafka transactional IDs that a process uses for one shard. IDs are reused,
// because the cluster retains each ID for a week. Reuse is delayed, because a job that restores a checkpoint commits
// the checkpoint's transactions again by ID.
//
// Invariant: the ID of a committed transaction becomes free only after a transaction that began later has committed.
// The later transaction belongs to a later checkpoint. From then on, a job that restores the earlier checkpoint always
// finds a record that its transactions are already committed.
type transactionalIDs struct {
	prefix string // prefix of all IDs

	mu           sync.Mutex
	createdCount int      // number of IDs created
	reusableIDs  []string // available for reuse
	committedIDs []string // committed, but not yet reusable
	// freedOnCommit maps the ID of an open transaction to the IDs that its commit makes reusable.
	freedOnCommit map[string][]string
}

// acquire returns an ID for a new transaction.
func (ids *transactionalIDs) acquire() (id string) {
	ids.mu.Lock()
	defer ids.mu.Unlock()
	if n := len(ids.reusableIDs); n > 0 {
		id, ids.reusableIDs = ids.reusableIDs[n-1], ids.reusableIDs[:n-1]
	} else {
		ids.createdCount++
		id = fmt.Sprintf("%s-%d", ids.prefix, ids.createdCount)
	}
	ids.freedOnCommit[id], ids.committedIDs = ids.committedIDs, nil
	return id
}

// recordTransactionEnded records that the transaction with an ID was committed or aborted. It ignores IDs from other pools, and
// repeated calls.
func (ids *transactionalIDs) recordTransactionEnded(id string, committed bool) {
	ids.mu.Lock()
	defer ids.mu.Unlock()
	freed, open := ids.freedOnCommit[id]
	if !open {
		return
	}
	delete(ids.freedOnCommit, id)
	if committed {
		ids.reusableIDs = append(ids.reusableIDs, freed...)
		ids.committedIDs = append(ids.committedIDs, id)
	} else {
		ids.committedIDs = append(ids.committedIDs, freed...)
		ids.reusableIDs = append(ids.reusableIDs, id) // no checkpoint refers to this ID
	}
}

// recordFenced records that a transaction was aborted by fencing its producer. The ID is never reused, because a retry
// of the fencing request may still be in flight and would abort a new transaction with that ID.
func (ids *transactionalIDs) recordFenced(id string) {
	ids.mu.Lock()
	defer ids.mu.Unlock()
	ids.committedIDs = append(ids.committedIDs, ids.freedOnCommit[id]...)
	delete(ids.freedOnCommit, id)
}
