package sqlio

import (
	"cmp"
	"context"
	"fmt"
	"math/bits"
	"slices"
	"strconv"
	"strings"

	"github.com/millrace/millrace/internal/sinkcontract/mirror"
	"github.com/millrace/millrace/internal/util/lists"
	"github.com/millrace/millrace/io/internal/dbcatalog"
)

// This file selects rows by their keys. A database may round a key, convert it or ignore its case, so only the database
// can compare keys. Two keys are equal if they select the same stored key.

// keysPerLookup limits the conditions of a query, which the database evaluates for each row that it finds.
const keysPerLookup = 100

// A keySet has the texts of stored keys.
type keySet map[string]bool

// keysPerCondition is the most rows to pass to whereKeyIn.
func (p *upsertPlan) keysPerCondition() int {
	if len(p.keyFieldIndexes) == 1 || p.dialect == dbcatalog.Postgres {
		return maxParameters
	}
	return keysPerLookup
}

func roundedType(c dbcatalog.Column) string { return cmp.Or(c.RoundingType, c.SQLType) }

// exactType is the type in which a value keeps the digits that its column may lack.
func exactType(c dbcatalog.Column) string {
	if c.SQLType == "date" {
		return "timestamp"
	}
	return c.SQLType
}

// keyCondition returns an SQL condition that selects the key of a row.
func (p *upsertPlan) keyCondition(a *statementArgs, row any, typeOf func(dbcatalog.Column) string) string {
	return strings.Join(lists.Map(p.keyFieldIndexes, func(i int) string {
		return p.quotedFieldColumns[i] + " = " + a.bindAs(p.written[i], p.fieldValue(row, i), typeOf(p.written[i]))
	}), " AND ")
}

func (p *upsertPlan) keyColumnList() string {
	return strings.Join(lists.Map(p.keyFieldIndexes, func(i int) string { return p.quotedFieldColumns[i] }), ", ")
}

// bindKeys is bindArrays for the keys of rows. It also returns the columns of the key.
func (p *upsertPlan) bindKeys(a *statementArgs, rows []any) (arrays string, key []dbcatalog.Column) {
	key = lists.Map(p.keyFieldIndexes, func(i int) dbcatalog.Column { return p.written[i] })
	arrays = a.bindArrays(key, len(rows), func(row, column int) any { return p.fieldValue(rows[row], p.keyFieldIndexes[column]) })

	// Drivers cache prepared statements by their text. PostgreSQL would keep the sequential scan that it chose while
	// the table was nearly empty, which makes a first load quadratic. The text therefore changes as the table doubles.
	return fmt.Sprintf("%s /* %d */", arrays, bits.Len64(p.arrivals.Load())), key
}

// whereKeyIn returns the FROM and WHERE clauses that select the keys of rows, and their arguments.
func (p *upsertPlan) whereKeyIn(rows []any) (clauses string, args []any) {
	a := &statementArgs{dialect: p.dialect}
	from := " FROM " + p.fromClause + " WHERE "
	switch i := p.keyFieldIndexes[0]; {
	case p.dialect == dbcatalog.Postgres:
		arrays, key := p.bindKeys(a, rows)
		clauses = fmt.Sprintf("%s(%s) IN (SELECT %s FROM %s)", from, p.keyColumnList(), castArrays(key, roundedType), arrays)
	case len(p.keyFieldIndexes) > 1:
		clauses = from + strings.Join(lists.Map(rows, func(row any) string { return p.keyCondition(a, row, roundedType) }), " OR ")
	default:
		values := lists.Map(rows, func(row any) string { return a.bindAs(p.written[i], p.fieldValue(row, i), roundedType(p.written[i])) })
		clauses = from + p.quotedFieldColumns[i] + " IN (" + strings.Join(values, ", ") + ")"
	}
	return clauses, a.args
}

// storedForm returns an expression for a column whose value no driver converts. The value of the expression selects
// the same row again when it is passed as a parameter.
func (p *upsertPlan) storedForm(column string) string {
	switch p.dialect {
	case dbcatalog.Postgres:
		return column + "::text"
	case dbcatalog.MySQL:
		return "CONCAT(" + column + ")"
	}
	return "+" + column // hides the declared type, by which SQLite drivers recognize times
}

func (p *upsertPlan) storedForms() string {
	return strings.Join(lists.Map(p.keyFieldIndexes, func(i int) string { return p.storedForm(p.quotedFieldColumns[i]) }), ", ")
}

