package sqlio

import (
	"context"
	"errors"
	"fmt"
	"reflect"
	"slices"

	"github.com/millrace/millrace/io/internal/commitbuffer"
)

// This file finds an order in which the changes of a transaction satisfy the table's constraints. Changes of different keys
// reach the sink in any order, so a row may take a unique value before another row has released it. Such a change is
// postponed, together with the later changes of its key, and tried again after the others.
//
// Invariant: the changes of each key keep their order, and no row is deleted that the result has.

// A postponedChange has conflicted with other rows, or follows such a change.
type postponedChange[T any] struct {
	id      rowID
	element T
	// old and now point to the table rows, or are nil. keys has their valid keys.
	old, now any
	keys     []string
	// conflict is the error of the last attempt. It is nil if the change waits for an earlier one.
	conflict *rowError
}

// A changeQueue holds the postponed changes of a transaction, in order.
type changeQueue[T any] struct {
	changes []*postponedChange[T]
	counts  map[string]int // the number of changes, by key
}

func (q *changeQueue[T]) add(c *postponedChange[T]) {
	if q.counts == nil {
		q.counts = map[string]int{}
	}
	q.changes = append(q.changes, c)
	for _, key := range c.keys {
		q.counts[key]++
	}
}

// blocks reports whether c must wait for a change in the queue.
func (q *changeQueue[T]) blocks(c *postponedChange[T]) bool {
	return slices.ContainsFunc(c.keys, func(key string) bool { return q.counts[key] > 0 })
}

// sharesKey reports whether the queue has c and another change of its key.
func (q *changeQueue[T]) sharesKey(c *postponedChange[T]) bool {
	return slices.ContainsFunc(c.keys, func(key string) bool { return q.counts[key] > 1 })
}

func (w *rowWriter[T]) describeChange(id rowID, element T) (*postponedChange[T], error) {
	c := &postponedChange[T]{id: id, element: element}
	return c, commitbuffer.CallWithRecover("the function that converts rows", func() error {
		if w.netting.rows == nil {
			c.now = w.netting.row(&c.element)
		} else {
			c.old, c.now = w.netting.rows(&c.element)
		}
		for _, row := range []any{c.old, c.now} {
			if key := w.keys.keyOrEmpty(row); key != "" && !slices.Contains(c.keys, key) {
				c.keys = append(c.keys, key)
			}
		}
		return nil
	})
}

// skipBlocked postpones the first rows of the range [from, to) of p that follow a postponed change. It returns the range up to
// the next such row.
func (w *rowWriter[T]) skipBlocked(p batchChunk, from, to int) (start, end int, err error) {
	for i := from; i < to && w.postponed.changes != nil; i++ {
		rows, err := w.decode(p, i, i+1)
		if err != nil {
			return 0, 0, err
		}
		if len(rows) == 0 { // the row is in quarantine
			continue
		}
		c, err := w.describeChange(p.idOf(i), rows[0])
		switch {
		case err != nil:
			return 0, 0, err
		case !w.postponed.blocks(c):
		case i > from:
			return from, i, nil
		default:
			w.postponed.add(c)
			from++
		}
	}
	return from, to, nil
}

// postponeOrReject handles a row that has failed on its own. The rows of a user's own Apply have no known keys, so their
// order cannot change.
func (w *rowWriter[T]) postponeOrReject(ctx context.Context, id rowID, element *T, failure rowError) error {
	if failure.cause != conflictingRow || w.keys == nil {
		return w.reject(ctx, id, element, failure)
	}
	c, err := w.describeChange(id, *element)
	c.conflict = &failure
	w.postponed.add(c)
	return err
}

// writePostponed retries the postponed changes until each is written or rejected.
func (w *rowWriter[T]) writePostponed(ctx context.Context) error {
	for len(w.postponed.changes) > 0 {
		before := len(w.postponed.changes)
		if err := w.retryPostponed(ctx); err != nil {
			return err
		}
		if len(w.postponed.changes) == before {
			w.mergeSuperseded()
		}
		if len(w.postponed.changes) < before {
			continue
		}
		if w.isolation == isolateInvalid {
			w.conflict = *w.postponed.changes[0].conflict
			return nil
		}
		if err := w.rejectPostponed(ctx); err != nil {
			return err
		}
	}
	return nil
}

