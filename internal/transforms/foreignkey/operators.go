package foreignkey

import (
	"reflect"
	"slices"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/engine/dofn"
	"github.com/millrace/millrace/internal/state/binding"
	"github.com/millrace/millrace/internal/tables"
	"github.com/millrace/millrace/internal/transforms/stateful"
	"github.com/millrace/millrace/internal/transforms/tablerows"
	"github.com/millrace/millrace/internal/util/peek"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/coder"
	"github.com/millrace/millrace/model/state"
)

// A reference is a row of the left table, with its foreign key: the key of the right row that it refers to.
type reference[F comparable, A any] struct {
	To  F
	Row A
}

// A referral is an input element of RightOperator. It is a change to the right table or, if Right.Kind is
// zero, a request from a left key to subscribe to or unsubscribe from a right key.
type referral[K comparable, B any] struct {
	Right tablerows.Change[B]
	From  K
	Refer int // +1 if a row of the left key From subscribes, -1 if it unsubscribes
}

// rightRows holds the current rows of a right-table key. It is sent to each left-table key that subscribes to that key.
// The Refers field is false in the final response, which acknowledges that the left key has unsubscribed.
type rightRows[F comparable, B any] struct {
	Key    F
	Refers bool
	Rows   []B
}

// leftNews is an input element of LeftOperator. It is a change to the left table or, if Left.Kind is zero, a
// response that carries the rows of a referenced right key.
type leftNews[F comparable, A, B any] struct {
	Left  tablerows.Change[reference[F, A]]
	Right rightRows[F, B]
}

// The exported names of stored types.
type (
	Reference[F comparable, A any]      = reference[F, A]
	Referral[K comparable, B any]       = referral[K, B]
	RightRows[F comparable, B any]      = rightRows[F, B]
	LeftNews[F comparable, A, B any]    = leftNews[F, A, B]
	Referrer[F comparable, A, B, R any] = referrer[F, A, B, R]
)

// RightOperator is the foreign-key join's operator that is partitioned by right key. It stores the right rows, and sends
// them to the left keys that subscribe to them. A key gets all current rows when it subscribes and after each change, and
// never a retraction.
type RightOperator[K, F comparable, B any] struct {
	Comparer         *stateful.Comparer
	Rows             state.Value[[]B]
	SubscriberCounts state.Map[K, int]                   // number of referencing rows per left key
	DeletionDelayer  *deletionDelayer[F, referral[K, B]] // nil unless both inputs expire
}

// NewDeletionDelayer returns a delayer for deletions of right rows and for requests to unsubscribe. Subscriptions are
// only counted, so requests to subscribe and unsubscribe need not stay in order.
func (RightOperator[K, F, B]) NewDeletionDelayer() *deletionDelayer[F, referral[K, B]] {
	return &deletionDelayer[F, referral[K, B]]{
		isDeletion: func(_ state.Scope, c *referral[K, B]) bool {
			return c.Right.Kind == tablerows.Delete || c.Right.Kind == 0 && c.Refer < 0
		},
		sameRow:            func(a, b *referral[K, B]) bool { return a.Right.Kind != 0 && b.Right.Kind != 0 },
		isOrderIndependent: func(c *referral[K, B]) bool { return c.Right.Kind == 0 },
	}
}

// Callbacks returns the callbacks of one task.
func (r RightOperator[K, F, B]) Callbacks(op *engine.Op, outs [][]any, s binding.Scope) dofn.KeyedCalls[F, referral[K, B]] {
	next := engine.Tee[model.KV[K, rightRows[F, B]]](outs[0])
	meta := model.Meta{Window: model.GlobalWindow, Pane: model.NoPane}
	var out model.KV[K, rightRows[F, B]]
	subscribers := newFanOut(op, next, &meta, &out)
	return r.DeletionDelayer.Callbacks(s, func(m *model.Meta, e *engine.KeyedElement[F, referral[K, B]]) {
		op.FinishParts()                                            // a timer may release several changes
		if meta.Timestamp = m.Timestamp; r.DeletionDelayer == nil { // a downstream deletionDelayer orders the responses by their original times
			meta.Timestamp = binding.CurrentEventTime(s)
		}
		rows := r.Rows.Get(s)
		if e.Value.Right.Kind != 0 {
			rows = applyChange(op, rows, &e.Value.Right, r.Comparer)
			if len(rows) > 0 {
				r.Rows.Set(s, rows)
			} else {
				r.Rows.Clear(s)
			}
			out.Value = rightRows[F, B]{e.Key, true, rows}
			for from := range r.SubscriberCounts.All(s) {
				out.Key = from
				subscribers.add()
			}
			subscribers.finish()
			return
		}
		out.Key, out.Value = e.Value.From, rightRows[F, B]{Key: e.Key}
		before := r.SubscriberCounts.Get(s, out.Key)
		if n := before + e.Value.Refer; n > 0 {
			r.SubscriberCounts.Put(s, out.Key, n)
			if before > 0 {
				return // already subscribed
			}
			out.Value.Refers, out.Value.Rows = true, rows
		} else {
			r.SubscriberCounts.Remove(s, out.Key)
		}
		next(&meta, &out)
	})
}

