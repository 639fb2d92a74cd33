// Package locallog is the direct runner's [msglog.Log]: a Pebble database in the state directory. Pebble's
// write-ahead log provides group commit and crash recovery.
//
// An entry's offset is the total size of the entries before it, so sizes are differences of offsets. The keys are:
//
//	e OFFSET   an entry
//	i OFFSET   an entry that has an ID, without its data; kept for the deduplication period
//	l          the random ID of the log, which a log rebuilt from a checkpoint inherits
//	m          the end of the log
//
// Each checkpoint stores a copy of the keys that the inbox's reader still needs (snapshot.go), so savepoints and
// uploaded checkpoints contain the inbox.
//
// Invariant: entries are written in offset order, so a crash leaves a prefix that includes all acknowledged ones.
package locallog

import (
	"context"
	"crypto/rand"
	"encoding/binary"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/sstable"
	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/millrace/millrace/internal/state/checkpoint"
	"github.com/millrace/millrace/internal/state/msglog"
	"github.com/millrace/millrace/model/source"
)

// Options configure a log.
type Options struct {
	// FS is the file system that holds the log. If it is nil, the log is kept in memory, is not checkpointed, and
	// releases entries as they are read.
	FS  vfs.FS
	Dir string
	// MaxBytes limits the total size of the entries that have not been released for deletion.
	MaxBytes int64
	// Retain is the number of checkpoints whose entries are kept, so that the job can fall back to any of them.
	Retain int
	Logger *slog.Logger
}

// A Log stores an inbox's entries in a Pebble database. It is an interface because Go would otherwise compile Pebble's
// generic code again in every package that uses a Log.
type Log interface {
	msglog.Log
	// BeginCheckpoint must be called before a checkpoint's barrier is sent.
	BeginCheckpoint()
	// Snapshot updates the log's copy in store, for the checkpoint in progress. It must not be called concurrently.
	Snapshot(store *checkpoint.Store, name string) error
	// Rewind prepares an open log for a job that resumes from the checkpoint in store. Cursors must be closed.
	Rewind(store *checkpoint.Store, name string) error
	// SetRejectAppends makes the log reject or accept appends. It waits for appends in progress.
	SetRejectAppends(reject bool)
	// Close closes the log, after waiting for appends in progress. Cursors must be closed.
	Close() error
}

type pebbleLog struct {
	opts Options
	db   *pebble.DB
	id   string // "" for a log in memory

	// appendMu is held for reading during an append, so that SetRejectAppends can wait for appends in progress.
	appendMu      sync.RWMutex
	rejectAppends bool
	hasFailed     atomic.Bool // see exitSoon

	mu                              sync.Mutex
	firstEntryOffset, firstIDOffset int64 // entries and IDs before these offsets are deleted
	writtenOffset                   int64 // the end of the log, including entries that are not synced yet
	syncedOffset                    int64
	releasedOffset                  int64
	releasedPositions               []msglog.Position // the most recently released positions, oldest first
	wake                            func()
	snapshotState
}

const (
	entryKeyPrefix = 'e'
	idKeyPrefix    = 'i'
	logIDKey       = "l"
	endOffsetKey   = "m"
)

func encodeKey(kind byte, offset int64) []byte {
	return binary.BigEndian.AppendUint64([]byte{kind}, uint64(offset))
}

func decodeOffset(b []byte) int64 { return int64(binary.BigEndian.Uint64(b[len(b)-8:])) }

// Open opens or creates a log. It is not inlined, to keep Pebble's types out of its callers.
//
//go:noinline
func Open(o Options) (Log, error) {
	l, err := open(o)
	if err != nil {
		return nil, err
	}
	return l, nil
}

func open(o Options) (*pebbleLog, error) {
	db, err := openDatabase(o, o.Dir)
	if err != nil {
		return nil, err
	}
	l := &pebbleLog{opts: o, db: db}
	if err := errors.Join(l.recoverBounds(), l.loadOrCreateID()); err != nil {
		return nil, errors.Join(err, db.Close())
	}
	return l, nil
}

func openDatabase(o Options, dir string) (*pebble.DB, error) {
	opts := &pebble.Options{FS: o.FS, Logger: pebbleLogger{o.Logger}, MemTableSize: 8 << 20, CacheSize: 24 << 20, FormatMajorVersion: pebble.FormatTableFormatV6}
	if o.FS == nil {
		opts.FS, opts.DisableWAL = vfs.NewMem(), true
	}
	// Entries are deleted within seconds, so compressing them would only cost time.
	opts.Levels[0].Compression = func() *sstable.CompressionProfile { return sstable.NoCompression }
	opts.Levels[0].BlockSize = 64 << 10
	return pebble.Open(dir, opts)
}

// recoverBounds determines the bounds of the log.
func (l *pebbleLog) recoverBounds() error {
	it, err := l.db.NewIter(nil)
	if err != nil {
		return err
	}
	if it.SeekGE([]byte(endOffsetKey)) {
		l.writtenOffset = decodeOffset(it.Value())
	}
	l.firstEntryOffset, l.syncedOffset = l.writtenOffset, l.writtenOffset
	if it.First() && it.Key()[0] == entryKeyPrefix {
		l.firstEntryOffset = decodeOffset(it.Key())
	}
	l.releasedOffset = l.firstEntryOffset
	return it.Close()
}

