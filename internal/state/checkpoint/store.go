package checkpoint

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// Options configure a [Store]. Only KeyGroups must be set.
type Options struct {
	// KeyGroups is the number of key groups of the state. It is fixed for the life of the
	// state.
	KeyGroups int
	// Retain is how many checkpoints are kept, savepoints not counted; 0 means 2.
	Retain int
	// Logger receives messages about restored, skipped and rebuilt state; nil means the default logger.
	Logger *slog.Logger
	// AcceptFallback, if set, is called if the latest checkpoint is missing or corrupt, so that sinks would commit results
	// again. It is called before the directory is modified. Open returns its error.
	AcceptFallback func(Fallback) error
	// Accept, if set, is called with the checkpoint to be restored, before the directory is modified. Open returns
	// its error.
	Accept func(Inspection) error
	// CacheBytes is the memory for the block cache and the write buffer; 0 means 8 MiB. Each
	// always gets at least 16 MiB.
	CacheBytes int64
	// Synchronous makes checkpoints wait for compactions, so that the files on disk are deterministic.
	Synchronous bool
	// Wait is how long Open waits for another process to release the directory. A killed process may take a moment
	// to exit.
	Wait time.Duration
	// Lease, if set, keeps the directory locked after the Store is closed or Open fails.
	Lease *Lease
}

// A Store is an open state directory. It is safe for concurrent use; other calls block during Apply and Commit.
//
// Invariant: every change since the last checkpoint is in Store.buffer or in a staged table. The
// working database, Store.workingDB, is either nil or holds the last checkpoint plus a prefix of the list of staged tables.
// It can therefore be discarded and rebuilt at any time.
type Store struct {
	directory
	opts Options
	log  *slog.Logger
	lock io.Closer

	recoveredManifest       *Manifest
	recoveredSinksCommitted bool
	sinksWithLostOutput     []string
	skippedCheckpoints      []SkippedCheckpoint
	id                      string

	hasDiscardedFiles bool // Open has moved files into the directory named by discardedDirName
	backgroundRemoval sync.WaitGroup

	mu                 sync.Mutex
	closed             bool
	checkpoints        []*storedCheckpoint // newest first
	awaitingDeletion   []string            // old checkpoint directories awaiting deletion
	baseCheckpoint     *storedCheckpoint   // checkpoint that the working database is based on; nil if it started empty
	workingDB          *workingDB          // nil if the working database must be rebuilt; assigning this field also requires readMu
	buffer             writeBuffer
	flushThreshold     int      // size at which the pending changes are flushed
	stagedTablePaths   []string // paths of the tables written since the last checkpoint, oldest first
	ingestedTableCount int      // number of staged tables ingested into the working database
	hasStagedDrops     bool     // a table that has not been ingested deletes much state
	tableNameCounter   int      // number of tables staged so far, used to name them
	lastID             uint64   // highest checkpoint ID that may ever have been used
	lastIDFile         string   // name of the file that records lastID, or ""
	openIterators      int      // number of open iterators
	mayCompact         bool     // the restored state has been read, so the working database may be compacted

	baseCheckpointBytes atomic.Int64 // size of the base checkpoint

	// readMu is read-locked by Get. It is write-locked whenever the working database lacks data that was already written,
	// as during a rebuild.
	readMu sync.RWMutex
	// rebuildErr is set if the working database is still missing data after a rebuild. Assigning it also requires readMu.
	rebuildErr error
}

// ErrInDoubt is returned by [Store.Commit] if the checkpoint was written but its durability could not be confirmed,
// so it may or may not survive a crash. A later Commit with a new ID resolves this.
var ErrInDoubt = errors.New("cannot confirm that the checkpoint is durable")

