package sqlio

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/millrace/millrace/internal/util/lists"
)

// This file compares the keys of a commit as the database does; see cascades.go.

// deletedKeys describes the deletions from a table.
type deletedKeys struct {
	// keys has the rows that the commit deletes.
	keys keySet
	// rewritten has the rows that it deletes under one form of their keys, and writes under another.
	rewritten keySet
}

type keySet map[string]bool

// mayFoldKeys reports whether the database may treat different keys as equal.
func (p *upsertPlan) mayFoldKeys() bool {
	return slices.ContainsFunc(p.keyFieldIndexes, func(i int) bool {
		c, _ := p.findColumn(p.fields[i].column) // inspectRelation has found it
		switch strings.TrimPrefix(c.DatabaseTypeName(), "UNSIGNED ") {
		case "INT", "INT2", "INT4", "INT8", "INTEGER", "BIGINT", "UUID":
			return false
		case "TEXT", "VARCHAR":
			return p.dialect != postgres
		}
		return true
	})
}

// findDeletedKeys sets w.deleted.
func (w *tableWriter) findDeletedKeys(ctx context.Context) error {
	b := w.newBatch()
	w.deleted = deletedKeys{keys: keySet{}, rewritten: keySet{}}
	err := w.lookUpRows(ctx, deletions, func(rows []any) error {
		keys, err := b.readStoredKeys(ctx, rows)
		maps.Copy(w.deleted.keys, keys)
		return err
	})
	if err != nil || len(w.deleted.keys) == 0 || !b.mayFoldKeys() {
		return err
	}

	return w.lookUpRows(ctx, netWrite, func(rows []any) error {
		rewritten, _, err := b.partitionByStoredKey(ctx, rows, w.deleted.keys)
		if err != nil {
			return err
		}
		for _, row := range rewritten {
			if err := w.keepRewrittenRow(ctx, b, row); err != nil {
				return err
			}
		}
		return nil
	})
}

// lookUpRows calls query with the rows of the given roles. It omits a row whose key the database rejects as a parameter.
func (w *tableWriter) lookUpRows(ctx context.Context, roles role, query func(rows []any) error) error {
	var try func(rows []any) error
	try = func(rows []any) error {
		if w.x.strategy == inBulk {
			return asRowError(ctx, query(rows))
		}
		err := w.x.underSavepoint(ctx, func() error { return asRowError(ctx, query(rows)) })
		switch {
		case !isRowError(err):
			return err
		case len(rows) == 1:
			return nil
		}
		if err := try(rows[:len(rows)/2]); err != nil {
			return err
		}
		return try(rows[len(rows)/2:])
	}
	return w.eachGroup(roles, func(changes []rowChange) error {
		for part := range slices.Chunk(changes, w.keys.keysPerCondition()) {
			if err := try(lists.Map(part, func(c rowChange) any { return c.row })); err != nil {
				return err
			}
		}
		return nil
	})
}

// keepRewrittenRow exempts a row from its deletion, and gives it the new form of its key, which an upsert does not write.
func (w *tableWriter) keepRewrittenRow(ctx context.Context, b *upsertBatch, row any) error {
	exempt := func() error {
		keys, err := b.readStoredKeys(ctx, []any{row})
		for key := range keys {
			delete(w.deleted.keys, key)
			w.deleted.rewritten[key] = true
		}
		return err
	}
	if err := exempt(); err != nil { // a foreign key may reject the update
		return err
	}

	err := w.x.underSavepoint(ctx, func() error {
		if err := b.update(ctx, row, row, b.keyFieldIndexes); err != nil {
			return asRowError(ctx, err)
		}
		forms := len(w.deleted.rewritten)
		if err := exempt(); err != nil || len(w.deleted.rewritten) > forms {
			return err
		}
		return rowError{error: errors.New("the key has its form already")}
	})
	if isRowError(err) {
		return nil
	}
	return err
}

// partitionByStoredKey separates the rows that select one of the keys. That is rare, so it first tests all rows with one query.
func (b *upsertBatch) partitionByStoredKey(ctx context.Context, rows []any, keys keySet) (matching, others []any, _ error) {
	if len(keys) == 0 {
		return nil, rows, nil
	}
	stored, err := b.readStoredKeys(ctx, rows)
	maps.DeleteFunc(stored, func(key string, _ bool) bool { return !keys[key] })
	switch {
	case err != nil, len(stored) == 0:
		return nil, rows, err
	case len(rows) == 1:
		return rows, nil, nil
	}
	for half := range slices.Chunk(rows, (len(rows)+1)/2) {
		found, rest, err := b.partitionByStoredKey(ctx, half, keys)
		if err != nil {
			return nil, nil, err
		}
		matching = append(matching, found...)
		others = append(others, rest...)
	}
	return matching, others, nil
}

// readStoredKeys returns the keys in the table that equal the key of one of the rows.
func (b *upsertBatch) readStoredKeys(ctx context.Context, rows []any) (keySet, error) {
	p := statementArgs{dialect: b.dialect}
	query := "SELECT " + b.keyColumnList() + b.whereKeyIn(&p, rows)
	return queryKeySet(ctx, b.tx, query, p.args)
}

func (p *upsertPlan) keyColumnList() string {
	return strings.Join(lists.Map(p.keyFieldIndexes, func(i int) string { return p.quotedFieldColumns[i] }), ", ")
}

func queryKeySet(ctx context.Context, tx *sql.Tx, query string, args []any) (keySet, error) {
	rows, err := queryTexts(ctx, tx, query, args...)
	keys := keySet{}
	for _, values := range rows {
		keys[fmt.Sprintf("%q", values)] = true
	}
	return keys, err
}
