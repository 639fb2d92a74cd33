package localstate

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/fnv"
	"io"
	"sync"
	"time"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/bloom"
	"github.com/cockroachdb/pebble/v2/vfs"
)

// ErrUnavailable is the error of a local store whose lease has ended, or whose database has failed.
var ErrUnavailable = errors.New("the local state store is not available")

// A database key consists of the key group, one of these kind bytes, and a name.
const (
	positionKind           byte = iota
	valueKind                   // the first chunk of a value
	appendedChunkKind           // an appended chunk; the hash of the name is followed by a sequence number
	tableKind                   // a key of a task's state table, after the hash of the table's name
	pendingTransactionKind      // a transaction's changelog entry, buffered until a snapshot is loaded
	kindUpperBound
)

func databaseKey(group int, kind byte, name string) []byte {
	return append(append(binary.BigEndian.AppendUint16(make([]byte, 0, 64), uint16(group)), kind), name...)
}

// keyRangeOfName returns the range of the keys that belong to a name. Hashes keep the keys short.
func keyRangeOfName(group int, kind byte, name string) (start, end []byte) {
	h := fnv.New64a()
	h.Write([]byte(name))
	sum := h.Sum64() >> 1 // so that sum+1 does not overflow
	return binary.BigEndian.AppendUint64(databaseKey(group, kind, ""), sum), binary.BigEndian.AppendUint64(databaseKey(group, kind, ""), sum+1)
}

// A database is a reference-counted Pebble database. References are counted because a key group that is stuck in user
// code may outlive its worker, and Pebble must not be closed while it is in use.
type database struct {
	*pebble.DB
	path     string
	options  Options
	failedCh chan struct{} // closed by the first failure
	// writeSlots is a semaphore that limits the number of concurrent Pebble write batches. Otherwise every key group
	// would hold a batch in memory during a write stall.
	writeSlots chan struct{}

	mu                             sync.Mutex
	refCount                       int
	rejectsNewRefs, failed, closed bool
	onClosed                       func()
}

