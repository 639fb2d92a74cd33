package tables

import (
	"reflect"

	"github.com/millrace/millrace/internal/state/backend"
	"github.com/millrace/millrace/internal/util/peek"
	"github.com/millrace/millrace/model"
)

// An Output connects an [Aggregate] to its task.
type Output interface {
	// BeginUpdate and EndUpdate enclose the retractions and results of one change, which consumers apply atomically.
	BeginUpdate(at model.Timestamp)
	EndUpdate()
	// Enter records that user code is about to run for key k, so that a panic can be attributed to it.
	Enter(k backend.Entry, m *model.Meta)
	Failed() bool
	// CountUnmatched records a retraction that equals no stored value.
	CountUnmatched()
}

// An AggregateConfig describes an [Aggregate].
type AggregateConfig struct {
	Output Output
	// Keys numbers the keys. The caller inserts them, and adds their values to Accs, which has the same numbers.
	Keys *backend.Table
	Accs backend.AccumulatorSlab
	// PaneType is the type of the results of one key. BuildPane computes them into *spare, or into new memory if spare is nil.
	PaneType  reflect.Type
	BuildPane func(keys backend.Keys, k backend.Entry, accs backend.AccumulatorSlab, a backend.Entry, spare any) any
	EmitPane  func(m *model.Meta, pane any)
	// EqualPanes is nil if panes cannot be compared.
	EqualPanes func(a, b any) bool
	Timestamps model.TimestampCombiner
	// PaneCount counts the panes that have results.
	PaneCount *int64
	// Indexer is nil if the accumulators subtract values.
	Indexer *Indexer
	// PartSize is about the most results and retractions that one call of Flush emits for a join.
	PartSize int
}

// An Aggregate is a table with an accumulator for each key. After each change, it retracts the result of the key and emits
// the new one, unless both are equal. A key disappears with its last value.
//
// A key is a number, which indexes parallel arrays. A change therefore reads one element of each, and follows no pointer:
//
//	Keys:   "north"                     "south"
//	rows:   {values 2, panes 7, at 10}  {values 1, panes 1, at 4}
//	Accs:   30                          5
//	panes:  ("north", 30)               ("south", 5)
//
// Changes arrive in atomic updates. Suppose that a customer with an order of 20 moves from north to south at the time 12. A
// foreign-key join upstream sends one update for each of the customer's orders. This one retracts ("north", 20) and adds
// ("south", 20). For each of the two, the caller calls Admit and changes the accumulator. Admit lists the key in changed.
//
// Flush then visits that list. For north, it retracts ("north", 30) with the timestamp 10 and the pane index 6, as it was
// emitted, and emits ("north", 10) with the timestamp 12 and the index 7. Then it does the same for south. A key that an
// update changes many times still emits only once. Each key emits an update of its own, and the two keys may belong to
// different tasks, so a consumer can see the order in neither region, or in both.
//
// The emitted result is kept, and not computed again for its retraction, because a combiner need not be deterministic, and
// an upgrade must retract what the old code emitted.
//
// Invariants: once Flush is done, changed is empty. Unless a key has a rareState or the index of a join, it has at most one
// emitted pane, which is its latest.
type Aggregate struct {
	AggregateConfig
	// Watermark is that of the input.
	Watermark model.Timestamp

	rows    []row
	panes   *peek.Array
	indexes []GroupIndex // empty without an Indexer
	rare    map[backend.Entry]*rareState

	changed []change
	flushed int      // the number of changed keys whose results have been emitted
	room    int      // the results that the current call of Flush may still emit
	join    joinPane // of the next changed key

	spare any        // memory for the next pane
	meta  model.Meta // of the output
}

// A row is the state of a key besides its accumulator and its result.
type row struct {
	values int64 // elements minus retractions
	panes  int64 // the number of panes so far
	// at is the timestamp of the emitted pane, if hasPane is set.
	at model.Timestamp
	// change is the position of the key in changed, plus one, or 0.
	change          int32
	hasPane, isRare bool
}

// A rareState has what few keys need.
type rareState struct {
	// emitted replaces the key's element of panes, if it has several, or one that row cannot describe.
	emitted []Pane
	// nonEarlyPanes counts the panes since the watermark has reached the end of the global window.
	nonEarlyPanes int64
	// isClosed is set if the final pane was emitted under another trigger.
	isClosed bool
}

// A change describes the elements that a key has received since its last pane.
type change struct {
	key backend.Entry
	Pending
}

// Pending describes elements whose results have not been emitted.
type Pending struct {
	Count int64
	// At is the timestamp of their pane, or [backend.Never] if all were behind the watermark.
	At model.Timestamp
	// IsOnTime is set if one arrived before the end of the global window.
	IsOnTime bool
}

// NewAggregate returns an empty table.
func NewAggregate(c AggregateConfig) *Aggregate {
	return &Aggregate{AggregateConfig: c, Watermark: model.MinTimestamp, panes: peek.NewArray(c.PaneType), spare: reflect.New(c.PaneType).Interface()}
}

