package blocks

import (
	"cmp"
	"context"
	"iter"
	"slices"
	"sync/atomic"

	"github.com/millrace/millrace/internal/state/backend"
)

// This file lets a task spill state to its on-disk table (table.go). Evicted state is written to the state log as an
// ordinary entry, so the log stays complete and the table can always be rebuilt from the log. The runner applies log
// entries to the table once they are durable. Until then, the task reads the evicted state from an overlay of
// uncommitted writes.

// A SpillTable is an on-disk state table with an overlay of uncommitted writes. Writes go to the overlay, and reads see both.
type SpillTable interface {
	TableReader
	TableWriter
	DiscardOverlay()
}

// A MemoryPool is the memory budget that the spilling tasks of a process share. Each task gets an equal share, and
// may also use memory that the other tasks leave unused.
type MemoryPool struct {
	Bytes int64
	// Allocate allocates memory for compressed entries; see [backend.SpillConfig].
	Allocate func(n int) (b []byte, free func())

	// OnThrashing, if set, is called once for each task whose large keys do not fit its share.
	OnThrashing func(transform string)
	// OnRead, if set, is called for each point read of a table.
	OnRead func()

	taskCount, residentBytes atomic.Int64
	uncommittedBytes         atomic.Int64 // bytes in the tasks' uncommitted log entries, from evictions and finished bundles
}

// MustWaitForCommit reports whether the tasks should pause until their state log entries are committed. Uncommitted
// entries may use only a small part of the memory budget, because they are copied several times on their way to durable
// storage.
func (p *MemoryPool) MustWaitForCommit() bool {
	return p.uncommittedBytes.Load() > max(p.Bytes/8, 1<<20)
}

// A spiller is the spill store of a task.
type spiller struct {
	task               *Task
	table              SpillTable
	pool               *MemoryPool
	config             backend.SpillConfig
	isPoolMember       bool  // the task is counted as a member of the pool
	residentBytesShare int64 // the task's share of the pool's resident bytes
	// evictionLogEntries holds a log entry for each eviction since the last Finish. unappliedLogEntries holds the
	// uncommitted eviction entries that have not been written to the table's overlay yet; they are written before the
	// next read from the table.
	evictionLogEntries, unappliedLogEntries [][]byte
	// finishedBundleLogEntry is the log entry of the last finished bundle, until that bundle is committed.
	finishedBundleLogEntry []byte
	awaitsCommit           bool
	thrashingReported      bool
	uncommittedBytes       int // bytes in uncommitted log entries

	writeThrough      func(entry []byte) error // see [Job.OpenWritingThrough]
	hasWrittenThrough bool                     // since the last Finish
}

// OpenSpilling is like [Job.OpenTable], but the task keeps only part of its state in memory. After each Finish, the
// caller must apply the Evictions and Log of the [BundleResult] to the table, and then call [Task.NotifyCommitted]
// before the next Finish.
func (j *Job) OpenSpilling(ctx context.Context, stage, group int, table SpillTable, pool *MemoryPool) (*Task, error) {
	return j.OpenWritingThrough(ctx, stage, group, table, pool, nil)
}

// OpenWritingThrough is like [Job.OpenSpilling], for a runner that cannot end a bundle when memory is short. Unless write
// is nil, it receives each eviction at once, and must append the entry to the log and apply it to the table. The table
// then has uncommitted state, so the runner must discard it if the bundle fails.
func (j *Job) OpenWritingThrough(ctx context.Context, stage, group int, table SpillTable, pool *MemoryPool, write func(entry []byte) error) (*Task, error) {
	saved, err := readTableHeader(table)
	if err != nil {
		return nil, stateReadError(j.Plan.Stages[stage], err)
	}
	s := &spiller{table: table, pool: pool, writeThrough: write}
	s.config = backend.SpillConfig{Store: s, Bytes: pool.Bytes, MaxRewriteBytes: 2 << 10, Allocate: pool.Allocate}
	return j.open(ctx, stage, group, saved, s)
}

func (s *spiller) Get(key, dst []byte) (value []byte, found bool, err error) {
	if s.pool.OnRead != nil {
		s.pool.OnRead()
	}
	if err := s.updateOverlay(); err != nil {
		return dst, false, err
	}
	return s.table.Get(key, dst)
}

func (s *spiller) Scan(start, end []byte) (iter.Seq2[[]byte, []byte], func() error) {
	var err error
	return func(yield func(key, value []byte) bool) {
		if err = s.updateOverlay(); err != nil {
			return
		}
		entries := s.table.Iterate(start, end)
		defer func() { err = entries.Close() }()
		for entries.Next() && yield(entries.Key(), entries.Value()) {
		}
	}, func() error { return err }
}

