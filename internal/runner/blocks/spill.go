package blocks

import (
	"context"
	"iter"
	"sync/atomic"

	"github.com/millrace/millrace/internal/state/backend"
)

// This file lets a task spill state to its table. An eviction is a log entry like any other, so the log stays complete,
// and the table is still only a cache. The runner applies entries to the table once they are durable. Until then, the
// task reads its evictions from an overlay.

// A SpillTable is a table with an overlay. Writes go to the overlay, and reads see both.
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

	tasks, resident atomic.Int64
	uncommitted     atomic.Int64 // the size of the tasks' evicted and finished logs
}

// MustWaitForCommit reports whether the tasks should wait until their logs are committed. A log is copied several times on
// its way to durable storage, so it may take only a small part of the budget.
func (p *MemoryPool) MustWaitForCommit() bool { return p.uncommitted.Load() > max(p.Bytes/8, 1<<20) }

// A spiller is the spill store of a task.
type spiller struct {
	task   *Task
	table  SpillTable
	pool   *MemoryPool
	config backend.SpillConfig
	joined bool  // the task is counted as a member of the pool
	share  int64 // the task's share of the pool's resident bytes
	// evicted is the log of the evictions since the last Finish. finished is the log that Finish returned, until it is
	// committed.
	evicted, finished []byte
	awaitsCommit      bool
	uncommitted       int64 // the task's share of the pool's uncommitted bytes
}

// OpenSpilling is [Job.OpenTable] for a task that keeps only part of its state in memory. After each Finish, the caller
// must apply the result's log to the table, and call [Task.NotifyCommitted] before the next Finish.
func (j *Job) OpenSpilling(ctx context.Context, stage, group int, table SpillTable, pool *MemoryPool) (*Task, error) {
	saved, err := readTableHeader(table)
	if err != nil {
		return nil, stateReadError(j.Plan.Stages[stage], err)
	}
	s := &spiller{table: table, pool: pool}
	s.config = backend.SpillConfig{Store: s, Bytes: pool.Bytes, MaxRewriteBytes: 2 << 10, Allocate: pool.Allocate}
	return j.open(ctx, stage, group, saved, s)
}

func (s *spiller) Get(key, dst []byte) ([]byte, bool, error) { return s.table.Get(key, dst) }

func (s *spiller) Scan(start, end []byte) (iter.Seq2[[]byte, []byte], func() error) {
	var err error
	return func(yield func(key, value []byte) bool) {
		entries := s.table.Iterate(start, end)
		defer func() { err = entries.Close() }()
		for entries.Next() && yield(entries.Key(), entries.Value()) {
		}
	}, func() error { return err }
}

func (s *spiller) Write(c *backend.Changes) error {
	before := len(s.evicted)
	s.evicted = appendLogEntry(s.evicted, s.task.loggedTimes, nil, c)
	s.accountUncommittedBytes()
	return ApplyLog(s.evicted[before:], s.table)
}

func (s *spiller) accountUncommittedBytes() {
	n := int64(len(s.evicted) + len(s.finished))
	s.pool.uncommitted.Add(n - s.uncommitted)
	s.uncommitted = n
}

// updateMemoryBudget updates the task's budget. In this and the following methods, s may be nil.
func (s *spiller) updateMemoryBudget() {
	if s == nil || !s.task.store.IsSpillable() {
		return
	}
	if !s.joined {
		s.joined = true
		s.pool.tasks.Add(1)
	}
	others := s.pool.resident.Add(s.config.Resident-s.share) - s.config.Resident
	s.share, s.config.Bytes = s.config.Resident, max(1, s.pool.Bytes/s.pool.tasks.Load(), s.pool.Bytes-others)
}

func (s *spiller) leavePool() {
	if s != nil && s.joined {
		s.joined = false
		s.pool.tasks.Add(-1)
		s.pool.resident.Add(-s.share)
	}
	if s != nil {
		s.evicted, s.finished = nil, nil
		s.accountUncommittedBytes()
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
func (t *Task) HasUnloggedEvictions() bool { return t.spill != nil && len(t.spill.evicted) > 0 }

// NeedsCommit reports whether the task should receive no more input until a bundle is committed, because it cannot release
// memory before that.
func (t *Task) NeedsCommit() bool {
	return t.spill != nil && (t.store.OverBudget() || t.store.NeedsCheckpointToEvict() || t.HasUnloggedEvictions() && t.spill.pool.MustWaitForCommit())
}

// NotifyCommitted notifies the task that the log of the last Finish has been applied to its table.
func (t *Task) NotifyCommitted() error {
	s := t.spill
	if s == nil || !s.awaitsCommit {
		return nil
	}
	s.awaitsCommit, s.finished = false, nil
	s.accountUncommittedBytes()
	s.table.DiscardOverlay()
	if err := ApplyLog(s.evicted, s.table); err != nil {
		return err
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
