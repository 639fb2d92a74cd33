package pagedjoin

import (
	"fmt"
	"reflect"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/internal/sql/value"
	"github.com/millrace/millrace/internal/state/backend"
	"github.com/millrace/millrace/internal/state/joinpage"
	"github.com/millrace/millrace/internal/util/splitmix"
)

// A store holds the heads and pages of a task.
type store struct {
	op     *engine.Op
	table  *backend.Table
	keys   backend.Index[joinpage.Key]
	values *backend.Slab[string]
	// hashJoinKey is the hash by which the records are shuffled.
	hashJoinKey func(*value.Row) uint64
	// isAppendOnly is set for a side whose input has no retractions.
	isAppendOnly [2]bool
	// replayed is set during a replay, which reads entries into it, and not into the table.
	replayed *backend.Slab[string]
}

func openStore(op *engine.Op) *store {
	s := &store{op: op, values: backend.NewSlab[string](nil)}
	s.hashJoinKey = engine.ExchangeOf(op.Node).Hash.(func(*value.Row) uint64)
	for side, in := range op.Node.Inputs {
		s.isAppendOnly[side] = plan.OnlyInserts(in)
	}
	declaration := op.DeclareState(joinpage.State, backend.PlainCodec(reflect.TypeFor[string]()))
	declaration.Hash = func(key any) uint64 {
		k := key.(*joinpage.Key)
		return s.hashOf(s.hashJoinKey((*value.Row)(&k.JoinKey)), k.Entry)
	}
	s.table = backend.OpenSpillable(op.Store(), declaration, &s.keys, s.values, untimed{}, backend.SizeOfPackedRow(reflect.TypeFor[string]()))
	s.table.CompressEarly()
	return s
}

// hashOf returns the hash of an entry, given that of its join key.
func (s *store) hashOf(joinKeyHash uint64, entry uint32) uint64 {
	if entry == 0 {
		return joinKeyHash
	}
	return s.op.Store().HashWithinGroup(joinKeyHash, splitmix.Hash(joinKeyHash+uint64(entry)))
}

// read returns the value of an entry that must exist.
func (s *store) read(joinKeyHash uint64, key joinpage.Key) string {
	if s.replayed != nil {
		return s.readReplayed(key)
	}
	i, isNew := s.keys.FindOrInsert(s.hashOf(joinKeyHash, key.Entry), &key)
	if !s.table.PrepareForRead(i, isNew) {
		s.fail(key, joinpage.ErrCorrupt)
		return ""
	}
	return *s.values.At(i)
}

func (s *store) readReplayed(key joinpage.Key) string {
	found, err := s.table.ReadStored(&key, s.replayed)
	if err == nil && !found {
		err = joinpage.ErrCorrupt
	}
	if err != nil {
		s.fail(key, err)
		return ""
	}
	return *s.replayed.At(0)
}

// readForUpdate returns the value of an entry that is about to be written or removed. It creates a missing one, so that the
// later call need not search the spill store again.
func (s *store) readForUpdate(joinKeyHash uint64, key joinpage.Key) string {
	return *s.values.At(s.prepareForUpdate(joinKeyHash, key))
}

func (s *store) write(joinKeyHash uint64, key joinpage.Key, value []byte) {
	i := s.prepareForUpdate(joinKeyHash, key)
	*s.values.At(i) = string(value)
	s.table.SetEncodedSize(i, len(value))
}

func (s *store) remove(joinKeyHash uint64, key joinpage.Key) {
	s.table.Remove(s.prepareForUpdate(joinKeyHash, key))
}

func (s *store) prepareForUpdate(joinKeyHash uint64, key joinpage.Key) backend.Entry {
	i, isNew := s.keys.FindOrInsert(s.hashOf(joinKeyHash, key.Entry), &key)
	s.table.PrepareForUpdate(i, isNew)
	return i
}

func (s *store) evictExcess() {
	if s.replayed == nil && s.table.IsSpillable() {
		s.op.EvictExcess(s.table)
	}
}

// hasFailed reports whether the task has failed. A failed read looks like a missing row, so no result may follow it.
func (s *store) hasFailed() bool { return s.op.CheckStoreFailure() || s.op.Failed() }

func (s *store) fail(key joinpage.Key, err error) {
	if !s.hasFailed() {
		s.op.Fail(s.op.RecordMeta(), joinKey(key.JoinKey), fmt.Errorf("reading entry %d: %w", key.Entry, err))
	}
}

// A joinKey attributes an error to a key.
type joinKey value.Row

// AnyKey returns the key.
func (k joinKey) AnyKey() any { return value.Row(k) }

// String returns "", because the error belongs to no single element.
func (joinKey) String() string { return "" }

// untimed is the [backend.SpillListener] of a table without timers.
type untimed struct{}

func (untimed) DueAt(backend.Entry) backend.DueTimes { return backend.NotDue }
func (untimed) PageIn(backend.Entry)                 {}
func (untimed) PageOut(backend.Entry)                {}
func (untimed) PagedOut()                            {}