// Open opens or creates the state directory dir and restores its newest intact checkpoint. If it fails, the
// directory is unchanged. It returns this package's errors or file system errors.
func Open(fs vfs.FS, dir string, o Options) (*Store, error) {
	fs = private(fs)
	if o.KeyGroups <= 0 {
		return nil, fmt.Errorf("state directory %s: Options.KeyGroups is %d; it must be positive", dir, o.KeyGroups)
	}
	if o.Retain <= 0 {
		o.Retain = 2
	}
	if o.CacheBytes <= 0 {
		o.CacheBytes = 8 << 20
	}
	if o.Logger == nil {
		o.Logger = slog.Default()
	}
	log := o.Logger.With("state", dir)
	s := &Store{directory: directory{newLinkingFS(fs, log), dir}, opts: o, log: log, flushThreshold: pendingBytesFor(o.CacheBytes)}
	err := s.open()
	if err == nil {
		if s.hasDiscardedFiles {
			s.backgroundRemoval.Go(s.removeDiscarded)
		}
		return s, nil
	}
	if s.hasDiscardedFiles {
		s.removeDiscarded()
	}
	if s.workingDB != nil {
		err = errors.Join(err, s.workingDB.db.Close())
	}
	if s.lock != nil {
		err = errors.Join(err, s.lock.Close())
	}
	return nil, fmt.Errorf("state directory %s: %w", dir, err)
}

func (s *Store) open() error {
	if _, err := s.inspect(); err != nil {
		return err
	}
	if err := mkdirAllSynced(s.fs, s.path); err != nil {
		return err
	}
	var err error
	if s.lock, err = s.opts.Lease.acquire(s.directory, s.opts.Wait); err != nil {
		return err
	}
	used, err := s.inspect() // recheck under the lock: another process may have changed the directory
	if err != nil {
		return err
	}
	found, leftovers, err := s.listCheckpoints()
	if err != nil {
		return err
	}
	if s.baseCheckpoint, s.skippedCheckpoints, err = s.newestIntactCheckpoint(found, s.opts.KeyGroups, s.log); err != nil {
		return err
	}
	notes, err := s.readCommitRecords()
	if err != nil {
		return err
	}
	if s.baseCheckpoint != nil && s.opts.Accept != nil {
		committed, _ := findCommitStatus(notes, s.baseCheckpoint)
		if err := s.opts.Accept(Inspection{s.baseCheckpoint.manifest, s.skippedCheckpoints, committed}); err != nil {
			return err
		}
	}
	s.checkpoints = found
	s.baseCheckpointBytes.Store(s.baseCheckpoint.size())
	s.markCommitted(notes)
	if err := s.findLastID(notes); err != nil {
		return err
	}
	if err := s.checkFallback(notes, leftovers); err != nil {
		return err
	}
	if err := s.prepareDirectory(used, leftovers); err != nil {
		return err
	}
	s.recordRecovery(notes)
	return s.rebuildWorkingDB()
}

// prepareDirectory creates missing files and directories and removes obsolete ones. The arguments are the results of
// inspect and listCheckpoints.
func (s *Store) prepareDirectory(used bool, leftovers []string) error {
	if err := s.writeOwner(); err != nil { // not fatal: the disk may be full until the cleanup below
		s.log.Warn("cannot record the owner of the state directory; lock errors in other processes will not identify this one", "error", err)
	}
	var err error
	if used {
		// A previous process may have died before syncing the identity file's directory entry. If a crash then lost
		// only that file, the directory would be rejected as foreign.
		err = s.sync()
	} else {
		err = s.initialize()
	}
	if err != nil {
		return err
	}
	if err := s.ensureID(); err != nil {
		return err
	}
	if err := s.fs.MkdirAll(s.join(checkpointsDirName), 0o755); err != nil {
		return err
	}
	if err := s.sync(); err != nil {
		return err
	}
	// A previous process may have died between renaming a checkpoint and syncing the rename. It must be durable
	// before the sinks commit its output.
	if err := s.sync(checkpointsDirName); err != nil {
		return err
	}
	needless := []string{s.join(stagedDirName), s.join(liveDirName)}
	for _, n := range leftovers {
		needless = append(needless, s.join(checkpointsDirName, n))
	}
	if err := s.removeLeftovers(needless...); err != nil {
		return err
	}
	return s.fs.MkdirAll(s.join(stagedDirName), 0o755)
}

