package checkpointer

import (
	"errors"
	"fmt"
	"iter"
	"sync"
	"sync/atomic"

	"github.com/millrace/millrace/internal/state/backend"
	"github.com/millrace/millrace/internal/state/checkpoint"
)

// A spillStore adapts the checkpoint store to hold the engine's evicted state. Queries also read it, even after the
// attempt has ended.
type spillStore struct {
	store *checkpoint.Store
	dirty atomic.Bool // the store has evicted state that its last checkpoint lacks

	// A query takes the read lock while the store is open, and the write lock after the store is closed.
	queryMu            sync.RWMutex
	closed             bool
	queryingAfterClose bool                             // a query is running after close
	endedCleanly       bool                             // the attempt ended cleanly
	lastCheckpoint     *checkpoint.LastCheckpointReader // open while a query needs it
}

func (b *spillStore) Get(key, dst []byte) ([]byte, bool, error) {
	if !b.queryingAfterClose {
		return b.store.Get(key, dst)
	}
	if err := b.openLatestCheckpoint(); err != nil {
		return dst, false, err
	}
	return b.lastCheckpoint.Get(key, dst)
}

func (b *spillStore) Scan(start, end []byte) (iter.Seq2[[]byte, []byte], func() error) {
	if !b.queryingAfterClose {
		return b.store.Scan(start, end)
	}
	if err := b.openLatestCheckpoint(); err != nil {
		return func(func(_, _ []byte) bool) {}, func() error { return err }
	}
	return b.lastCheckpoint.Scan(start, end)
}

func (b *spillStore) Write(c *backend.Changes) error {
	b.dirty.Store(true)
	return b.store.Write(c)
}

func (b *spillStore) openLatestCheckpoint() (err error) {
	switch {
	case !b.endedCleanly:
		return ErrAttemptEnded
	case b.dirty.Load():
		return errors.New("the job has ended, and had spilled rows to disk that were never checkpointed; restart the job and query again")
	case b.lastCheckpoint == nil:
		b.lastCheckpoint, err = b.store.Last()
	}
	if errors.Is(err, checkpoint.ErrRemoved) {
		return fmt.Errorf("the job has ended, and had spilled rows to disk: %w; query the job that resumed from it", err)
	}
	return err
}

// query implements Query of [Saver]: it calls read while the spilled state is readable.
func (b *spillStore) query(read func() error) (err error) {
	if b.queryMu.RLock(); !b.closed {
		defer b.queryMu.RUnlock()
		return read()
	}
	b.queryMu.RUnlock()
	b.queryMu.Lock()
	defer b.queryMu.Unlock()
	b.queryingAfterClose = true
	defer func() {
		if b.queryingAfterClose = false; b.lastCheckpoint != nil {
			err, b.lastCheckpoint = errors.Join(err, b.lastCheckpoint.Close()), nil
		}
	}()
	return read()
}

// close waits for running queries and closes the store. The tasks must have stopped.
func (b *spillStore) close() error {
	b.queryMu.Lock()
	defer b.queryMu.Unlock()
	b.closed = true
	return b.store.Close()
}