// A referrer is the state of one key of a foreign-key join's left table.
type referrer[F comparable, A, B, R any] struct {
	Rows []referringRow[F, A, R]
	// Right caches the right-table rows to which this key subscribes. After the key unsubscribes, the rows stay cached
	// until the right operator acknowledges the request.
	Right []rightRows[F, B]
	Heard model.Timestamp // time of the latest input
	Panes int64           // number of panes emitted
}

// A referringRow is a left-table row with its emitted join results. When a row is replaced, the new row keeps the old
// row's results until the right-table rows that it references arrive.
type referringRow[F comparable, A, R any] struct {
	Now  reference[F, A]
	Said resultPane[R]
}

// LeftOperator is the foreign-key join's operator that is partitioned by left key. It joins the left rows with the
// right rows that it receives. It stores the results of each left row, and replaces them in one atomic update if they change.
//
// When a customer moves to another region, each of the customer's orders receives the new row, and emits an update of its
// own. The retraction has the timestamp of the old result, and the new result has the time of the order's latest input.
type LeftOperator[K, F comparable, A, B, R any] struct {
	RowComparer, ResultComparer *stateful.Comparer
	HashForeignKey              func(*F) uint64
	Join                        func(to []R, k K, a A, bs []B) []R
	Row                         state.Value[referrer[F, A, B, R]]
	DeletionDelayer             *deletionDelayer[K, leftNews[F, A, B]] // nil unless both inputs expire
}

// NewDeletionDelayer returns a delayer for deletions of left rows and for responses that remove right rows. Left rows
// and responses arrive on different inputs, so without the delay a deletion on one input could overtake a matching row
// that is still in transit on the other.
func (r LeftOperator[K, F, A, B, R]) NewDeletionDelayer() *deletionDelayer[K, leftNews[F, A, B]] {
	return &deletionDelayer[K, leftNews[F, A, B]]{
		isDeletion: func(s state.Scope, c *leftNews[F, A, B]) bool {
			if c.Left.Kind != 0 {
				return c.Left.Kind == tablerows.Delete
			}
			for _, known := range r.Row.Get(s).Right {
				if known.Key == c.Right.Key {
					return !c.Right.Refers || len(c.Right.Rows) < len(known.Rows)
				}
			}
			return false
		},
		sameRow: func(a, b *leftNews[F, A, B]) bool {
			if a.Left.Kind != 0 || b.Left.Kind != 0 {
				return a.Left.Kind != 0 && b.Left.Kind != 0
			}
			return a.Right.Key == b.Right.Key
		},
	}
}

