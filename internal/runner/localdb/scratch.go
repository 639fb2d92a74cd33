package localdb

import (
	"encoding/binary"
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"sync/atomic"

	"github.com/millrace/millrace/internal/runner/blocks"
)

// A Scratch is a database whose tables last only as long as their tasks. It is for a runner that cannot tell whether a
// table of an earlier task is still current. It is safe for concurrent use.
type Scratch struct {
	// Pool is the memory of the tasks that spill to the tables.
	Pool *blocks.MemoryPool

	dir         *Directory
	db          *Database
	lastTableID atomic.Uint64
	failure     atomic.Pointer[error]
}

// OpenScratch creates an empty database below parent. It replaces the one that a killed worker has left.
func OpenScratch(parent string, budget Budget, logger *slog.Logger) (*Scratch, error) {
	dir, err := LockDirectory(parent)
	if err != nil {
		return nil, err
	}
	path := filepath.Join(dir.Path, "scratch")
	if err := os.RemoveAll(path); err != nil {
		return nil, errors.Join(err, dir.Unlock())
	}

	s := &Scratch{Pool: budget.NewPool(logger), dir: dir}
	s.db, err = Open(path, Options{MemoryBytes: budget.DatabaseBytes(), OnFailure: func(err error) { s.failure.Store(&err) }})
	if err != nil {
		return nil, errors.Join(err, dir.Unlock())
	}
	return s, nil
}

// Err returns the error after which the database was discarded, or nil.
func (s *Scratch) Err() error {
	if err := s.failure.Load(); err != nil {
		return *err
	}
	return nil
}

// Close removes the database as soon as no read or write is using it.
func (s *Scratch) Close() {
	s.db.Shutdown(func() {
		_ = os.RemoveAll(s.db.path) // the next worker tries again
		_ = s.dir.Unlock()
	})
}

// A ScratchTable is the table of one task. One goroutine at a time may use it.
type ScratchTable struct {
	blocks.SpillTable
	db        *Database
	id        uint64
	isDropped atomic.Bool
}

func scratchPrefix(id uint64) []byte { return binary.BigEndian.AppendUint64(nil, id) }

// NewTable returns an empty table.
func (s *Scratch) NewTable() *ScratchTable {
	t := &ScratchTable{db: s.db, id: s.lastTableID.Add(1)}
	t.SpillTable = s.db.Table(s.db.DB, scratchPrefix(t.id), &t.isDropped)
	return t
}

// Apply writes whole entries of a state log to the database.
func (t *ScratchTable) Apply(log []byte) error {
	if !t.db.Acquire() {
		return ErrUnavailable
	}
	defer t.db.Release()
	batch := t.db.NewBatchWithSize(len(log))
	if err := blocks.ApplyLog(log, NewTableWriter(batch, scratchPrefix(t.id))); err != nil {
		return errors.Join(err, batch.Close())
	}
	return t.db.Commit(batch)
}

// Drop deletes the table.
func (t *ScratchTable) Drop() {
	if t.isDropped.Swap(true) || !t.db.Acquire() {
		return
	}
	defer t.db.Release()
	batch := t.db.NewBatch()
	_ = batch.DeleteRange(scratchPrefix(t.id), scratchPrefix(t.id+1), nil) // only an indexed batch can fail
	_ = t.db.Commit(batch)                                                 // a failure deletes all tables
}
