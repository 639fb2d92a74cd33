package sqlio

import (
	"context"
	"errors"
	"slices"

	"github.com/millrace/millrace/internal/util/lists"
)

// This file finds an order in which the changes of a transaction satisfy the constraints. Changes of different keys reach the
// sink in any order, so a row may take a unique value before another row has released it. Such a change is postponed, and
// tried again after the others.
//
// Invariant: a change is never written after a later change of its key.

// A postponedChange has conflicted with other rows.
type postponedChange struct {
	rowChange
	key      string   // "" if the table has no key
	conflict rowError // of the last attempt
	isDone   bool

	// findBlockers sets the other fields. The stored key is "" for a new row.
	storedKey string
	// blockers has the changes that must precede this one, and isDeferrable describes their constraint.
	blockers     []*postponedChange
	isDeferrable bool
	// isExplained is set if the database has shown a row with one of this row's unique values.
	isExplained bool
}

func changesOf(list []*postponedChange) []rowChange {
	return lists.Map(list, func(c *postponedChange) rowChange { return c.rowChange })
}

// A changeQueue holds the postponed changes of a table.
type changeQueue struct {
	changes []*postponedChange
	byKey   map[string][]*postponedChange // in the order of the changelog
	// isOrdered is set unless changes were added since orderPostponed.
	isOrdered bool
}

func (q *changeQueue) add(c *postponedChange) {
	if q.byKey == nil {
		q.byKey = map[string][]*postponedChange{}
	}
	q.changes = append(q.changes, c)
	q.isOrdered = false
	if c.key != "" {
		q.byKey[c.key] = append(q.byKey[c.key], c)
	}
}

// removeSuperseded removes the changes that have been written, and the earlier ones of their keys.
func (q *changeQueue) removeSuperseded(keys *upsertPlan, written []rowChange) {
	if len(q.byKey) == 0 {
		return
	}
	for _, w := range written {
		key := keys.keyOrEmpty(w.row)
		for len(q.byKey[key]) > 0 && q.byKey[key][0].index <= w.index {
			q.byKey[key][0].isDone = true
			q.byKey[key] = q.byKey[key][1:]
		}
	}
}

// remaining returns the changes with the given roles that are neither written nor rejected.
func (q *changeQueue) remaining(roles role) (list []*postponedChange) {
	for _, c := range q.changes {
		if !c.isDone && c.role&roles != 0 {
			list = append(list, c)
		}
	}
	return list
}

// stuck returns the remaining changes, without the steps.
func (q *changeQueue) stuck() []*postponedChange { return q.remaining(netWrite | deletions) }

func (x *transaction) countPostponed() (n int) {
	for _, w := range x.writers {
		w.postponed.changes = w.postponed.remaining(netWrite | deletions | stepWrite)
		n += len(w.postponed.changes)
	}
	return n
}

// retryPostponed retries the postponed changes of all tables, until none succeeds.
func (x *transaction) retryPostponed(ctx context.Context) error {
	for before := x.countPostponed(); before > 0; {
		if err := runPhases(ctx, x.writers, (*tableWriter).orderPostponed, (*tableWriter).retryOnce); err != nil {
			return err
		}
		after := x.countPostponed()
		if after == before {
			break
		}
		before = after
	}
	return nil
}

func (w *tableWriter) retryOnce(ctx context.Context) error {
	for _, c := range w.postponed.changes {
		if c.isDone {
			continue
		}
		err := w.try(ctx, []rowChange{c.rowChange})
		failure, isCausedByRow := errors.AsType[rowError](err)
		if isCausedByRow && w.mayBeResolved(failure) {
			c.conflict = failure
			continue
		}
		if isCausedByRow {
			err = w.reject(ctx, c.rowChange, failure)
		}
		if err != nil {
			return err
		}
		c.isDone = true
	}
	return nil
}

// orderPostponed moves each change behind its blockers. Without it, renumbering a list would need a pass for each row.
func (w *tableWriter) orderPostponed(ctx context.Context) error {
	q := &w.postponed
	hasSteps := slices.ContainsFunc(q.changes, func(c *postponedChange) bool { return len(q.byKey[c.key]) > 1 })
	if q.isOrdered || len(q.byKey) < 2 || hasSteps {
		return nil
	}
	q.isOrdered = true
	if err := w.findBlockers(ctx, q.changes); err != nil {
		return err
	}
	w.addTreeBlockers(q.changes)
	q.changes = reach(q.changes, blockersOf, map[*postponedChange]bool{})
	return nil
}

// resolveConflicts writes the postponed changes. If it returns nil, those that remain are wrong in every order.
func (x *transaction) resolveConflicts(ctx context.Context) error {
	for {
		if err := x.retryPostponed(ctx); err != nil {
			return err
		}
		before := x.countPostponed()
		if before == 0 {
			return nil
		}

		// A repetition of the commit then need not search for the invalid rows again.
		if err := runPhases(ctx, x.writers, (*tableWriter).quarantineRejected); err != nil {
			return err
		}
		if err := x.resolveCycles(ctx); err != nil {
			return err
		}
		if x.countPostponed() < before {
			continue
		}
		if x.strategy == isolating && x.hasCycleOfTables() && x.requestSteps() {
			return errNeedsSteps
		}
		return nil
	}
}

func (w *tableWriter) rejectPostponed(ctx context.Context) error {
	stuck := w.postponed.stuck()
	slices.SortFunc(stuck, inChangelogOrder)
	for _, c := range stuck {
		if err := w.reject(ctx, c.rowChange, c.conflict); err != nil {
			return err
		}
	}
	return nil
}

func inChangelogOrder(a, b *postponedChange) int { return a.index - b.index }