// recordRecovery records and logs which checkpoint was restored.
func (s *Store) recordRecovery(notes []commitRecord) {
	if s.baseCheckpoint == nil {
		s.log.Info("no checkpoint; starting from scratch")
		return
	}
	s.recoveredManifest, s.baseCheckpoint.writtenOrRestored = s.baseCheckpoint.manifest, true
	s.recoveredSinksCommitted, s.sinksWithLostOutput = findCommitStatus(notes, s.baseCheckpoint)
	s.log.Info("restoring from a checkpoint", "checkpoint", s.baseCheckpoint.id, "created", s.recoveredManifest.Created, "skipped", len(s.skippedCheckpoints))
}

// Recovered returns the manifest of the restored checkpoint, or nil if the store started empty.
func (s *Store) Recovered() *Manifest { return s.recoveredManifest }

// Skipped returns the newer checkpoints that were skipped, newest first, and why.
func (s *Store) Skipped() []SkippedCheckpoint { return s.skippedCheckpoints }

// NextID returns an ID for the next checkpoint. It is higher than that of any checkpoint
// that is, or ever was, in the directory.
func (s *Store) NextID() uint64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.lastID + 1
}

// Apply adds one task's changes to the next checkpoint. They are added even if it returns an error; Commit retries
// the failed write.
//
// Cost: Apply copies the changes, and sorts and writes them once 16 to 64 MiB have accumulated.
func (s *Store) Apply(c Changes) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.closed {
		return s.errClosed()
	}
	return s.wrapError("applying changes", s.apply(c))
}

// errEmptyKey is returned because tables cannot store an empty key, and lowestKey is reserved.
var errEmptyKey = errors.New("a change has an empty key, or a reserved one")

func (s *Store) apply(c Changes) error {
	var failed error
	change := func(key, value []byte, deleted bool) {
		if bytes.Compare(key, lowestKey) <= 0 {
			failed = errEmptyKey
			return
		}
		s.buffer.add(key, value, deleted)
		if failed == nil && s.buffer.size >= s.flushThreshold {
			failed = s.ingestPending()
		}
	}
	for start, end := range c.Drops() {
		s.buffer.deleteRange(start, end)
	}
	for key := range c.DeletedKeys() {
		change(key, nil, true)
	}
	for key, value := range c.Puts() {
		change(key, value, false)
	}
	return failed
}

// rebuildWorkingDB rebuilds the working database if it is missing or has failed.
func (s *Store) rebuildWorkingDB() error {
	if s.workingDB != nil && s.workingDB.failed.Load() {
		if s.openIterators > 0 {
			return errors.New("the state database failed and cannot be rebuilt while iterators are open")
		}
		if err := s.workingDB.db.Close(); err != nil {
			s.log.Debug("closing the failed database", "error", err)
		}
		s.workingDB = nil
	}
	if s.workingDB != nil {
		return nil
	}
	l, err := s.openWorkingDB(s.baseCheckpoint, BlockCacheBytes(s.opts.CacheBytes), s.log)
	if err != nil {
		return err
	}
	if s.baseCheckpoint != nil {
		s.baseCheckpoint.tableIDs = assignTableIDs(s.baseCheckpoint.tableIDs, s.baseCheckpoint.manifest)
		l.tableIDs = s.baseCheckpoint.tableIDs
	}
	s.workingDB, s.ingestedTableCount = l, 0
	if s.mayCompact {
		l.compactions.resume()
	}
	return nil
}

// EnableCompactions enables compactions. They are disabled until this call or the first Commit, so that they do not compete with the
// restore for CPU and disk.
func (s *Store) EnableCompactions() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.mayCompact = true
	if s.workingDB != nil {
		s.workingDB.compactions.resume()
	}
}

