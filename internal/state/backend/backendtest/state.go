// Package backendtest provides an in-memory spill store for tests of package backend and the engine. It fails on
// writes that violate the checkpoint protocol.
package backendtest

import (
	"cmp"
	"errors"
	"fmt"
	"iter"
	"maps"
	"slices"

	"github.com/millrace/millrace/internal/state/backend"
)

type fatalReporter interface{ Fatal(args ...any) }

// A State is an in-memory [backend.SpillStore] that also keeps the last committed checkpoint.
type State struct {
	store                     *backend.Store
	Now                       map[string][]byte // the readable contents: the last committed checkpoint (Durable) plus later evictions
	Durable                   map[string][]byte
	Frozen                    bool
	failedCheckpointChanges   []backend.Changes    // changes of failed checkpoints, not yet readable
	lastCheckpointUncommitted bool                 // the last checkpoint was not committed
	saveInProgress            bool                 // a call of Save is in progress
	Full                      bool                 // makes Write fail
	Fails                     error                // error returned by all calls
	Reads                     int                  // number of point reads
	Scans                     int                  // number of calls of Scan
	Paging                    *backend.SpillConfig // configuration of the most recently opened store
}

// New makes an empty State.
func New() *State { return &State{Now: map[string][]byte{}} }

// Open returns a store restored from the last checkpoint, with a memory budget of about n bytes.
func (s *State) Open(n int64) *backend.Store {
	s.Now, s.Frozen, s.failedCheckpointChanges, s.lastCheckpointUncommitted = maps.Clone(s.Durable), false, nil, false
	if s.Now == nil {
		s.Now = map[string][]byte{}
	}
	ids := map[string]uint32{}
	s.store = backend.NewStore(func(cell string) uint32 {
		if _, ok := ids[cell]; !ok {
			ids[cell] = uint32(len(ids) + 1)
		}
		return ids[cell]
	}, 4, 0, 1)
	s.Paging = &backend.SpillConfig{Store: s, Bytes: n, Allocate: allocatePoisoning}
	s.store.EnableSpilling(s.Paging)
	return s.store
}

// allocatePoisoning overwrites freed memory, so that a test notices any remaining reference to it.
func allocatePoisoning(n int) ([]byte, func()) {
	b := make([]byte, n)
	return b, func() {
		for i := range b {
			b[i] = 0x55
		}
	}
}

// Get implements [backend.SpillStore].
func (s *State) Get(key, dst []byte) ([]byte, bool, error) {
	s.Reads++
	v, ok := s.Now[string(key)]
	return append(dst, v...), ok, s.Fails
}

// Scan implements [backend.SpillStore].
func (s *State) Scan(start, end []byte) (iter.Seq2[[]byte, []byte], func() error) {
	s.Scans++
	return func(yield func(k, v []byte) bool) {
		for _, k := range slices.Sorted(maps.Keys(s.Now)) {
			if k >= string(start) && k < string(end) && s.Fails == nil && !yield([]byte(k), s.Now[k]) {
				return
			}
		}
	}, func() error { return s.Fails }
}

// Write implements [backend.SpillStore].
func (s *State) Write(c *backend.Changes) error {
	switch {
	case s.lastCheckpointUncommitted && !s.saveInProgress:
		return errors.New("write before the last checkpoint was committed")
	case s.Fails != nil || s.Full:
		return cmp.Or(s.Fails, errors.New("the disk is full"))
	}
	s.applyFailedCheckpoints()
	s.apply(c)
	return nil
}

func (s *State) applyFailedCheckpoints() {
	for i := range s.failedCheckpointChanges {
		s.apply(&s.failedCheckpointChanges[i])
	}
	s.failedCheckpointChanges = nil
}

func (s *State) apply(c *backend.Changes) {
	for k := range c.DeletedKeys() {
		if _, ok := s.Now[string(k)]; !ok {
			panic(fmt.Sprintf("deletion of nonexistent key %x", k))
		}
		delete(s.Now, string(k))
	}
	for start, end := range c.Drops() {
		maps.DeleteFunc(s.Now, func(k string, _ []byte) bool { return k >= string(start) && k < string(end) })
	}
	for k, v := range c.Puts() {
		s.Now[string(k)] = slices.Clone(v)
	}
}

// Freeze begins a checkpoint.
func (s *State) Freeze() {
	s.store.Freeze()
	s.Frozen, s.lastCheckpointUncommitted = true, true
}

// Save saves some of the entries of the checkpoint that Freeze began, and commits the checkpoint once all are saved. If
// simulateFailure is true, Save simulates a failed checkpoint: it skips the commit, and the next checkpoint includes
// the changes.
func (s *State) Save(t fatalReporter, budget int, simulateFailure bool) (committed bool) {
	s.saveInProgress = true
	done, err := s.store.Save(budget)
	s.saveInProgress = false
	if err != nil {
		t.Fatal(err)
	}
	if !done {
		return false
	}
	s.Frozen = false
	s.failedCheckpointChanges = append(s.failedCheckpointChanges, s.store.Changes())
	if simulateFailure {
		return false
	}
	s.applyFailedCheckpoints()
	s.Durable, s.lastCheckpointUncommitted = maps.Clone(s.Now), false
	s.store.NotifyCommitted()
	return true
}
