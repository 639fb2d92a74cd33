package sqlio

import (
	"context"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strings"

	"github.com/millrace/millrace/internal/util/lists"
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
		changes[i] = lists.Map(list, func(c *postponedChange) rowChange { return c.rowChange })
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
		w.postponed.removeSuperseded(w.keys, changes[i])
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
	if x.writers[0].keys.dialect != postgres {
		return nil
	}
	_, err := x.tx.ExecContext(ctx, "SET CONSTRAINTS ALL "+mode)
	return asRowError(ctx, err)
}

// resolveExchange is resolveCycles for the cycles that involve the unique values of one table.
func (w *tableWriter) resolveExchange(ctx context.Context) error {
	duplicates := slices.DeleteFunc(w.postponed.remaining(netWrite), func(c *postponedChange) bool { return c.conflict.cause != duplicateValue })
	if len(duplicates) == 0 {
		return nil
	}
	slices.SortFunc(duplicates, inChangelogOrder)
	indexes, err := w.readUniqueIndexes(ctx)
	if err != nil {
		return err
	}
	if isChanged, err := w.resolveKeyChanges(ctx, duplicates, indexes); isChanged || err != nil {
		return err
	}

	// A new row releases no value, so it is not part of a cycle.
	updates := slices.DeleteFunc(duplicates, func(c *postponedChange) bool { return c.old == nil })
	cycles, isDecided, err := w.tryExchange(ctx, updates)
	switch {
	case err != nil:
		return err
	case !isDecided:
		return w.guessExchange(ctx, updates, indexes)
	case cycles == nil:
		return nil
	}
	if isWritten, err := w.tryCycles(ctx, cycles); isWritten || err != nil {
		return err
	}
	return w.failExchange(cycles[0])
}

func (w *tableWriter) tryCycles(ctx context.Context, cycles []*postponedChange) (isWritten bool, _ error) {
	return w.x.tryTogether(ctx, func(other *tableWriter) []*postponedChange {
		if other != w {
			return nil
		}
		return cycles
	})
}

// guessExchange compares the values of rows, because the database has not permitted a trial.
func (w *tableWriter) guessExchange(ctx context.Context, updates []*postponedChange, indexes []uniqueIndex) error {
	for _, index := range indexes {
		cycles := w.findCycles(updates, index)
		if isWritten, err := w.tryCycles(ctx, cycles); isWritten || err != nil {
			return err
		}
		if index.isExclusion { // only a trial could show that these rows are wrong
			cycles = slices.DeleteFunc(slices.Clone(updates), func(c *postponedChange) bool { return sqlStateOf(c.conflict) != exclusionViolation })
		}
		if len(cycles) > 1 && !index.isDeferrable {
			return w.failExchange(cycles[0])
		}
	}
	if w.x.requestSteps() {
		return errNeedsSteps
	}
	return nil
}

// failExchange returns the error for a cycle that this attempt cannot write, given one of its changes.
func (w *tableWriter) failExchange(c *postponedChange) error {
	if w.x.requestSteps() {
		return errNeedsSteps
	}
	return fmt.Errorf("%w; one is %s: %v; drop that index or constraint or, in PostgreSQL, replace it with a constraint that is "+
		"DEFERRABLE INITIALLY DEFERRED; the rows are then written",
		errExchange, w.keys.jsonOf(c.row, func(int) bool { return true }), c.conflict)
}

// storedRow returns the table's row with the key of the given one, or nil if it has none or cannot be scanned. The sink detects
// a failed transaction later.
func (b *upsertBatch) storedRow(ctx context.Context, row any) any {
	p := statementArgs{dialect: b.dialect}
	query := "SELECT " + strings.Join(b.quotedFieldColumns, ", ") + b.whereKeyIn(&p, []any{row})
	stored := reflect.New(reflect.TypeOf(row).Elem()).Interface()
	if b.tx.QueryRowContext(ctx, query, p.args...).Scan(b.scanDestinations(stored)...) != nil {
		return nil
	}
	return stored
}