// ingestPending ingests all applied changes into the working database.
func (s *Store) ingestPending() error {
	// Tables that an earlier call has staged come first, so that retries do not pile up copies of the buffer.
	if err := s.ingest(); err != nil || s.buffer.isEmpty() {
		return err
	}
	if err := s.stageBuffer(); err != nil {
		return err
	}
	if err := s.ingest(); err != nil {
		return err
	}
	s.buffer.reset() // no sooner, because Get must find each change in one of the two places
	return nil
}

// ingest ingests the staged tables into the working database, rebuilding it first if necessary.
func (s *Store) ingest() error {
	if s.workingDB != nil && !s.workingDB.failed.Load() && s.rebuildErr == nil {
		return s.ingestStaged()
	}
	s.readMu.Lock()
	defer s.readMu.Unlock()
	if err := s.rebuildWorkingDB(); err != nil {
		return err
	}
	s.rebuildErr = s.ingestStaged()
	return s.rebuildErr
}

func (s *Store) ingestStaged() error {
	if l := s.workingDB; s.ingestedTableCount < len(s.stagedTablePaths) {
		l.compactions.setDeferred(true)
		defer func() {
			freesSpace := s.hasStagedDrops
			s.hasStagedDrops = false
			isDue := l.policy.needsCompaction(l.db.levels())
			l.compactions.setDeferred(!freesSpace && !isDue)
		}()
	}
	for s.ingestedTableCount < len(s.stagedTablePaths) {
		if err := s.workingDB.ingest(s.fs, s.stagedTablePaths[s.ingestedTableCount]); err != nil {
			return s.workingDB.wrapCorruptionError(err) // safe to retry: ingestion is idempotent
		}
		s.ingestedTableCount++
	}
	return nil
}

// Stats describes the size of a store.
type Stats struct {
	// Bytes is the size of the newest checkpoint's files, including those shared with older checkpoints.
	Bytes int64
	// Pending is the memory used by changes that have not been written yet.
	Pending int64
	// Checkpoints is the number of retained checkpoints, including savepoints.
	Checkpoints int
}

// Stats returns the store's size. Unlike [Store.Bytes], it blocks while a checkpoint is being written.
func (s *Store) Stats() Stats {
	s.mu.Lock()
	defer s.mu.Unlock()
	return Stats{Bytes: s.Bytes(), Pending: int64(s.buffer.size), Checkpoints: len(s.checkpoints)}
}

// Bytes returns Stats.Bytes without blocking.
func (s *Store) Bytes() int64 { return s.baseCheckpointBytes.Load() }

// Close releases the directory, unless it is leased. Changes since the last checkpoint are lost.
func (s *Store) Close() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.closed {
		return nil
	}
	if s.openIterators > 0 {
		return s.wrapError("closing", errors.New("iterators are still open"))
	}
	s.closed = true
	s.readMu.Lock()
	defer s.readMu.Unlock()
	s.backgroundRemoval.Wait() // finish before another process can lock the directory
	var err error
	if s.workingDB != nil {
		err = s.workingDB.db.Close()
		if s.workingDB.failed.Load() {
			err = nil // the database failure was already logged
		}
		s.workingDB = nil
	}
	if s.opts.Lease != nil {
		s.opts.Lease.wroteOwnerFile = true
	} else if removing := s.removeOwner(); removing != nil {
		s.log.Debug("cannot remove the OWNER file", "error", removing)
	}
	return s.wrapError("closing", errors.Join(err, s.lock.Close()))
}

func (s *Store) errClosed() error { return errors.New("the store is closed") }

func (s *Store) wrapError(operation string, err error) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("state directory %s: %s: %w", s.path, operation, err)
}

// InboxDir is the subdirectory of a state directory that holds the logs of package locallog.
const InboxDir = "inbox"

// RetainedCount returns the number of regular checkpoints that the store keeps.
func (s *Store) RetainedCount() int { return s.opts.Retain }
