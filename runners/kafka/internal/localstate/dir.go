// Package localstate keeps the committed state of key groups in a Pebble database on the local disk. A worker with a
// current local store opens a key group without reading its changelog, and can keep state on disk that does not fit in memory.
//
// A local store is a cache. It is built only from committed changelog records, and each transaction is applied
// atomically, together with the position in the changelog. The database has no write-ahead log, so a crash rolls a
// local store back to an earlier position. After any error, the whole database is discarded. The database format has no
// compatibility guarantee; a new format uses a different directory name.
//
// Invariant: a local store with a position holds exactly the values of its changelog at that position.
package localstate

import (
	"encoding/json"
	"errors"
	"os"
	"path/filepath"
	"strconv"
	"sync"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/millrace/millrace/internal/runner/localdb"
)

// ErrUnavailable is the error of a local store whose lease has ended, or whose database has failed.
var ErrUnavailable = localdb.ErrUnavailable

// Options configure a Dir.
type Options struct {
	Groups int
	// MemoryBytes is the memory for the block cache and the write buffers.
	MemoryBytes int64
	// OnFailure is called when the database is discarded.
	OnFailure func(error)
	// FS is the file system of the database; nil means the local disk.
	FS vfs.FS
}

// A Dir holds the local stores of one worker. It is safe for concurrent use. A nil Dir stores nothing.
type Dir struct {
	*localdb.Directory

	options Options
	leases  []keyGroupLease

	mu         sync.Mutex
	db         *localdb.Database
	reopenedAt time.Time
	closed     bool
}

// A keyGroupLease holds the lease on a key group's local store. Its lock is held during each write.
type keyGroupLease struct {
	mu       sync.Mutex
	holder   *KeyGroupStore
	lastUsed time.Time
}

const (
	// minReopenInterval limits how often a failing disk is tried again.
	minReopenInterval = 10 * time.Second

	databaseDirName = "state1"
)

// Open locks the first subdirectory of path that no other worker holds.
func Open(path string, o Options) (*Dir, error) {
	locked, err := localdb.LockDirectory(path)
	if err != nil {
		return nil, err
	}
	d := &Dir{Directory: locked, options: o, leases: make([]keyGroupLease, o.Groups)}
	if err := d.open(); err != nil {
		return nil, errors.Join(err, d.Unlock())
	}
	return d, nil
}

func (d *Dir) openDatabase() (*localdb.Database, error) {
	o := d.options
	return localdb.Open(filepath.Join(d.Path, databaseDirName), localdb.Options{MemoryBytes: o.MemoryBytes, OnFailure: o.OnFailure, FS: o.FS})
}

func (d *Dir) open() (err error) {
	for g := range d.leases {
		d.leases[g].lastUsed = time.Now()
		_ = os.RemoveAll(filepath.Join(d.Path, strconv.Itoa(g))) // remove the cache directory that earlier releases created
	}
	if d.db, err = d.openDatabase(); err != nil {
		d.options.OnFailure(err)
		d.db, err = d.openDatabase() // the failed attempt has removed the directory
	}
	return err
}

// acquireDatabase returns the database with a reference that the caller must release. It replaces one that has failed.
func (d *Dir) acquireDatabase() (*localdb.Database, error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.db.Acquire() {
		return d.db, nil
	}
	if d.closed || !d.db.IsClosed() || time.Since(d.reopenedAt) < minReopenInterval {
		return nil, ErrUnavailable
	}
	d.reopenedAt = time.Now()
	db, err := d.openDatabase()
	if err != nil {
		return nil, err
	}
	if d.db = db; !db.Acquire() {
		return nil, ErrUnavailable
	}
	return db, nil
}

// Close revokes all leases, saves the local stores, and unlocks the directory. Unlocking waits for active readers.
func (d *Dir) Close() {
	if d == nil {
		return
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	if !d.closed {
		d.closed = true
		d.db.Shutdown(func() { _ = d.Unlock() })
	}
}

// ChangelogBytes returns how many changelog bytes a key group need not replay because of its local store, or 0 if it
// has no local store.
func (d *Dir) ChangelogBytes(group int) int64 {
	if d == nil {
		return 0
	}
	db, err := d.acquireDatabase()
	if err != nil {
		return 0
	}
	defer db.Release()
	p, _ := readPosition(db, group)
	return p.changelogBytes()
}

func readPosition(db *localdb.Database, group int) (p changelogPosition, err error) {
	b, found, err := db.Read(db.DB, databaseKey(group, positionKind, ""), nil)
	if found {
		err = db.FailOnError(json.Unmarshal(b, &p))
	}
	return p, err
}

// RemoveExpiredStores removes the local stores that have not been needed for longer than the given duration.
func (d *Dir) RemoveExpiredStores(now time.Time, after time.Duration, needed func(group int) bool) {
	if d == nil {
		return
	}
	for g := range d.leases {
		slot, isNeeded := &d.leases[g], needed(g)
		if !slot.mu.TryLock() { // in use
			continue
		}
		if isNeeded {
			slot.lastUsed = now
		} else if now.Sub(slot.lastUsed) > after {
			if c, err := d.acquireLocked(g, nil); err == nil && (c.position.Next > 0 || c.hasKeys()) {
				_ = c.withDatabase(c.clear) // a failure discards the database
			}
			slot.lastUsed = now
		}
		slot.mu.Unlock()
	}
}
