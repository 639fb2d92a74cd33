package sqlio

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"

	"github.com/millrace/millrace/internal/util/lists"
	"github.com/millrace/millrace/io/internal/dbcatalog"
)

// An upsertPlan describes a table and the statements that write it. Each transaction reads its own, because a migration
// can change the table at any time.
type upsertPlan struct {
	*relation
	keyFieldIndexes []int // indexes in fields
	// written has the column of each field, and unwritten the other columns.
	written, unwritten []dbcatalog.Column
	security           dbcatalog.RowSecurity
	onConflict         string
	arrivals           *atomic.Uint64 // that of the upserter
}

func (u *upserter) loadDialect(ctx context.Context, q dbcatalog.Executor) (dbcatalog.Dialect, error) {
	if known, ok := u.dialect.Load().(dbcatalog.Dialect); ok {
		return known, nil
	}
	d, err := dbcatalog.Detect(ctx, q)
	if err == nil {
		u.dialect.Store(d)
	}
	return d, err
}

func (u *upserter) readPlan(ctx context.Context, q dbcatalog.Executor) (*upsertPlan, error) {
	if u.table == "" || len(u.keyColumns) == 0 && !u.inserts {
		return nil, misuseError{errors.New("the table or key is missing; pass the table's name and the columns of its primary key")}
	}
	d, err := u.loadDialect(ctx, q)
	if err != nil {
		return nil, err
	}
	columns, err := d.Columns(ctx, q, u.table)
	if err != nil {
		return nil, err
	}
	names := lists.Map(columns, func(c dbcatalog.Column) string { return c.Name })
	p := &upsertPlan{relation: &relation{dialect: d, fromClause: d.QuoteTable(u.table)}, arrivals: &u.arrivals}
	positions, err := p.matchFields(u.row, names)
	if err != nil {
		return nil, err
	}

	p.written = lists.Map(positions, func(i int) dbcatalog.Column { return columns[i] })
	p.unwritten = slices.DeleteFunc(columns, func(c dbcatalog.Column) bool { return slices.Contains(p.written, c) })
	if i := slices.IndexFunc(p.unwritten, func(c dbcatalog.Column) bool { return c.IsRequired }); i >= 0 {
		return nil, fmt.Errorf("the column %q is NOT NULL, has no default, and is not written; give it a default or a value", p.unwritten[i].Name)
	}
	for _, name := range u.keyColumns {
		position, err := findName(names, name)
		if err != nil {
			return nil, fmt.Errorf("finding the key column: %w", err)
		}
		if !slices.Contains(positions, position) {
			return nil, fmt.Errorf("%v has no field for the key column %q; add one", u.row, names[position])
		}
		p.keyFieldIndexes = append(p.keyFieldIndexes, slices.Index(positions, position))
	}
	if p.security, err = d.RowSecurity(ctx, q, u.table); err != nil || u.inserts {
		return p, err
	}
	p.onConflict = p.conflictClause()
	if d == dbcatalog.MySQL { // which would silently insert duplicates
		err = p.checkKeyIndex(ctx, q, u.table)
	}
	return p, err
}

func (p *upsertPlan) conflictClause() string {
	key := lists.Map(p.keyFieldIndexes, func(i int) string { return p.quotedFieldColumns[i] })
	updated := slices.DeleteFunc(slices.Clone(p.quotedFieldColumns), func(c string) bool { return slices.Contains(key, c) })
	if p.dialect == dbcatalog.MySQL {
		// MySQL updates the row that conflicts in any unique index. If that row has another key, the sum overflows, which
		// is an error in every SQL mode. MariaDB lacks the row alias of MySQL 8.
		guard := fmt.Sprintf("%[1]s = IF(~0 + (NOT ((%s, 0) <=> (VALUES(%s), 0))) > 0, %[1]s, NULL)", key[0], strings.Join(key, ", "), strings.Join(key, "), VALUES("))
		return " ON DUPLICATE KEY UPDATE " + guard + strings.Join(lists.Map(updated, func(c string) string { return ", " + c + " = VALUES(" + c + ")" }), "")
	}

	target := " ON CONFLICT (" + strings.Join(key, ", ") + ")"
	if len(updated) == 0 {
		return target + " DO NOTHING"
	}
	assignments := lists.Map(updated, func(c string) string { return c + " = excluded." + c })
	return target + " DO UPDATE SET " + strings.Join(assignments, ", ") + " WHERE " + p.differsFromStored(updated)
}

// differsFromStored returns the condition under which an upsert changes the given columns. It compares bytes, because values
// such as 1.0 and 1.00 are equal but not the same, and some types have no equality. MySQL makes this comparison itself.
func (p *upsertPlan) differsFromStored(columns []string) string {
	if p.dialect == dbcatalog.Postgres {
		return fmt.Sprintf("record_image_ne(ROW(stored.%s), ROW(excluded.%s))", strings.Join(columns, ", stored."), strings.Join(columns, ", excluded."))
	}
	return fmt.Sprintf("(stored.%s COLLATE BINARY) IS NOT (excluded.%s)", strings.Join(columns, " COLLATE BINARY, stored."), strings.Join(columns, ", excluded."))
}

func (p *upsertPlan) columnList(columns []dbcatalog.Column) string {
	return strings.Join(lists.Map(columns, func(c dbcatalog.Column) string { return p.dialect.Quote(c.Name) }), ", ")
}

func (p *upsertPlan) allFields() []int {
	all := make([]int, len(p.fields))
	for i := range all {
		all[i] = i
	}
	return all
}

func (p *upsertPlan) valuesOf(row any) []any {
	return lists.Map(p.allFields(), func(i int) any { return p.fieldValue(row, i) })
}