// openDatabase opens or creates the database at path. If that fails, it removes the directory.
func openDatabase(path string, o Options) (*database, error) {
	o.FS = cmp.Or(o.FS, vfs.Default)
	db := &database{path: path, options: o, failedCh: make(chan struct{}), writeSlots: make(chan struct{}, 4), refCount: 1}
	const minMemTable, maxMemTable = 1 << 20, 64 << 20
	memTable := min(max(o.MemoryBytes/4, minMemTable), maxMemTable)
	p := &pebble.Options{
		FS: o.FS, DisableWAL: true, FormatMajorVersion: pebble.FormatNewest, Logger: pebbleLog{db},
		MemTableSize: uint64(memTable), CacheSize: max(o.MemoryBytes, 4*memTable), // the cache's size includes the write buffers
		L0CompactionThreshold: 12, // each flush spans all keys, so each compaction rewrites a whole level
		L0StopWritesThreshold: 64, // a stall would stop all key groups
		EventListener:         &pebble.EventListener{BackgroundError: db.fail, DataCorruption: func(i pebble.DataCorruptionInfo) { db.fail(i.Details) }},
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
	db.release()
	return db, nil
}

// acquire adds a reference, unless the database has failed or is being closed.
func (db *database) acquire() bool {
	db.mu.Lock()
	defer db.mu.Unlock()
	if !db.rejectsNewRefs {
		db.refCount++
	}
	return !db.rejectsNewRefs
}

// release removes a reference. If the database has failed or is being closed, removing the last reference closes it.
func (db *database) release() {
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

func (db *database) isClosed() bool {
	db.mu.Lock()
	defer db.mu.Unlock()
	return db.closed
}

// fail marks the database as failed, so that it accepts no new references. Pebble calls fail with its own locks held,
// so the database is closed on another goroutine.
func (db *database) fail(err error) {
	db.mu.Lock()
	defer db.mu.Unlock()
	first := !db.rejectsNewRefs
	if db.failed, db.rejectsNewRefs = true, true; first {
		db.refCount++
		db.options.OnFailure(err)
		close(db.failedCh)
		go db.release()
	}
}

// failOnError discards the database if err is not nil.
func (db *database) failOnError(err error) error {
	if err == nil {
		return nil
	}
	db.fail(err)
	return fmt.Errorf("%w: %v", ErrUnavailable, err)
}

// commit applies a batch and closes it. The caller must have a reference.
//
// Pebble stalls a write until its flush succeeds, which on a full disk may be never. If the database fails meanwhile, commit
// therefore returns, and leaves the batch and a reference to a goroutine.
func (db *database) commit(b *pebble.Batch) error {
	db.mu.Lock()
	db.refCount++
	db.mu.Unlock()

	done := make(chan error, 1)
	go func() {
		err := b.Commit(pebble.NoSync)
		b.Close()
		db.release()
		done <- err
	}()
	select {
	case err := <-done:
		return db.failOnError(err)
	case <-db.failedCh:
		return ErrUnavailable
	}
}

// close flushes the database and stops it from accepting new references. It calls done once the database is closed.
func (db *database) close(done func()) {
	db.mu.Lock()
	if db.onClosed = done; db.closed {
		done()
	}
	db.mu.Unlock()
	if !db.acquire() {
		return
	}
	defer db.release()
	if flushed, err := db.AsyncFlush(); db.failOnError(err) == nil {
		select {
		case <-flushed:
		case <-db.failedCh: // Pebble would retry forever
		}
	}
	db.mu.Lock()
	defer db.mu.Unlock()
	db.rejectsNewRefs = true
}

// A reader is the database, a snapshot of it, or a batch on top of it.
type reader interface {
	Get(key []byte) ([]byte, io.Closer, error)
	NewIter(*pebble.IterOptions) (*pebble.Iterator, error)
}

func (db *database) get(from reader, key, dst []byte) (value []byte, found bool, err error) {
	v, closer, err := from.Get(key)
	if err == pebble.ErrNotFound {
		return dst, false, nil
	} else if err != nil {
		return dst, false, db.failOnError(err)
	}
	defer closer.Close()
	return append(dst, v...), true, nil
}

// prefixIterator implements backend.Entries for the keys that start with a prefix. It strips the prefix.
type prefixIterator struct {
	db       *database // nil if the iterator holds no reference to the database
	it       *pebble.Iterator
	prefix   []byte
	started  bool
	keysOnly bool
	value    []byte
	err      error
}

// iterate returns the keys in [start, end), without their first skip bytes.
func (db *database) iterate(from reader, start, end []byte, skip int) *prefixIterator {
	if !db.acquire() {
		return &prefixIterator{err: ErrUnavailable}
	}
	e := &prefixIterator{db: db, prefix: start[:skip:skip]}
	if bytes.Compare(start, end) < 0 {
		e.it, e.err = from.NewIter(&pebble.IterOptions{LowerBound: start, UpperBound: end})
	}
	return e
}

func (e *prefixIterator) Next() bool {
	if e.it != nil && !e.started {
		return e.load(e.it.First())
	}
	return e.it != nil && e.it.Valid() && e.load(e.it.Next())
}

func (e *prefixIterator) Seek(key []byte) bool {
	if e.it == nil || e.started && (!e.it.Valid() || bytes.Compare(e.Key(), key) >= 0) {
		return e.it != nil && e.it.Valid() && e.err == nil
	}
	return e.load(e.it.SeekGE(append(e.prefix, key...)))
}

func (e *prefixIterator) load(valid bool) bool {
	if e.started = true; valid && e.err == nil && !e.keysOnly {
		e.value, e.err = e.it.ValueAndErr()
	}
	return valid && e.err == nil
}

func (e *prefixIterator) Key() []byte   { return e.it.Key()[len(e.prefix):] }
func (e *prefixIterator) Value() []byte { return e.value }

func (e *prefixIterator) Close() error {
	if e.it != nil {
		e.err, e.it = cmp.Or(e.err, e.it.Close()), nil
	}
	if db := e.db; db != nil {
		e.err, e.db = db.failOnError(e.err), nil
		db.release()
	}
	return e.err
}

// pebbleLog discards Pebble's messages; its errors arrive as events.
type pebbleLog struct{ db *database }

func (pebbleLog) Infof(string, ...any)  {}
func (pebbleLog) Errorf(string, ...any) {}

func (l pebbleLog) Fatalf(format string, args ...any) { l.db.fail(fmt.Errorf(format, args...)) }
