package sqlio

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/millrace/millrace/internal/util/lists"
	"github.com/millrace/millrace/io/internal/dbcatalog"
	"github.com/millrace/millrace/io/internal/dberror"
)

// This file handles changes that wait for each other, like rows that exchange their unique values. They conflict in every
// order, as duplicates do, but are right.

var (
	// errExchange fails a commit whose rows are all right, so that none is quarantined.
	errExchange = errors.New("rows exchange unique values, which no order of updates permits")
	// errNeedsSteps ends an attempt in favor of the next [strategy].
	errNeedsSteps = errors.New("the rows need their intermediate steps")
)

// resolveCycles writes some changes that wait for each other, or returns an error if it cannot. It does nothing if there are none.
func (x *transaction) resolveCycles(ctx context.Context) error {
	for _, roles := range []role{netWrite | deletions, deletions} {
		isWritten, err := x.tryTogether(ctx, func(w *tableWriter) []*postponedChange { return w.postponed.remaining(roles) })
		if isWritten || err != nil {
			return err
		}
	}
	return runPhases(ctx, x.writers, (*tableWriter).resolveExchange)
}

// tryTogether writes all or none of the selected changes of each table. In PostgreSQL, it checks the deferrable constraints
// only afterwards.
func (x *transaction) tryTogether(ctx context.Context, selected func(*tableWriter) []*postponedChange) (isWritten bool, _ error) {
	changes := make([][]rowChange, len(x.writers))
	var all []*postponedChange
	for i, w := range x.writers {
		list := selected(w)
		slices.SortFunc(list, inChangelogOrder)
		changes[i] = changesOf(list)
		all = append(all, list...)
	}
	if len(all) < 2 {
		return false, nil
	}

	// In a cycle of tables, only one of the foreign keys may be deferrable, so each table gets a turn at being the first.
	x.deletesAtOnce = true
	var err error
	for first := range x.writers {
		err = x.underSavepoint(ctx, func() error { return x.writeDeferred(ctx, rotated(x.writers, first), rotated(changes, first)) })
		if !isRowError(err) || !x.hasCycleOfTables() {
			break
		}
	}
	x.deletesAtOnce = false
	if isRowError(err) {
		return false, nil
	}
	for _, c := range all {
		c.isDone = true
	}
	for i, w := range x.writers {
		w.postponed.removeSuperseded(w.table, changes[i])
	}
	return err == nil, err
}

func rotated[E any](list []E, first int) []E { return slices.Concat(list[first:], list[:first]) }

// writeDeferred takes the changes of each writer.
func (x *transaction) writeDeferred(ctx context.Context, writers []*tableWriter, changes [][]rowChange) error {
	if err := x.setConstraints(ctx, "DEFERRED"); err != nil {
		return err
	}
	deleted := make([][]rowChange, len(changes))
	for i, w := range writers {
		var written []rowChange
		deleted[i], written = lists.Partition(changes[i], func(c rowChange) bool { return c.deletes() })
		if err := w.execute(ctx, written); err != nil {
			return err
		}
	}
	for i, w := range slices.Backward(writers) {
		if err := w.execute(ctx, deleted[i]); err != nil {
			return err
		}
	}
	return x.setConstraints(ctx, "IMMEDIATE")
}

func (x *transaction) setConstraints(ctx context.Context, mode string) error {
	if x.writers[0].table.dialect != dbcatalog.Postgres {
		return nil
	}
	_, err := x.tx.ExecContext(ctx, "SET CONSTRAINTS ALL "+mode)
	return asRowError(ctx, err)
}

// resolveExchange is resolveCycles for the cycles that involve the unique values of one table.
func (w *tableWriter) resolveExchange(ctx context.Context) error {
	stuck := w.postponed.stuck()
	slices.SortFunc(stuck, inChangelogOrder)
	duplicates, _ := lists.Partition(stuck, func(c *postponedChange) bool { return c.conflict.cause == dberror.DuplicateValue && !c.deletes() })
	if len(duplicates) == 0 {
		return nil
	}
	if err := w.findBlockers(ctx, stuck); err != nil {
		return err
	}
	if isChanged, err := w.resolveKeyChanges(ctx, duplicates); isChanged || err != nil {
		return err
	}

	// Updates whose conflicts the catalog does not explain may be one more cycle. A new row releases no value.
	cycles := findCycles(stuck)
	unexplained, _ := lists.Partition(duplicates, func(c *postponedChange) bool { return !c.isExplained && c.storedKey != "" })
	if len(unexplained) > 1 {
		cycles = append(cycles, unexplained)
	}
	r, err := w.newReinserter(ctx)
	if err != nil {
		return err
	}
	for _, cycle := range cycles {
		if err := w.writeCycle(ctx, cycle, r); err != nil {
			return err
		}
	}
	return nil
}

// writeCycle uses the first of these that works: a deferrable constraint, the intermediate rows of the source, and
// reinsertion. It leaves a cycle that has a wrong row.
func (w *tableWriter) writeCycle(ctx context.Context, cycle []*postponedChange, r *reinserter) error {
	isWritten, err := w.x.tryTogether(ctx, func(other *tableWriter) []*postponedChange {
		if other != w {
			return nil
		}
		return slices.Clone(cycle)
	})
	if isWritten || err != nil {
		return err
	}
	if w.x.requestSteps() {
		return errNeedsSteps
	}

	keepsRows, err := r.tryCycle(ctx, cycle)
	switch {
	case isRowError(err) && keepsRows && cycle[0].isExplained && !cycle[0].isDeferrable:
		return w.failExchange(cycle[0])
	case isRowError(err):
		return nil
	}
	w.postponed.removeSuperseded(w.table, changesOf(cycle))
	return err
}

// failExchange returns the error for a cycle that this attempt cannot write, given one of its changes.
func (w *tableWriter) failExchange(c *postponedChange) error {
	if w.x.requestSteps() {
		return errNeedsSteps
	}
	return fmt.Errorf("%w, and deleting one of them could lose a row that refers to it; one is %s: %v; drop that index or constraint or, in PostgreSQL, "+
		"replace it with a constraint that is DEFERRABLE INITIALLY DEFERRED; the rows are then written", errExchange, w.table.jsonOf(c.row, everyField), c.conflict)
}
