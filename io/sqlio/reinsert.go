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

// reinsertCycle reports whether rows of the cycle had to stay in the table. If it returns a [rowError], it has had no effect.
func (w *tableWriter) reinsertCycle(ctx context.Context, cycle []*postponedChange) (keepsRows bool, _ error) {
	at, err := w.locateTable(ctx, w.x.tx)
	if err != nil {
		return false, err
	}
	if at.IsView { // which may hide columns
		return true, errUndo
	}
	referrers, err := w.table.dialect.ForeignKeysTo(ctx, w.x.tx, at.Name)
	if err != nil {
		return false, err
	}
	isMoved := map[*postponedChange]bool{}
	var moved []rowChange
	for _, c := range cycle {
		isReferred, err := w.isReferredTo(ctx, c.row, referrers)
		if err != nil {
			return false, err
		}
		if !isReferred {
			isMoved[c] = true
			moved = append(moved, c.rowChange)
		}
	}

	staying := lists.Map(reach(cycle, func(c *postponedChange) []*postponedChange {
		return slices.DeleteFunc(slices.Clone(c.blockers), func(b *postponedChange) bool { return !slices.Contains(cycle, b) })
	}, isMoved), func(c *postponedChange) rowChange { return c.rowChange })
	return len(staying) > 0, w.x.underSavepoint(ctx, func() error { return asRowError(ctx, w.reinsert(ctx, moved, staying)) })
}

// isReferredTo reports whether a foreign key may refer to the stored row with the key of row.
func (w *tableWriter) isReferredTo(ctx context.Context, row any, keys []dbcatalog.ForeignKey) (isReferred bool, _ error) {
	d := w.table.dialect
	where, args := w.table.whereKeyIn([]any{row})
	for _, k := range keys {
		query := "SELECT 1" + sinkReference{path: []dbcatalog.ForeignKey{k}}.childrenOf(d, where)
		queryArgs := args
		if d == dbcatalog.Postgres { // a cascade also reaches the rows that a policy hides
			a := statementArgs{d, slices.Clone(args)}
			query += " UNION ALL SELECT 1 WHERE row_security_active(" + a.bind(d.QuoteName(k.Child)) + "::text)"
			queryArgs = a.args
		}
		isAnswered, err := w.x.tryQuery(ctx, query+" LIMIT 1", queryArgs, func([]any) { isReferred = true })
		if err != nil || isReferred || !isAnswered {
			return true, err
		}
	}
	return false, nil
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