// Callbacks returns the operator's callbacks. A change recomputes only the affected rows, because many rows may share a
// key.
func (r LeftOperator[K, F, A, B, R]) Callbacks(op *engine.Op, outs [][]any, s binding.Scope) dofn.KeyedCalls[K, leftNews[F, A, B]] {
	packed := &packedReferrers[F, A, B, R]{keys: peek.NewArray(reflect.TypeFor[packedReferrer[F, A, B, R]]())}
	packed.cell = r.Row
	packed.scope = s
	keyState := &packed.current // state of the current key
	var now resultPane[R]       // the new results of a row; declared here, because it escapes
	emit := newResultEmitter[K, R](outs)
	replace := func(k K, old, now *resultPane[R]) {
		if len(old.Rows)+len(now.Rows) > 0 {
			op.BeginUpdate(now.At)
			emit(k, old, true)
			emit(k, now, false)
			op.EndUpdate()
		}
	}
	var index referrerIndex // of the current key
	prepareIndex := func(stored dofn.CellIndex) (created *referrerIndex) {
		index = referrerIndex{}
		if x, ok := stored.(*referrerIndex); ok && x != nil {
			index = *x
		} else if len(keyState.Rows)+len(keyState.Right) > tables.MaxUnindexedValues {
			index = r.newIndex(keyState)
			return new(index)
		}
		return nil
	}
	loadFromCell := func() (exists bool) {
		*keyState, exists = r.Row.Lookup(s)
		if x := prepareIndex(dofn.CellIndexOf(op)); x != nil {
			dofn.SetCellIndex(op, x)
		}
		return exists
	}
	recompute := r.newRecomputer(op, keyState, &index)
	renew := func(m *model.Meta, k K, row *referringRow[F, A, R]) {
		rows, changed := recompute(m, k, row)
		if !changed {
			return
		}
		now = resultPane[R]{rows, keyState.Heard, keyState.Panes}
		replace(k, &row.Said, &now)
		now.Rows = append(slices.Delete(row.Said.Rows, 0, len(row.Said.Rows)), rows...)
		if row.Said = now; len(now.Rows) > 0 {
			keyState.Panes++
		}
	}
	calls := r.DeletionDelayer.Callbacks(s, func(m *model.Meta, e *engine.KeyedElement[K, leftNews[F, A, B]]) {
		var exists bool
		k, at := dofn.PackedKey(op)
		if r.DeletionDelayer == nil {
			at = max(at, m.Timestamp)
			exists = packed.load(k)
			if x := prepareIndex(packed.index); x != nil {
				packed.index = x
			}
		} else {
			at = binding.CurrentEventTime(s)
			exists = loadFromCell()
		}
		if !exists || at > keyState.Heard {
			keyState.Heard = at
		}

		if c := &e.Value.Left; c.Kind != 0 {
			n := len(keyState.Rows)
			at := n
			if c.Kind != tablerows.Insert {
				for at = index.rows.First(&c.Old); at < n && !r.RowComparer.Equal(&keyState.Rows[at].Now, &c.Old); {
					at = index.rows.Next(at)
				}
				if at >= n {
					op.CountUnmatchedRetraction()
				}
			}
			switch {
			case c.Kind != tablerows.Delete:
				if at >= n {
					at, keyState.Rows = n, append(keyState.Rows, referringRow[F, A, R]{})
				}
				keyState.Rows[at].Now = c.New
				index.rows.Set(at, &c.New)
				index.foreignKeys.Set(at, &c.New.To)
				renew(m, e.Key, &keyState.Rows[at])
			case at < n:
				now = resultPane[R]{At: keyState.Heard}
				replace(e.Key, &keyState.Rows[at].Said, &now)
				keyState.Rows[at], keyState.Rows[n-1] = keyState.Rows[n-1], referringRow[F, A, R]{}
				keyState.Rows = keyState.Rows[:n-1]
				index.rows.Remove(at)
				index.foreignKeys.Remove(at)
			}
		} else {
			response := &e.Value.Right
			keyState.Right = updateCachedRightRows(keyState.Right, index.cached, response)
			for i := index.foreignKeys.First(&response.Key); i < len(keyState.Rows); i = index.foreignKeys.Next(i) {
				if keyState.Rows[i].Now.To == response.Key {
					renew(m, e.Key, &keyState.Rows[i])
				}
			}
		}

		switch {
		case r.DeletionDelayer == nil:
			packed.store(k)
		case len(keyState.Rows)+len(keyState.Right) > 0:
			r.Row.Set(s, *keyState)
		default:
			r.Row.Clear(s)
		}
	})
	if r.DeletionDelayer == nil { // its queue and timer need a window
		calls.Packed = packed
	}
	calls.Replay = func(m *model.Meta, f *dofn.KeyedFiring) (outdated bool) {
		loadFromCell()
		for i := range keyState.Rows {
			k, row := dofn.FiringKey[K](f), keyState.Rows[i]
			emit(k, &keyState.Rows[i].Said, false)
			if results, changed := recompute(m, k, &row); changed && !outdated {
				row.Said.Rows = slices.Clone(results)
				_, varies := recompute(m, k, &row)
				outdated = !varies
				if varies {
					op.NoteVaryingResults()
				}
			}
		}
		return outdated
	}
	return calls
}

// newRecomputer returns a function that computes the results of a left row, and reports whether they differ from the
// emitted ones. The function reports no change until the given key state has cached the right rows that the row
// references. The results are valid until the next call.
func (r LeftOperator[K, F, A, B, R]) newRecomputer(op *engine.Op, keyState *referrer[F, A, B, R], index *referrerIndex) func(m *model.Meta, k K, row *referringRow[F, A, R]) (results []R, changed bool) {
	var user model.KV[K, A] // input of the user function, for error messages
	var results []R
	return func(m *model.Meta, k K, row *referringRow[F, A, R]) ([]R, bool) {
		right := findCachedRightRows(keyState.Right, index.cached, &row.Now.To)
		if right == len(keyState.Right) {
			return nil, false
		}
		user.Key, user.Value = k, row.Now.Row
		op.Enter(m, &user)
		results = r.Join(results[:0], k, user.Value, keyState.Right[right].Rows)
		changed := len(results) != len(row.Said.Rows)
		for i := 0; i < len(results) && !changed; i++ {
			changed = !r.ResultComparer.Equal(&results[i], &row.Said.Rows[i])
		}
		return results, changed
	}
}