func (w *rowWriter[T]) retryPostponed(ctx context.Context) error {
	changes := w.postponed.changes
	if !slices.ContainsFunc(changes, w.postponed.sharesKey) {
		changes = releasesFirst(w.keys, changes)
	}
	w.postponed = changeQueue[T]{}
	for _, c := range changes {
		if w.postponed.blocks(c) {
			c.conflict = nil
			w.postponed.add(c)
			continue
		}
		err := w.tryRows(ctx, []T{c.element})
		if failure, isCausedByRow := errors.AsType[rowError](err); isCausedByRow {
			err = w.postponeOrReject(ctx, c.id, &c.element, failure)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// mergeSuperseded merges each conflicting change with the next change of its row. Another row may by now hold a value that
// this row had only for a moment.
func (w *rowWriter[T]) mergeSuperseded() {
	changes := w.postponed.changes
	w.postponed = changeQueue[T]{}
	conflicting := map[string]*postponedChange[T]{}
	for _, c := range changes {
		var first *postponedChange[T]
		for _, key := range c.keys {
			first = conflicting[key]
			delete(conflicting, key)
		}

		// A change of the key must also keep its place among the changes of the other key.
		keepsKey := len(c.keys) == 1
		if keepsKey && first != nil && w.tryMerge(first, c) {
			continue
		}
		if keepsKey && c.conflict != nil {
			conflicting[c.keys[0]] = c
		}
		w.postponed.add(c)
	}
}

// tryMerge adds the effect of next to first, unless they change different rows that share a key.
func (w *rowWriter[T]) tryMerge(first, next *postponedChange[T]) bool {
	switch {
	case w.quarantine.Holds(first.id.String()), w.quarantine.Holds(next.id.String()):
		return false
	case w.netting.rows == nil:
		first.element = next.element
	case reflect.DeepEqual(first.now, next.old):
		first.element = w.netting.merge(&first.element, &next.element)
	default:
		return false
	}
	first.id = next.id
	first.now = next.now
	return true
}

// rejectPostponed rejects changes that fail in every order.
func (w *rowWriter[T]) rejectPostponed(ctx context.Context) error {
	all := w.postponed
	if err := w.checkExchanges(ctx); err != nil {
		return err
	}

	// The final change of a key may only be waiting for a change that is queued behind a conflict.
	keepsFinalChanges := slices.ContainsFunc(all.changes, all.sharesKey)
	w.postponed = changeQueue[T]{}
	for _, c := range all.changes {
		if c.conflict == nil || keepsFinalChanges && !all.sharesKey(c) {
			w.postponed.add(c)
		} else if err := w.reject(ctx, c.id, &c.element, *c.conflict); err != nil {
			return err
		}
	}
	return nil
}

// A cellValue is a value of one column.
type cellValue struct {
	field int
	text  string
}

// movedValues returns the values that a change releases and takes. NULL never conflicts.
func movedValues(b *upsertBatch, old, now any) (released, taken []cellValue) {
	textOf := func(row any, field int) string {
		if row == nil || b.comparableValue(row, field) == nil {
			return ""
		}
		return fmt.Sprintf("%#v", b.comparableValue(row, field))
	}
	for i := range b.fields {
		before := textOf(old, i)
		after := textOf(now, i)
		if before != after && before != "" {
			released = append(released, cellValue{i, before})
		}
		if before != after && after != "" {
			taken = append(taken, cellValue{i, after})
		}
	}
	return released, taken
}

// releasesFirst moves each change behind those that release the values that it takes. Without it, renumbering a list would
// need a pass for each row. The columns of the constraint are unknown, so the order is only a guess.
func releasesFirst[T any](b *upsertBatch, changes []*postponedChange[T]) (ordered []*postponedChange[T]) {
	releasers := map[cellValue][]*postponedChange[T]{}
	unvisited := map[*postponedChange[T]][]cellValue{}
	for _, c := range changes {
		released, taken := movedValues(b, c.old, c.now)
		unvisited[c] = taken
		for _, v := range released {
			releasers[v] = append(releasers[v], c)
		}
	}

	var visit func(list []*postponedChange[T])
	visit = func(list []*postponedChange[T]) {
		for _, c := range list {
			taken, isNew := unvisited[c]
			if !isNew {
				continue
			}
			delete(unvisited, c)
			for _, v := range taken {
				first := releasers[v]
				delete(releasers, v)
				visit(first)
			}
			ordered = append(ordered, c)
		}
	}
	visit(changes)
	return ordered
}
