package keygroup

import (
	"slices"

	"github.com/millrace/millrace/internal/runner/blocks"
)

// This file opens tasks from the tables of a local store, and coordinates the tasks that spill to them.

// openTask opens the task of an exchange.
func (g *Group) openTask(job *blocks.Job, s *stage) (*blocks.Task, error) {
	ctx, name := g.stageContext(s), s.valueName("state")
	log, saved := g.changelog.restoredValues[name]
	delete(g.changelog.restoredValues, name)
	inTable := saved && log == nil // the state is in the local store's table, unless the stage is new or was just renamed
	switch {
	case g.host.Memory != nil:
		table := g.host.Table(name)
		if !inTable {
			if err := blocks.ReplaceTable(table, log); err != nil {
				return nil, err
			}
		}
		return job.OpenSpilling(ctx, s.ID, g.index, table, g.host.Memory)
	case inTable:
		return job.OpenTable(ctx, s.ID, g.index, g.host.Table(name))
	}
	return job.Open(ctx, s.ID, g.index, log...)
}

// takeStateLog removes a task's state log from the restored values and returns it. If the state is in the local store
// instead, it is read into memory.
func (g *Group) takeStateLog(name string) (log [][]byte, err error) {
	if log = g.changelog.takeRestoredChunks(name); log == nil {
		err = blocks.SnapshotTable(g.host.Table(name), func(entry []byte) error {
			log = append(log, slices.Clone(entry))
			return nil
		})
	}
	return log, err
}

// NeedsCommit reports whether the key group should do no more work until its next commit batch is committed. This is
// the case if a task is over its memory budget and can release memory only after a commit.
func (g *Group) NeedsCommit() bool {
	return g.host.Memory != nil && slices.ContainsFunc(g.stages, func(s *stage) bool { return s.task != nil && s.task.NeedsCommit() })
}

// evictOverBudgetState makes each task evict the state that exceeds its current share of the memory budget, so that
// idle tasks also release memory.
func (g *Group) evictOverBudgetState() error {
	for _, s := range g.stages {
		if s.task == nil {
			continue
		}
		g.host.Enter(s.ID)
		if err := s.task.EvictExcess(); err != nil {
			return err
		}
		s.ranSinceCommitBatch = s.ranSinceCommitBatch || s.task.HasUnloggedEvictions() || s.task.NeedsCommit()
	}
	return nil
}

func (g *Group) notifyTasksCommitted() error {
	for _, s := range g.stages {
		if s.task != nil {
			if err := s.task.NotifyCommitted(); err != nil {
				return err
			}
		}
	}
	return nil
}

// SetChangelogSize sets the size of the last snapshot and of the entries after it. A key group that spills does not know the
// size of its snapshots.
func (g *Group) SetChangelogSize(snapshot, sinceSnapshot int) {
	g.changelog.snapshotBytes, g.changelog.bytesSinceSnapshot = snapshot, sinceSnapshot
}