// storedKey converts the values of storedForms.
func (p *upsertPlan) storedKey(values []any) mirror.Key {
	text := make([]byte, 0, 64)
	for i, v := range values {
		// Some drivers return text as bytes. Only in SQLite are bytes a type of their own.
		if bytes, ok := v.([]byte); ok && p.dialect != dbcatalog.SQLite {
			values[i] = string(bytes)
		}
		if i > 0 {
			text = append(text, ", "...)
		}
		switch v := values[i].(type) {
		case nil:
			text = append(text, "NULL"...)
		case string:
			text = strconv.AppendQuote(text, v)
		default:
			text = append(text, fmt.Sprintf("%#v", v)...)
		}
	}
	return mirror.Key{Text: string(text), Values: values}
}

// queryKeys returns the stored keys that FROM and WHERE clauses select.
func (p *upsertPlan) queryKeys(ctx context.Context, q dbcatalog.Executor, clauses string, args []any) (keySet, error) {
	keys := keySet{}
	return keys, dbcatalog.EachRow(ctx, q, "SELECT "+p.storedForms()+clauses, args, func(values []any) { keys[p.storedKey(values).Text] = true })
}

// A keyMatch is the stored key that the key of a row selects. Its Text is "" if there is none.
type keyMatch struct {
	mirror.Key
	// isRounded is set if the column lacks some digits of the row's key.
	isRounded bool
}

// matchKeys returns the match of each row.
func (p *upsertPlan) matchKeys(ctx context.Context, q dbcatalog.Executor, rows []any) ([]keyMatch, error) {
	matches := make([]keyMatch, 0, len(rows))
	for chunk := range slices.Chunk(rows, p.keysPerMatch()) {
		found := make([]keyMatch, len(chunk))
		query, args := p.matchQuery(chunk, p.storedForms())
		err := dbcatalog.EachRow(ctx, q, query, args, func(values []any) {
			n := asInt(values[0])
			found[max(n, -n)-1] = keyMatch{p.storedKey(values[1:]), n < 0}
		})
		if err != nil {
			return nil, fmt.Errorf("looking up keys: %w", err)
		}
		matches = append(matches, found...)
	}
	return matches, nil
}

func (p *upsertPlan) keysPerMatch() int {
	if p.dialect == dbcatalog.Postgres {
		return maxArrayRows
	}
	return keysPerLookup
}

// matchQuery returns a query for the number of each matching row, which is negative if its key is rounded, and some columns.
func (p *upsertPlan) matchQuery(rows []any, columns string) (query string, args []any) {
	a := &statementArgs{dialect: p.dialect}
	if p.dialect == dbcatalog.Postgres {
		arrays, key := p.bindKeys(a, rows)
		query = fmt.Sprintf("SELECT hit.* FROM %s, LATERAL (SELECT CASE WHEN (%s) = (%s) THEN millrace_rows.n ELSE -millrace_rows.n END, %s FROM %s WHERE (%[2]s) = (%[6]s) LIMIT 1) hit",
			arrays, p.keyColumnList(), castArrays(key, exactType), columns, p.fromClause, castArrays(key, roundedType))
		return query, a.args
	}

	selects := make([]string, len(rows))
	for i, row := range rows {
		selects[i] = fmt.Sprintf("SELECT CASE WHEN %s THEN %d ELSE -%[2]d END, %s FROM %s WHERE %s",
			p.keyCondition(a, row, exactType), i+1, columns, p.fromClause, p.keyCondition(a, row, roundedType))
	}
	return strings.Join(selects, " UNION ALL "), a.args
}

// asInt returns the value of an integer column, which some drivers return as text.
func asInt(v any) int {
	if n, ok := v.(int64); ok {
		return int(n)
	}
	n, _ := strconv.Atoi(dbcatalog.AsText(v))
	return n
}

// A keyChange is a set of ways in which a stored key differs from the key of a row.
type keyChange uint8

const (
	rounded   keyChange = 1 << iota
	converted           // the database has parsed or padded a text, such as 007
	respelled           // a text column has an equal text, such as Ann for ann
)

func (p *upsertPlan) changeOfKey(row any, m keyMatch) (change keyChange) {
	if m.isRounded {
		change = rounded
	}
	for n, i := range p.keyFieldIndexes {
		sent, isText := p.driverValue(row, i).(string)
		if !isText {
			continue
		}
		switch stored := dbcatalog.AsText(m.Values[n]); {
		case sent == stored:
		case p.written[i].Category == dbcatalog.TextCategory && strings.TrimRight(sent, " ") != strings.TrimRight(stored, " "):
			change |= respelled
		default:
			change |= converted
		}
	}
	return change
}
