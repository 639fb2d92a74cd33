package localdb

import (
	"time"

	"github.com/cockroachdb/pebble/v2"
)

const (
	// maxMemTables is one memtable for writes, and one that is being flushed.
	maxMemTables = 2
	// maxSublevels limits the files of level 0 that one read may visit. It is high, because a stall stops all key groups.
	maxSublevels = 64
	// checksPerMemTable makes checks of the backlog rare, because Pebble's metrics are expensive to collect.
	checksPerMemTable = 16
	// stallCheckInterval is the time between the checks of a stalled write.
	stallCheckInterval = 2 * time.Millisecond
)

// Commit applies a batch and closes it. The caller must have a reference.
func (db *Database) Commit(b *pebble.Batch) error {
	defer b.Close()
	if db.uncheckedBytes.Add(int64(b.Len())) >= db.memTableBytes/checksPerMemTable {
		if err := db.awaitRoom(); err != nil {
			return err
		}
	}
	return db.FailOnError(b.Commit(pebble.NoSync))
}

// StartFlush starts writing the memtable to disk, and returns a channel that is closed on success. The caller must have a
// reference.
func (db *Database) StartFlush() (<-chan struct{}, error) {
	if err := db.awaitRoom(); err != nil { // a flush allocates a new memtable
		return nil, err
	}
	flushed, err := db.AsyncFlush()
	return flushed, db.FailOnError(err)
}

// awaitRoom stalls a write until flushes and compactions have caught up, or the database has failed.
//
// It replaces Pebble's own stall, which ends only when a flush succeeds, and prevents closing the database until then. On
// a full disk, Pebble would retry that flush forever and without a pause, and its files would never be removed.
func (db *Database) awaitRoom() error {
	for db.hasBacklog() {
		select {
		case <-time.After(stallCheckInterval):
		case <-db.failedCh:
			return ErrUnavailable
		}
	}
	db.uncheckedBytes.Store(0)
	return nil
}

func (db *Database) hasBacklog() bool {
	m := db.Metrics()
	return int64(m.MemTable.Size) > maxMemTables*db.memTableBytes || m.Levels[0].Sublevels >= maxSublevels
}