// updateCachedRightRows returns the cached right rows, updated with a response.
func updateCachedRightRows[F comparable, B any](known []rightRows[F, B], index *tables.Positions, response *rightRows[F, B]) []rightRows[F, B] {
	switch i, last := findCachedRightRows(known, index, &response.Key), len(known)-1; {
	case i <= last && response.Refers:
		known[i] = *response
	case i <= last:
		known[i], known[last] = known[last], rightRows[F, B]{}
		index.Remove(i)
		return known[:last]
	case response.Refers:
		index.Set(i, &response.Key)
		return append(known, *response)
	}
	return known
}

// findCachedRightRows returns the position of the cached rows of a right key, or len(known).
func findCachedRightRows[F comparable, B any](known []rightRows[F, B], index *tables.Positions, key *F) int {
	for i := index.First(key); i < len(known); i = index.Next(i) {
		if known[i].Key == *key {
			return i
		}
	}
	return len(known)
}

// A referrerIndex is the dofn.CellIndex of a left key that many rows share. The zero value searches linearly.
type referrerIndex struct {
	stateful.ReadOnlyIndex
	rows, foreignKeys *tables.Positions // of referrer.Rows
	cached            *tables.Positions // of referrer.Right
}

func (r LeftOperator[K, F, A, B, R]) newIndex(of *referrer[F, A, B, R]) referrerIndex {
	hash := func(key any) uint64 { return r.HashForeignKey(key.(*F)) }
	rows := &tables.ListType{Coder: (*coder.Untyped)(r.RowComparer), Fail: panicWithError}
	x := referrerIndex{rows: tables.NewPositions(rows.Hash), foreignKeys: tables.NewPositions(hash), cached: tables.NewPositions(hash)}
	for i := range of.Rows {
		x.rows.Set(i, &of.Rows[i].Now)
		x.foreignKeys.Set(i, &of.Rows[i].Now.To)
	}
	for i := range of.Right {
		x.cached.Set(i, &of.Right[i].Key)
	}
	return x
}

func panicWithError(_ any, err error) { panic(err) }

// A resultPane holds the results of a left row, which are emitted together.
type resultPane[R any] struct {
	Rows  []R
	At    model.Timestamp
	Index int64
}

// newResultEmitter returns a function that emits or retracts the results of a left row.
//
//go:noinline
func newResultEmitter[K comparable, R any](outs [][]any) func(k K, p *resultPane[R], retraction bool) {
	next := engine.Tee[model.KV[K, R]](outs[0])
	meta := model.Meta{Window: model.GlobalWindow}
	var out model.KV[K, R]
	return func(k K, p *resultPane[R], retraction bool) {
		meta.Timestamp = p.At
		meta.Pane = model.Pane{Index: p.Index, NonSpeculativeIndex: -1, Timing: model.Early, First: p.Index == 0, Retraction: retraction}
		for i := range p.Rows {
			out.Key, out.Value = k, p.Rows[i]
			next(&meta, &out)
		}
	}
}

// applyChange returns the rows of a key after a change. A key may briefly have several rows, because an insert from
// one task can overtake the delete from another.
func applyChange[T any](op *engine.Op, rows []T, c *tablerows.Change[T], comparer *stateful.Comparer) []T {
	at := -1
	for i := 0; i < len(rows) && at < 0 && c.Kind != tablerows.Insert; i++ {
		if comparer.Equal(&rows[i], &c.Old) {
			at = i
		}
	}
	if at < 0 && c.Kind != tablerows.Insert {
		op.CountUnmatchedRetraction()
	}
	switch {
	case c.Kind != tablerows.Delete:
		return replaceOrAppendRow(rows, at, c.New)
	case at >= 0:
		return slices.Delete(slices.Clone(rows), at, at+1)
	}
	return rows
}

// replaceOrAppendRow returns the rows with the one at the given index replaced by the new row, or with the new row
// appended if the index is -1. It does not modify existing slice elements, because responses share them. Appending
// in place is safe because only a key's latest slice is ever extended.
func replaceOrAppendRow[T any](rows []T, at int, row T) []T {
	if at < 0 {
		return append(rows, row)
	}
	rows = slices.Clone(rows)
	rows[at] = row
	return rows
}