func (l *pebbleLog) loadOrCreateID() error {
	if l.opts.FS == nil {
		return nil
	}
	id, closer, err := l.db.Get([]byte(logIDKey))
	if errors.Is(err, pebble.ErrNotFound) {
		l.id = rand.Text()
		return l.db.Set([]byte(logIDKey), []byte(l.id), pebble.Sync)
	} else if err != nil {
		return err
	}
	l.id = string(id)
	return closer.Close()
}

// ID implements [msglog.Log].
func (l *pebbleLog) ID(context.Context) (string, error) { return l.id, nil }

func (l *pebbleLog) Close() error {
	l.SetRejectAppends(true)
	return l.db.Close()
}

func (l *pebbleLog) SetRejectAppends(reject bool) {
	l.appendMu.Lock()
	defer l.appendMu.Unlock()
	l.rejectAppends = reject
}

// Location implements [msglog.Log].
func (*pebbleLog) Location() string { return "the state directory" }

// Append implements [msglog.Log].
func (l *pebbleLog) Append(_ context.Context, entries []msglog.Entry) error {
	l.appendMu.RLock()
	defer l.appendMu.RUnlock()
	if l.rejectAppends || l.hasFailed.Load() {
		return msglog.ErrUnavailable
	}
	end, err := l.writeAndSync(entries)
	if err != nil {
		return err
	}
	l.mu.Lock()
	l.syncedOffset = max(l.syncedOffset, end)
	wake := l.wake
	l.wake = nil
	l.mu.Unlock()
	if wake != nil {
		wake()
	}
	return nil
}

// writeAndSync returns the end of the log after the entries.
func (l *pebbleLog) writeAndSync(entries []msglog.Entry) (end int64, err error) {
	// Pebble panics if its write-ahead log has failed, and keeps its locks. The caller may be an HTTP handler, whose panic
	// would only be logged.
	defer func() {
		if cause := recover(); cause != nil {
			err = l.exitSoon(fmt.Errorf("%v", cause))
		}
	}()

	batch := l.db.NewBatch()
	end, err = l.write(batch, entries)
	if err == nil && l.opts.FS != nil {
		if err = batch.SyncWait(); err != nil { // concurrent appends share one sync
			return 0, l.exitSoon(err)
		}
	}
	return end, errors.Join(err, batch.Close())
}

// exitDelay is the time in which senders receive their errors.
const exitDelay = time.Second

// exitSoon ends the process after a failed write, and returns the error for the sender. The database cannot be written or
// even closed afterwards, so only a new process can recover it.
func (l *pebbleLog) exitSoon(cause error) error {
	if !l.hasFailed.Swap(true) {
		time.AfterFunc(exitDelay, func() { pebbleLogger{l.opts.Logger}.Fatalf("%v", cause) })
	}
	return fmt.Errorf("the inbox cannot be written: %w", cause)
}

// write assigns offsets to the entries and commits the batch, without waiting for the sync.
func (l *pebbleLog) write(batch *pebble.Batch, entries []msglog.Entry) (end int64, err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.writtenOffset-l.releasedOffset >= l.opts.MaxBytes {
		return 0, msglog.ErrFull
	}
	end = l.writtenOffset
	for _, e := range entries {
		data := e.Data
		e.Data = nil
		head := e.Encode(nil)
		op := batch.SetDeferred(len(encodeKey(entryKeyPrefix, end)), len(head)+len(data))
		copy(op.Key, encodeKey(entryKeyPrefix, end))
		copy(op.Value[copy(op.Value, head):], data)
		err = errors.Join(err, op.Finish())
		if e.ID != "" {
			err = errors.Join(err, batch.Set(encodeKey(idKeyPrefix, end), head, nil))
		}
		end += int64(len(head) + len(data))
	}
	if err = errors.Join(err, batch.Set([]byte(endOffsetKey), encodeKey(0, end), nil)); err != nil {
		return 0, err
	}
	if l.opts.FS == nil {
		err = batch.Commit(pebble.NoSync)
	} else {
		err = l.db.ApplyNoSyncWait(batch, pebble.Sync)
	}
	if err == nil {
		l.writtenOffset = end
	}
	return end, err
}

// Full reports whether Append would return [msglog.ErrFull].
func (l *pebbleLog) Full() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.writtenOffset-l.releasedOffset >= l.opts.MaxBytes
}

// Bounds implements [msglog.Log].
func (l *pebbleLog) Bounds(context.Context) (first, end int64, err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.firstEntryOffset, l.syncedOffset, nil
}