// New implements [backend.Values].
func (t *Aggregate) New(k backend.Entry) {
	t.Accs.New(k)
	if int(k) < len(t.rows) {
		return
	}
	t.rows = append(t.rows, row{})
	t.panes.Grow(int(k))
	if t.Indexer != nil {
		t.indexes = append(t.indexes, nil)
	}
}

// Free implements [backend.Values].
func (t *Aggregate) Free(k backend.Entry) {
	if x := t.IndexOf(k); x != nil {
		x.Discard()
		t.indexes[k] = nil
	}
	t.forgetPanes(k)
	if t.rows[k].isRare {
		delete(t.rare, k)
	}
	t.rows[k] = row{}
	t.Accs.Free(k)
}

// Clear implements [backend.Values].
func (t *Aggregate) Clear(bool) {
	t.rows = nil
	t.indexes = nil
	t.rare = nil
	t.panes.Clear()
	t.Accs.Clear(false)
}

// Prefetch loads keys into the CPU caches. The caller must keep its result.
func (t *Aggregate) Prefetch(keys []backend.Entry) (checksum int) {
	for _, k := range keys {
		if int(k) < len(t.rows) {
			checksum += int(t.rows[k].change)
		}
	}
	return checksum + backend.PrefetchSlab(t.Accs, keys) + peek.PrefetchArray(t.panes, keys)
}

func (t *Aggregate) group(k backend.Entry) Group {
	return Group{Key: t.Keys.Keys.Key(k), Acc: t.Accs.Value(k)}
}

// IndexOf returns the index of a key, or nil.
func (t *Aggregate) IndexOf(k backend.Entry) GroupIndex {
	if t.Indexer == nil {
		return nil
	}
	return t.indexes[k]
}

// Admit records that key k receives an element with the given timestamp, or a retraction if n is -1. The caller then changes
// the accumulator, or calls [Aggregate.RemoveFromIndex]. Admit returns the number of the key's values.
func (t *Aggregate) Admit(k backend.Entry, n int64, at model.Timestamp) (values int64) {
	r := &t.rows[k]
	if r.change == 0 {
		t.beginChange(k, Pending{At: backend.Never})
	}
	c := &t.changed[r.change-1]
	c.Count++
	c.IsOnTime = c.IsOnTime || t.Watermark < model.GlobalWindow.End
	if at >= t.Watermark {
		c.At = CombineTimestamps(t.Timestamps, c.At, at)
	}
	r.values += n
	return r.values
}

// Resume lists a key whose results were still pending under another trigger.
func (t *Aggregate) Resume(k backend.Entry, p Pending) { t.beginChange(k, p) }

func (t *Aggregate) beginChange(k backend.Entry, p Pending) {
	t.changed = append(t.changed, change{key: k, Pending: p})
	t.rows[k].change = int32(len(t.changed))
}

// CombineTimestamps combines the timestamp of a pane, which is [backend.Never] at first, with that of one more element.
func CombineTimestamps(rule model.TimestampCombiner, pane, at model.Timestamp) model.Timestamp {
	switch {
	case pane == backend.Never, rule == model.Earliest && at < pane, rule == model.Latest && at > pane:
		return at
	}
	return pane
}

// PrepareIndex gives key k an index if it needs one, and reports whether it has one. It must be called after Admit, and
// before the accumulator changes, if there is an Indexer.
func (t *Aggregate) PrepareIndex(k backend.Entry, port int, isRetraction bool) bool {
	if t.indexes[k] != nil {
		return true
	}
	r := &t.rows[k]
	g := t.group(k)
	arrival := Arrival{Port: port, IsRetraction: isRetraction, Earlier: t.changed[r.change-1].Count - 1, HasFired: r.panes > 0}
	if !t.Indexer.Wants(g, arrival) {
		return false
	}

	t.enter(k, r.at)
	index, remaining := t.Indexer.New(g, arrival, t.ownPanes(k))
	t.indexes[k] = index
	if remaining == nil {
		t.forgetPanes(k)
	}
	return true
}

// AddToIndex records that a value was appended to the accumulator of a key with an index.
func (t *Aggregate) AddToIndex(k backend.Entry, port int) { t.indexes[k].Add(t.group(k), port) }

// RemoveFromIndex retracts the value *v from a key with an index.
func (t *Aggregate) RemoveFromIndex(k backend.Entry, port int, v any) {
	x := t.indexes[k]
	if !x.Remove(t.group(k), port, v) {
		t.Output.CountUnmatched()
	}
	if !x.IsWorthKeeping() {
		t.dropIndex(k)
	}
}

// Compact must be called before other code than its index reads the accumulator of a key.
func (t *Aggregate) Compact(k backend.Entry) {
	if x := t.IndexOf(k); x != nil {
		x.Compact(t.group(k))
	}
}

func (t *Aggregate) dropIndex(k backend.Entry) {
	x := t.indexes[k]
	x.Compact(t.group(k))
	if _, isJoin := x.(*JoinIndex); isJoin {
		t.ReplacePanes(k, t.Panes(k))
	}
	x.Discard()
	t.indexes[k] = nil
}
