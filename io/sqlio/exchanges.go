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
)

// This file distinguishes rows that exchange their unique values from duplicates. Both conflict in every order.

// errExchange fails a commit whose rows are all right, so that none is quarantined.
var errExchange = errors.New("rows exchange unique values, which no order of updates permits")

// checkExchanges returns an errExchange if some of the postponed changes wait for each other.
func (w *rowWriter[T]) checkExchanges(ctx context.Context) error {
	if len(w.postponed.changes) < 2 || len(w.keys.keyFieldIndexes) == 0 {
		return nil
	}
	u := w.netting.upserter
	plan, err := u.buildPlan(ctx, w.tx)
	if err != nil {
		return err
	}
	indexes, err := plan.describeUniqueIndexes(ctx, w.tx, u.table)
	if err != nil {
		return fmt.Errorf("listing the unique indexes of %s: %w", u.table, err)
	}

	b := &upsertBatch{upsertPlan: plan, tx: w.tx, arrivals: &u.arrivals}
	for _, c := range w.postponed.changes {
		if w.netting.rows == nil && c.conflict != nil { // an upsert does not carry the row that it replaces
			c.old = b.storedRow(ctx, c.now)
		}
	}
	c, isDecided, err := tryExchange(ctx, b, w.postponed.changes)
	if err != nil {
		return err
	}
	if !isDecided {
		c = findExchange(b, w.postponed.changes, indexes)
	}
	if c == nil {
		return nil
	}
	return fmt.Errorf("%w; one is %s: %v; drop that unique index or, in PostgreSQL, replace it with a constraint that is "+
		"UNIQUE (...) DEFERRABLE INITIALLY DEFERRED; the rows are then written", errExchange, b.jsonOf(c.now, func(int) bool { return true }), c.conflict)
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

var uniqueViolation = regexp.MustCompile(`(?i)unique|23505|Error 1062`)

// findExchange returns a change that is part of a cycle, or leads to one, in which each row takes a value of the next. It returns
// nil if there is none. Only changes that violate a unique index count, and only the
// columns that the text of such indexes names.
func findExchange[T any](b *upsertBatch, changes []*postponedChange[T], indexes string) *postponedChange[T] {
	isUnique := make([]bool, len(b.fields))
	for i, quoted := range b.quotedFieldColumns {
		isUnique[i] = regexp.MustCompile(`(?i)(^|\W)` + regexp.QuoteMeta(quoted[1:len(quoted)-1]) + `($|\W)`).MatchString(indexes)
	}

	successors := map[cellValue][]cellValue{}
	for _, c := range changes {
		if c.conflict == nil || !uniqueViolation.MatchString(c.conflict.Error()) {
			continue
		}
		released, taken := movedValues(b, c.old, c.now)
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
		if _, taken := movedValues(b, c.old, c.now); c.conflict != nil && slices.ContainsFunc(taken, reachesCycle) {
			return c
		}
	}
	return nil
}
