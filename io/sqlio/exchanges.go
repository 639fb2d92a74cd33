package sqlio

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"reflect"
	"regexp"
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

	x.deletesAtOnce = true
	err := x.underSavepoint(ctx, func() error { return x.writeDeferred(ctx, changes) })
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

// writeDeferred takes the changes of each writer.
func (x *transaction) writeDeferred(ctx context.Context, changes [][]rowChange) error {
	if err := x.setConstraints(ctx, "DEFERRED"); err != nil {
		return err
	}
	deleted := make([][]rowChange, len(changes))
	for i, w := range x.writers {
		var written []rowChange
		deleted[i], written = lists.Partition(changes[i], func(c rowChange) bool { return c.deletes() })
		if err := w.execute(ctx, written); err != nil {
			return err
		}
	}
	for i, w := range slices.Backward(x.writers) {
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
	if w.deletionsAwaitChildren() {
		return w.failExchange(duplicates[0])
	}

	// A new row releases no value, so it is not part of a cycle.
	updates := slices.DeleteFunc(duplicates, func(c *postponedChange) bool { return c.old == nil })
	cycles, isDecided, err := w.tryExchange(ctx, updates)
	switch {
	case err != nil:
		return err
	case !isDecided:
		return w.guessExchange(ctx, updates)
	case cycles == nil:
		return nil
	}

	isWritten, err := w.x.tryTogether(ctx, func(other *tableWriter) []*postponedChange {
		if other != w {
			return nil
		}
		return cycles
	})
	if isWritten || err != nil {
		return err
	}
	return w.failExchange(cycles[0])
}

// deletionsAwaitChildren reports whether a cycle may span tables: a new parent takes the unique value of a deleted one,
// whose children must first move to the new parent.
func (w *tableWriter) deletionsAwaitChildren() bool {
	lacksParent := func(c *postponedChange) bool { return c.conflict.cause == brokenReference }
	return w.postponed.remaining(deletions) != nil && slices.ContainsFunc(w.referrers, func(r referrer) bool {
		return slices.ContainsFunc(w.x.writerOf(r.child).postponed.remaining(netWrite), lacksParent)
	})
}

// guessExchange compares the values of rows, because the database has not permitted a trial.
func (w *tableWriter) guessExchange(ctx context.Context, updates []*postponedChange) error {
	if w.x.requestSteps() {
		return errNeedsSteps
	}

	// Values that exclude each other need not be equal, so only a trial could show that such rows are wrong.
	excluded := slices.DeleteFunc(slices.Clone(updates), func(c *postponedChange) bool { return sqlStateOf(c.conflict) != exclusionViolation })
	if len(excluded) > 1 {
		return w.failExchange(excluded[0])
	}
	indexes, err := w.keys.describeUniqueIndexes(ctx, w.x.tx, w.upserter.table)
	if err != nil {
		return fmt.Errorf("listing the unique indexes of %s: %w", w.upserter.table, err)
	}
	if c := findExchange(w.keys, updates, indexes); c != nil {
		return w.failExchange(c)
	}
	return nil
}

// failExchange returns the error for a cycle that this attempt cannot write, given one of its changes.
func (w *tableWriter) failExchange(c *postponedChange) error {
	if w.x.requestSteps() {
		return errNeedsSteps
	}
	return fmt.Errorf("%w; one is %s: %v; drop that index or constraint or, in PostgreSQL, replace it with a constraint that is "+
		"DEFERRABLE, or DEFERRABLE INITIALLY DEFERRED if no duplicate needs to be quarantined; the rows are then written",
		errExchange, w.keys.jsonOf(c.row, func(int) bool { return true }), c.conflict)
}

// describeUniqueIndexes returns a text with the columns and expressions of the table's unique indexes.
func (r *relation) describeUniqueIndexes(ctx context.Context, tx *sql.Tx, qualified string) (string, error) {
	schema, table := splitTableName(qualified)
	var row *sql.Row
	switch r.dialect {
	case postgres:
		row = tx.QueryRowContext(ctx, `SELECT string_agg(pg_get_indexdef(indexrelid, n, true), ' ') FROM pg_index, generate_series(1, indnkeyatts) n
			WHERE indrelid = $1::text::regclass AND indisunique`, r.fromClause)
	case mysql:
		row = tx.QueryRowContext(ctx, `SELECT GROUP_CONCAT(column_name) FROM information_schema.statistics
			WHERE table_schema = COALESCE(?, DATABASE()) AND table_name = ? AND non_unique = 0`, schema, table)
	default:
		row = tx.QueryRowContext(ctx, `SELECT group_concat(coalesce(c.name, (SELECT sql FROM sqlite_master WHERE name = i.name)))
			FROM pragma_index_list(?) i, pragma_index_info(i.name) c WHERE i."unique"`, table)
	}
	var text sql.NullString
	err := row.Scan(&text)
	return text.String, err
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

// findExchange returns a change that is part of a cycle, or leads to one, in which each row takes a value of the next. It returns
// nil if there is none. Only the columns that the text of the unique indexes names count.
func findExchange(b *upsertBatch, changes []*postponedChange, indexes string) *postponedChange {
	isUnique := make([]bool, len(b.fields))
	for i, quoted := range b.quotedFieldColumns {
		isUnique[i] = regexp.MustCompile(`(?i)(^|\W)` + regexp.QuoteMeta(quoted[1:len(quoted)-1]) + `($|\W)`).MatchString(indexes)
	}

	successors := map[cellValue][]cellValue{}
	for _, c := range changes {
		released, taken := movedValues(b, c.old, c.row)
		for _, v := range released {
			if i := slices.IndexFunc(taken, func(t cellValue) bool { return t.field == v.field }); i >= 0 && isUnique[v.field] {
				successors[v] = append(successors[v], taken[i])
			}
		}
	}

	isOnPath := map[cellValue]bool{}
	var reachesCycle func(v cellValue) bool
	reachesCycle = func(v cellValue) bool {
		if onPath, visited := isOnPath[v]; visited {
			return onPath
		}
		isOnPath[v] = true
		isOnPath[v] = slices.ContainsFunc(successors[v], reachesCycle)
		return isOnPath[v]
	}
	for _, c := range changes {
		if _, taken := movedValues(b, c.old, c.row); slices.ContainsFunc(taken, reachesCycle) {
			return c
		}
	}
	return nil
}
