// Package localdb keeps the state tables of tasks (package blocks) in a Pebble database on a worker's disk, so that state
// can exceed memory. The Kafka runner and the portable runners share it.
//
// Invariant: a database is only a cache of state logs. It has no write-ahead log, and any error discards all of it.
package localdb

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io"
	"math"
	"sync"
	"sync/atomic"
	"time"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/bloom"
	"github.com/cockroachdb/pebble/v2/vfs"
)

// ErrUnavailable is the error of a table that has been revoked, or whose database has failed.
var ErrUnavailable = errors.New("the local state store is not available")

// Options configure a Database.
type Options struct {
	// MemoryBytes is the memory for the block cache and the write buffers.
	MemoryBytes int64
	// OnFailure is called when the database is discarded.
	OnFailure func(error)
	// FS is the file system of the database; nil means the local disk.
	FS vfs.FS
}

// A Database is a reference-counted Pebble database. References are counted because a key group that is stuck in user
// code may outlive its worker, and Pebble must not be closed while it is in use.
type Database struct {
	*pebble.DB
	path     string
	options  Options
	failedCh chan struct{} // closed by the first failure
	// WriteSlots is a semaphore that limits the number of concurrent Pebble write batches. Otherwise every key group
	// would hold a batch in memory during a write stall.
	WriteSlots chan struct{}

	memTableBytes  int64
	uncheckedBytes atomic.Int64 // written since the backlog of flushes and compactions was last checked

	mu                             sync.Mutex
	refCount                       int
	rejectsNewRefs, failed, closed bool
	onClosed                       func()
}

// Open opens or creates the database at path. If that fails, it removes the directory.
func Open(path string, o Options) (*Database, error) {
	o.FS = cmp.Or(o.FS, vfs.Default)
	db := &Database{path: path, options: o, failedCh: make(chan struct{}), WriteSlots: make(chan struct{}, 4), refCount: 1}
	const minMemTable, maxMemTable = 1 << 20, 64 << 20
	memTable := min(max(o.MemoryBytes/4, minMemTable), maxMemTable)
	db.memTableBytes = memTable
	p := &pebble.Options{
		FS: o.FS, DisableWAL: true, FormatMajorVersion: pebble.FormatNewest, Logger: pebbleLog{db},
		MemTableSize: uint64(memTable), CacheSize: max(o.MemoryBytes, 4*memTable), // the cache's size includes the write buffers
		L0CompactionThreshold: 12, // each flush spans all keys, so each compaction rewrites a whole level
		// Pebble must never stall a write itself; see awaitRoom.
		L0StopWritesThreshold: math.MaxInt32, MemTableStopWritesThreshold: math.MaxInt32 - 1,
		EventListener: &pebble.EventListener{BackgroundError: db.fail, DataCorruption: func(i pebble.DataCorruptionInfo) { db.fail(i.Details) }},
	}
	// Store large values in separate blob files. Compactions then seldom rewrite those values, and the keys and Bloom
	// filters fit in the cache.
	p.Experimental.ValueSeparationPolicy = func() pebble.ValueSeparationPolicy {
		return pebble.ValueSeparationPolicy{Enabled: true, MinimumSize: 256, MaxBlobReferenceDepth: 1000, RewriteMinimumAge: time.Minute, TargetGarbageRatio: 0.5}
	}
	p.Levels[0].FilterPolicy = bloom.FilterPolicy(10)
	var err error
	if db.DB, err = pebble.Open(path, p); err != nil {
		return nil, errors.Join(err, o.FS.RemoveAll(path))
	}
	db.Release()
	return db, nil
}

// Acquire adds a reference, unless the database has failed or is being closed.
func (db *Database) Acquire() bool {
	db.mu.Lock()
	defer db.mu.Unlock()
	if !db.rejectsNewRefs {
		db.refCount++
	}
	return !db.rejectsNewRefs
}

// Release removes a reference. If the database has failed or is being closed, removing the last reference closes it.
func (db *Database) Release() {
	db.mu.Lock()
	db.refCount--
	last, failed := db.refCount == 0 && db.rejectsNewRefs, db.failed
	db.mu.Unlock()
	if !last {
		return
	}
	if err := db.Close(); err != nil || failed {
		_ = db.options.FS.RemoveAll(db.path) // if removal fails, the next Open fails too and retries the removal
	}
	db.mu.Lock()
	defer db.mu.Unlock()
	if db.closed = true; db.onClosed != nil {
		db.onClosed()
	}
}