func (s *spiller) Write(c *backend.Changes) error {
	entry := newLogEntry(s.task.loggedTimes, nil, c)
	if s.writeThrough != nil {
		s.hasWrittenThrough = true
		return s.writeThrough(entry)
	}
	s.unappliedLogEntries = append(s.unappliedLogEntries, entry)
	s.evictionLogEntries = append(s.evictionLogEntries, entry)
	s.addUncommittedBytes(len(entry))
	return nil
}

func (s *spiller) updateOverlay() (err error) {
	for _, entry := range s.unappliedLogEntries {
		err = cmp.Or(err, ApplyLog(entry, s.table))
	}
	s.unappliedLogEntries = nil
	return err
}

func (s *spiller) addUncommittedBytes(n int) {
	s.pool.uncommittedBytes.Add(int64(n))
	s.uncommittedBytes += n
}

// finishBundle returns the log entries for the state evicted since the previous bundle. The entry argument is the
// bundle's own log entry, or nil. In the log, that entry follows the returned entries.
func (s *spiller) finishBundle(entry []byte) (evicted [][]byte) {
	evicted, s.evictionLogEntries, s.finishedBundleLogEntry, s.awaitsCommit = s.evictionLogEntries, nil, entry, true
	s.addUncommittedBytes(len(entry))
	s.hasWrittenThrough = false
	return evicted
}

// updateMemoryBudget recomputes the task's share of the memory pool. In this and the following methods, s may be nil.
func (s *spiller) updateMemoryBudget() {
	if s == nil || !s.task.store.IsSpillable() {
		return
	}
	if !s.isPoolMember {
		s.isPoolMember = true
		s.pool.taskCount.Add(1)
	}
	if s.config.HasThrashed && !s.thrashingReported && s.pool.OnThrashing != nil {
		s.thrashingReported = true
		s.pool.OnThrashing(s.task.headNode().Name)
	}
	s.config.TaskCount = s.pool.taskCount.Load()
	otherBytes := s.pool.residentBytes.Add(s.config.Resident-s.residentBytesShare) - s.config.Resident
	s.residentBytesShare, s.config.Bytes = s.config.Resident, max(1, s.pool.Bytes/s.pool.taskCount.Load(), s.pool.Bytes-otherBytes)
}

func (s *spiller) leavePool() {
	if s != nil && s.isPoolMember {
		s.isPoolMember = false
		s.pool.taskCount.Add(-1)
		s.pool.residentBytes.Add(-s.residentBytesShare)
	}
	if s != nil {
		s.addUncommittedBytes(-s.uncommittedBytes)
	}
}

// EvictExcess evicts the state that exceeds the task's current share of memory, which other tasks may have reduced.
func (t *Task) EvictExcess() error {
	if t.spill.updateMemoryBudget(); t.spill == nil || t.spill.config.Resident <= t.spill.config.Bytes && !t.store.HasOversizedValue() {
		return nil
	}
	return t.task.EvictExcess()
}

// HasUnloggedEvictions reports whether the next Finish has evictions to log.
func (t *Task) HasUnloggedEvictions() bool {
	return t.spill != nil && len(t.spill.evictionLogEntries) > 0
}

// NeedsCommit reports whether the runner should stop passing input to the task until a bundle is committed. This is the
// case if the task must release memory, and can do so only after a commit.
func (t *Task) NeedsCommit() bool {
	return t.spill != nil && (t.store.OverBudget() || t.store.NeedsCheckpointToEvict() || t.HasUnloggedEvictions() && t.spill.pool.MustWaitForCommit())
}

// NotifyCommitted notifies the task that the log of the last Finish has been applied to its table.
func (t *Task) NotifyCommitted() error {
	s := t.spill
	if s == nil || !s.awaitsCommit {
		return nil
	}
	s.awaitsCommit, s.finishedBundleLogEntry = false, nil
	s.addUncommittedBytes(-s.uncommittedBytes)
	s.table.DiscardOverlay()
	s.unappliedLogEntries = slices.Clone(s.evictionLogEntries)
	for _, entry := range s.evictionLogEntries { // these evictions happened after the committed bundle, so they are still uncommitted
		s.addUncommittedBytes(len(entry))
	}
	t.store.NotifyCommitted()
	return nil
}

// SpillStats holds the spill counters of a [backend.SpillConfig].
type SpillStats struct{ Compressed, Evicted, Loaded, Resident int64 }

// SpillStats returns the task's spill counters, which are zero if it does not spill.
func (t *Task) SpillStats() SpillStats {
	if t.spill == nil {
		return SpillStats{}
	}
	c := &t.spill.config
	return SpillStats{c.Compressed, c.Evicted, c.Loaded, c.Resident}
}