// Release implements [msglog.Log]. It allows the entries before a checkpointed position to be deleted.
func (l *pebbleLog) Release(_ context.Context, p msglog.Position) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.releasedOffset = max(l.releasedOffset, p.Next)
	if l.releasedPositions = append(l.releasedPositions, p); len(l.releasedPositions) < l.opts.Retain {
		return nil
	}
	oldest := l.releasedPositions[0]
	l.releasedPositions = slices.Delete(l.releasedPositions, 0, 1)
	return errors.Join(l.deleteBefore(entryKeyPrefix, &l.firstEntryOffset, oldest.Next), l.deleteBefore(idKeyPrefix, &l.firstIDOffset, oldest.IDs))
}

func (l *pebbleLog) deleteBefore(kind byte, first *int64, to int64) error {
	if to <= *first {
		return nil
	}
	from := *first
	*first = to
	return l.db.DeleteRange(encodeKey(kind, from), encodeKey(kind, to), pebble.NoSync)
}

// Open implements [msglog.Log].
func (l *pebbleLog) Open(_ context.Context, p msglog.Position) (msglog.Cursor, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if p.Next < l.firstEntryOffset || p.Next > l.syncedOffset {
		return nil, fmt.Errorf("%w: the checkpoint continues at offset %d, but %s holds only offsets %d to %d; "+
			"to continue without the missing messages, restore the checkpoint into a new state directory (-restore)", source.ErrChanged, p.Next, l.opts.Dir, l.firstEntryOffset, l.syncedOffset)
	}
	l.releasedOffset, l.neededFrom = max(l.releasedOffset, p.Next), p
	return &cursor{log: l, position: p}, nil
}

type cursor struct {
	log      *pebbleLog
	position msglog.Position
	wake     func()
}

// pollBytes is the approximate size of the entries that one poll returns.
const pollBytes = 1 << 20

func (c *cursor) Poll() (entries []msglog.Entry, end int64, err error) {
	l := c.log
	l.mu.Lock()
	end = l.syncedOffset
	if c.position.Next == end {
		l.wake = c.wake
	}
	l.mu.Unlock()
	if c.position.IDs < c.position.Next {
		entries, err = l.scan(idKeyPrefix, c.position.IDs, c.position.Next)
		if n := len(entries); n > 0 || err != nil {
			if n > 0 {
				c.position.IDs = entries[n-1].Next
			}
			return entries, end, err
		}
	}
	if l.opts.FS == nil && c.position.Next-c.releasedOffset() >= min(pollBytes, l.opts.MaxBytes) {
		err = l.Release(context.Background(), msglog.Position{IDs: c.position.Next, Next: c.position.Next})
	}
	if c.position.IDs = c.position.Next; c.position.Next == end || err != nil {
		return nil, end, err
	}
	if entries, err = l.scan(entryKeyPrefix, c.position.Next, end); err != nil {
		return nil, end, err
	}
	for _, e := range entries {
		if e.Offset != c.position.Next {
			break
		}
		c.position = msglog.Position{IDs: e.Next, Next: e.Next}
	}
	if len(entries) == 0 || c.position.Next != entries[len(entries)-1].Next {
		return nil, end, fmt.Errorf("%w: the entry at offset %d is missing from %s; restore the last checkpoint into a new state directory (-restore)", source.ErrChanged, c.position.Next, l.opts.Dir)
	}
	return entries, end, nil
}

func (c *cursor) releasedOffset() int64 {
	c.log.mu.Lock()
	defer c.log.mu.Unlock()
	return c.log.releasedOffset
}

// scan returns the records of the given kind with offsets in [from, to). It stops after about pollBytes.
func (l *pebbleLog) scan(kind byte, from, to int64) (entries []msglog.Entry, err error) {
	it, err := l.db.NewIter(&pebble.IterOptions{LowerBound: encodeKey(kind, from), UpperBound: encodeKey(kind, to)})
	if err != nil {
		return nil, err
	}
	for size, valid := 0, it.First(); valid && size < pollBytes && err == nil; valid = it.Next() {
		var e msglog.Entry
		value := it.Value()
		e, err = msglog.Decode(slices.Clone(value))
		e.Offset = decodeOffset(it.Key())
		e.Next = e.Offset + int64(len(value))
		entries, size = append(entries, e), size+len(value)
	}
	if err = errors.Join(err, it.Close()); err != nil {
		return nil, fmt.Errorf("reading %s: %w", l.opts.Dir, err)
	}
	return entries, nil
}

func (c *cursor) WakeBy(wake func()) bool {
	c.wake = wake
	return true
}

func (c *cursor) Reported(p msglog.Position) { c.log.recordReportedPosition(p) }
func (c *cursor) Close() error               { return nil }

// A pebbleLogger passes Pebble's errors on to the job's logger.
type pebbleLogger struct{ *slog.Logger }

func (pebbleLogger) Infof(string, ...any) {}

func (l pebbleLogger) Errorf(format string, args ...any) {
	l.Error("inbox storage error", "error", fmt.Sprintf(format, args...))
}

// Fatalf must not return. Pebble calls it when it cannot write its log, and then cannot continue.
func (l pebbleLogger) Fatalf(format string, args ...any) {
	l.Error("the inbox cannot be written, so the process exits; acknowledged messages are safe", "error", fmt.Sprintf(format, args...), "to do", "check the disk of the state directory")
	os.Exit(1)
}
