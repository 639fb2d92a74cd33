package sqlio

import (
	"context"
	"slices"
	"strings"

	"github.com/millrace/millrace/internal/util/lists"
	"github.com/millrace/millrace/io/internal/dbcatalog"
)

// This file writes a cycle of updates that no order permits. It deletes some of the rows, which releases their unique
// values, and inserts them again.
//
// Invariant: such a row keeps the columns that the sink does not write, and no other row refers to it.

// A reinserter writes the cycles of one table.
type reinserter struct {
	*tableWriter
	isView    bool // a view may hide columns
	referrers []dbcatalog.ForeignKey
}

func (w *tableWriter) newReinserter(ctx context.Context) (*reinserter, error) {
	at, err := w.locateTable(ctx, w.x.tx)
	if err != nil {
		return nil, err
	}
	referrers, err := at.Dialect.ForeignKeysTo(ctx, w.x.tx, at.Name)
	return &reinserter{w, at.IsView, referrers}, err
}

// tryCycle moves as few rows as it can. It reports whether any had to stay in the table. If it returns a [rowError], it has
// had no effect.
func (r *reinserter) tryCycle(ctx context.Context, cycle []*postponedChange) (keepsRows bool, err error) {
	err = errUndo
	var moved []*postponedChange
	for _, c := range cycle {
		isReferred, failure := r.isReferredTo(ctx, c.row)
		if failure != nil {
			return false, failure
		}
		if isReferred {
			continue
		}

		// One row breaks a cycle, unless several unique indexes are involved.
		moved = append(moved, c)
		if len(moved) == 1 {
			err = r.tryMoving(ctx, cycle, moved)
		}
		if !isRowError(err) {
			return true, err
		}
	}
	if len(moved) > 1 {
		err = r.tryMoving(ctx, cycle, moved)
	}
	return len(moved) < len(cycle), err
}

func (r *reinserter) tryMoving(ctx context.Context, cycle, moved []*postponedChange) error {
	isStaying := map[*postponedChange]bool{}
	for _, c := range cycle {
		isStaying[c] = true
	}
	for _, c := range moved {
		delete(isStaying, c)
	}
	stayingOf := func(list []*postponedChange) []*postponedChange {
		staying, _ := lists.Partition(list, func(c *postponedChange) bool { return isStaying[c] })
		return staying
	}
	staying := reach(stayingOf(cycle), func(c *postponedChange) []*postponedChange { return stayingOf(c.blockers) }, map[*postponedChange]bool{})
	return r.x.underSavepoint(ctx, func() error { return asRowError(ctx, r.reinsert(ctx, changesOf(moved), changesOf(staying))) })
}

// isReferredTo reports whether a foreign key may refer to the stored row with the key of row, or a view hides it.
func (r *reinserter) isReferredTo(ctx context.Context, row any) (isReferred bool, _ error) {
	d := r.table.dialect
	where, args := r.table.whereKeyIn([]any{row})
	for _, k := range r.referrers {
		query := "SELECT 1" + sinkReference{path: []dbcatalog.ForeignKey{k}}.childrenOf(d, where)
		queryArgs := args
		if d == dbcatalog.Postgres { // a cascade also reaches the rows that a policy hides
			a := statementArgs{d, slices.Clone(args)}
			query += " UNION ALL SELECT 1 WHERE row_security_active(" + a.bind(d.QuoteName(k.Child)) + "::text)"
			queryArgs = a.args
		}
		isAnswered, err := r.x.tryQuery(ctx, query+" LIMIT 1", queryArgs, func([]any) { isReferred = true })
		if err != nil || isReferred || !isAnswered {
			return true, err
		}
	}
	return r.isView, nil
}

func (w *tableWriter) reinsert(ctx context.Context, moved, staying []rowChange) error {
	p := w.table
	kept := slices.DeleteFunc(slices.Clone(p.unwritten), func(c dbcatalog.Column) bool { return c.IsGenerated })
	selected := []string{"1"}
	for _, c := range kept {
		form := p.dialect.Quote(c.Name)
		if p.dialect != dbcatalog.MySQL { // whose text lacks digits of a FLOAT
			form = p.storedForm(form)
		}
		selected = append(selected, form)
	}
	lock := " FOR UPDATE" // another writer must not change the kept columns meanwhile
	if p.dialect == dbcatalog.SQLite {
		lock = ""
	}

	var rows [][]any
	for _, c := range moved {
		where, args := p.whereKeyIn([]any{c.row})
		err := dbcatalog.EachRow(ctx, w.x.tx, "SELECT "+strings.Join(selected, ", ")+where+lock, args, func(values []any) {
			rows = append(rows, append(p.valuesOf(c.row), values[1:]...))
		})
		if err == nil {
			_, err = p.deleteRows(ctx, w.x.tx, where, args, 1)
		}
		if err != nil {
			return err
		}
	}
	if err := w.execute(ctx, staying); err != nil {
		return err
	}
	for _, values := range rows {
		statement, args := p.insertStatement(slices.Concat(p.written, kept), values)
		if _, err := w.x.tx.ExecContext(ctx, statement, args...); err != nil {
			return err
		}
	}

	// The rows are now unchanged, but a sink that tracks the owners of keys must still record them.
	return w.execute(ctx, moved)
}