// IsClosed reports whether the last reference to a failed or shut down database has been released.
func (db *Database) IsClosed() bool {
	db.mu.Lock()
	defer db.mu.Unlock()
	return db.closed
}

// fail marks the database as failed, so that it accepts no new references. Pebble calls fail with its own locks held,
// so the database is closed on another goroutine.
func (db *Database) fail(err error) {
	db.mu.Lock()
	defer db.mu.Unlock()
	first := !db.rejectsNewRefs
	if db.failed, db.rejectsNewRefs = true, true; first {
		db.refCount++
		db.options.OnFailure(err)
		close(db.failedCh)
		go db.Release()
	}
}

// FailOnError discards the database if err is not nil.
func (db *Database) FailOnError(err error) error {
	if err == nil {
		return nil
	}
	db.fail(err)
	return fmt.Errorf("%w: %v", ErrUnavailable, err)
}

// Shutdown flushes the database and stops it from accepting new references. It calls done once the database is closed.
func (db *Database) Shutdown(done func()) {
	db.mu.Lock()
	if db.onClosed = done; db.closed {
		done()
	}
	db.mu.Unlock()
	if !db.Acquire() {
		return
	}
	defer db.Release()
	if flushed, err := db.StartFlush(); err == nil {
		select {
		case <-flushed:
		case <-db.failedCh: // Pebble would retry forever
		}
	}
	db.mu.Lock()
	defer db.mu.Unlock()
	db.rejectsNewRefs = true
}

// A Reader is the database, a snapshot of it, or a batch on top of it.
type Reader interface {
	Get(key []byte) ([]byte, io.Closer, error)
	NewIter(*pebble.IterOptions) (*pebble.Iterator, error)
}

// Read appends the value of key to dst. The caller must have a reference.
func (db *Database) Read(from Reader, key, dst []byte) (value []byte, found bool, err error) {
	v, closer, err := from.Get(key)
	if err == pebble.ErrNotFound {
		return dst, false, nil
	} else if err != nil {
		return dst, false, db.FailOnError(err)
	}
	defer closer.Close()
	return append(dst, v...), true, nil
}

// Iterator implements backend.Entries for the keys that start with a prefix. It strips the prefix.
type Iterator struct {
	db      *Database // nil if the iterator holds no reference to the database
	it      *pebble.Iterator
	prefix  []byte
	started bool
	value   []byte
	err     error
}

// Iterate returns the keys in [start, end), without their first skip bytes.
func (db *Database) Iterate(from Reader, start, end []byte, skip int) *Iterator {
	if !db.Acquire() {
		return &Iterator{err: ErrUnavailable}
	}
	e := &Iterator{db: db, prefix: start[:skip:skip]}
	if bytes.Compare(start, end) < 0 {
		e.it, e.err = from.NewIter(&pebble.IterOptions{LowerBound: start, UpperBound: end})
	}
	return e
}

// Next moves to the next key.
func (e *Iterator) Next() bool {
	if e.it != nil && !e.started {
		return e.load(e.it.First())
	}
	return e.it != nil && e.it.Valid() && e.load(e.it.Next())
}

// Seek moves forward to the first key that is not less than key.
func (e *Iterator) Seek(key []byte) bool {
	if e.it == nil || e.started && (!e.it.Valid() || bytes.Compare(e.Key(), key) >= 0) {
		return e.it != nil && e.it.Valid() && e.err == nil
	}
	return e.load(e.it.SeekGE(append(e.prefix, key...)))
}

func (e *Iterator) load(valid bool) bool {
	if e.started = true; valid && e.err == nil {
		e.value, e.err = e.it.ValueAndErr()
	}
	return valid && e.err == nil
}

// Key returns the current key.
func (e *Iterator) Key() []byte { return e.it.Key()[len(e.prefix):] }

// Value returns the current value.
func (e *Iterator) Value() []byte { return e.value }

// Close releases the iterator, and returns its first error.
func (e *Iterator) Close() error {
	if e.it != nil {
		e.err, e.it = cmp.Or(e.err, e.it.Close()), nil
	}
	if db := e.db; db != nil {
		e.err, e.db = db.FailOnError(e.err), nil
		db.Release()
	}
	return e.err
}

// pebbleLog discards Pebble's messages; its errors arrive as events.
type pebbleLog struct{ db *Database }

func (pebbleLog) Infof(string, ...any)  {}
func (pebbleLog) Errorf(string, ...any) {}

func (l pebbleLog) Fatalf(format string, args ...any) { l.db.fail(fmt.Errorf(format, args...)) }
