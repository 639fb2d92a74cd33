package distributed

import (
	"errors"
	"fmt"
	"log/slog"
	"path/filepath"
	"sync"

	"github.com/millrace/millrace/internal/runner/blocks"
	"github.com/millrace/millrace/internal/runner/localdb"
)

// Under a memory budget, a task spills to a table on the worker's disk, as on the Kafka runner. Every log entry goes to both the
// table and the portable runner's bag, so savepoints are complete, and open with or without a budget.
//
// Invariant: a table equals its replayed bag. It is built when its task opens and dropped with the task, so it never keeps
// the writes of a failed bundle.

// A spillStore has the tables of one worker. It is safe for concurrent use. It is nil if the worker has no budget.
type spillStore struct {
	dir    string
	budget localdb.Budget

	// loading admits one log at a time to memory. Flink sends a whole bag in one message.
	loading sync.Mutex

	mu      sync.Mutex
	logger  *slog.Logger
	scratch scratchDatabase // nil before the first use
}

// These interfaces keep Pebble's types out of all that a Runner refers to. Go would instantiate their generic code in every
// package that uses one.
type (
	// A scratchDatabase is a [localdb.Scratch].
	scratchDatabase interface {
		Err() error
		Close()
	}
	// A scratchTable is a [localdb.ScratchTable].
	scratchTable interface {
		blocks.SpillTable
		Apply(log []byte) error
		Drop()
	}
)

func (r *Runner) checkStateMemory() error {
	switch {
	case r.StateMemory < 0:
		return fmt.Errorf("distributed: StateMemory is %d; it must be positive, or 0 to keep all state in memory", r.StateMemory)
	case r.StateMemory > 0 && r.LocalDir == "":
		return errors.New("distributed: a memory budget for state (-state-memory) needs a directory on the workers for the state that exceeds it; set one (-local-dir, or distributed.Runner.LocalDir)")
	}
	return nil
}

func (r *Runner) newSpillStore() *spillStore {
	if r.StateMemory == 0 {
		return nil
	}
	return &spillStore{dir: filepath.Join(r.LocalDir, "millrace-spill"), budget: localdb.Budget(r.StateMemory), logger: r.Logger}
}

func (s *spillStore) setLogger(logger *slog.Logger) {
	if s == nil {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.logger = logger
}

// openScratch returns the database. It replaces one that has failed, so a restarted job continues once the disk works again.
func openScratch(s *spillStore) (*localdb.Scratch, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.scratch != nil {
		if s.scratch.Err() == nil {
			return s.scratch.(*localdb.Scratch), nil
		}
		s.scratch.Close()
		s.scratch = nil
	}
	scratch, err := localdb.OpenScratch(s.dir, s.budget, s.logger)
	if err != nil {
		return nil, s.diskError(err)
	}
	s.scratch = scratch
	return scratch, nil
}

func (s *spillStore) diskError(err error) error {
	return fmt.Errorf("distributed: spilling state to %s: %w; give the worker a writable directory with free space (-local-dir, or distributed.Runner.LocalDir)", s.dir, err)
}

// addCause adds a failure of the database, which may have occurred in the background, to the error of a bundle.
func (s *spillStore) addCause(err error) error {
	if s == nil || err == nil {
		return err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.scratch == nil || s.scratch.Err() == nil {
		return err
	}
	return fmt.Errorf("%w: %w", err, s.diskError(s.scratch.Err()))
}

func (s *spillStore) close() {
	if s == nil {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.scratch != nil {
		s.scratch.Close()
		s.scratch = nil
	}
}

// openSpilling is [stateLog.open] under a budget.
func (l *stateLog) openSpilling(job *blocks.Job, mayStayUnsaved bool) (*blocks.Task, savedTaskReader, error) {
	w := l.bundle.w
	scratch, err := openScratch(w.spill)
	if err != nil {
		return nil, nil, err
	}
	l.table = scratch.NewTable()
	if err := l.loadTable(); err != nil {
		l.dropTable()
		return nil, nil, fmt.Errorf("%v: %s: reading its state: %w", l.stage.Head.Site, l.stage.Head.Name, err)
	}
	if mayStayUnsaved && l.bytes == 0 {
		l.isOnlyInTable = true
		l.append(job.UnsavedLog(l.stage.ID))
	}

	task, err := job.OpenWritingThrough(w.ctx, l.stage.ID, l.group, l.table, scratch.Pool, l.writeThrough)
	if err != nil {
		l.dropTable()
		return nil, nil, err
	}
	return task, func() (*blocks.SavedTask, error) { return blocks.ReadSavedTask(l.stage, l.group, nil, l.table) }, nil
}

// loadTable replays the bag into the table.
func (l *stateLog) loadTable() error {
	store := l.bundle.w.spill
	store.loading.Lock()
	defer store.loading.Unlock()
	chunks, err := l.read()
	if err != nil {
		return err
	}
	for _, chunk := range chunks {
		if err := l.table.Apply(chunk); err != nil {
			return err
		}
	}

	// If the whole log counted as live, a job that restarts often would never compact it.
	return blocks.SnapshotTable(l.table, func(entry []byte) error {
		l.compactedBytes += len(entry)
		return nil
	})
}

func (l *stateLog) writeThrough(entry []byte) error {
	if len(entry) == 0 {
		return nil
	}
	if !l.isOnlyInTable {
		l.append(entry)
	}
	return l.table.Apply(entry)
}

// finishSpillingBundle is [stateLog.finishBundle] under a budget.
func (l *stateLog) finishSpillingBundle(task *blocks.Task) (result blocks.BundleResult, err error) {
	// A task can write only during a bundle, so it now returns the memory that other tasks have claimed.
	if err := task.EvictExcess(); err != nil {
		return result, err
	}
	result, err = task.FinishBundle()
	if err != nil {
		return result, err
	}
	if err := l.writeThrough(result.Log); err != nil {
		return result, err
	}
	if err := task.NotifyCommitted(); err != nil || !l.needsCompaction() {
		return result, err
	}
	l.clear()
	return result, blocks.SnapshotTable(l.table, l.appendSnapshot)
}

func (l *stateLog) dropTable() {
	if l.table != nil {
		l.table.Drop()
	}
}

const maxUnconfirmedLogBytes = 8 << 20

// awaitRunner limits the appended bytes that the portable runner has not stored yet. One bundle may evict any amount of
// state, which would otherwise queue up in the runner's memory.
func (l *stateLog) awaitRunner(appendedBytes int) {
	l.bundle.unconfirmedLogBytes += appendedBytes
	if l.bundle.unconfirmedLogBytes >= maxUnconfirmedLogBytes {
		l.bundle.AwaitStateWrites()
		l.bundle.unconfirmedLogBytes = 0
	}
}
