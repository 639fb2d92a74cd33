package sqlio

import (
	"context"
	"database/sql"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/millrace/millrace/io/internal/dbcatalog"
)

// A cursor holds the values of a row's ordering columns. A nil cursor as a range bound means no limit. Only the
// database compares the order of cursors, so that its collations and types apply.
type cursor []any

// A keysetPaginator generates the queries of keyset pagination over a relation.
type keysetPaginator struct {
	*relation
	db                 dbcatalog.Executor
	orderColumnNames   []string // names of the ordering columns
	orderColumnsSQL    []string // the same columns as SQL
	placeholderFormats []string // format of each column's placeholder
	operatorFormats    []string // format of each column's comparison operators
	cursorSelectList   string   // select list for a cursor
	// excludesNullKeys is set if rows whose first ordering column is NULL are excluded.
	excludesNullKeys bool
}

func newKeysetPaginator(ctx context.Context, db *sql.DB, r *relation, names []string) (*keysetPaginator, error) {
	k := &keysetPaginator{relation: r, db: db}
	var selected []string
	for _, name := range names {
		c, err := r.findColumn(name)
		if err != nil {
			return nil, fmt.Errorf("finding the ordering columns: %w", err)
		}
		column := "t." + r.dialect.Quote(c.Name())
		if slices.Contains(k.orderColumnNames, c.Name()) {
			continue
		}
		// Select the cursor value in a form that the driver does not convert. When the value is later passed as a query
		// parameter, it must compare equal to the original column value.
		value, cast, operator := column, "%s", "%s"
		switch kind := c.DatabaseTypeName(); {
		case r.dialect == dbcatalog.Postgres:
			if value, operator, err = k.postgresCursor(ctx, &column, kind); err != nil {
				return nil, fmt.Errorf("finding the type of column %q: %w", c.Name(), err)
			}
		case r.dialect == dbcatalog.SQLite:
			value = "+" + column // make it an expression, because drivers convert the text of a plain DATETIME column
		case kind == "ENUM" || kind == "SET" || kind == "BIT" || kind == "FLOAT":
			return nil, fmt.Errorf("column %q has the type %s, for which MySQL's comparisons disagree with its sort order; order by another column", c.Name(), kind)
		case kind == "DECIMAL": // without a cast, MySQL compares a DECIMAL with a string in floating point
			_, scale, _ := c.DecimalSize()
			cast = fmt.Sprintf("CAST(%%s AS DECIMAL(65, %d))", scale)
		}
		k.orderColumnNames, k.orderColumnsSQL, k.placeholderFormats = append(k.orderColumnNames, c.Name()), append(k.orderColumnsSQL, column), append(k.placeholderFormats, cast)
		selected, k.operatorFormats = append(selected, value), append(k.operatorFormats, operator)
	}
	k.cursorSelectList = strings.Join(selected, ", ")
	return k, nil
}

// inexactCursor is selected instead of a text that does not convert back to the column's value.
const inexactCursor = "millrace: inexact cursor"

// postgresCursor returns an expression for a column's text that does not depend on DateStyle or extra_float_digits.
// Setting those instead would change the results of the user's query. It also returns the format of the column's
// operators, which names their schema if necessary: outside the search path, citext would be compared as text. It
// adds a cast to *operand if that is an enum, because PostgreSQL has no operators for a domain over one.
func (k *keysetPaginator) postgresCursor(ctx context.Context, operand *string, kind string) (value, operator string, err error) {
	column, isEnum := *operand, false
	switch kind { // for a domain, the kind is its base type
	case "INT2", "INT4", "INT8", "NUMERIC", "TEXT", "VARCHAR", "BPCHAR", "UUID", "BYTEA":
		return column + "::text", "%s", nil
	case "DATE", "TIMESTAMP", "TIMESTAMPTZ":
		return "to_json(" + column + ") #>> '{}'", "%s", nil
	case "FLOAT4", "FLOAT8": // to_char cannot format NaN or infinity
		return fmt.Sprintf("CASE WHEN %[1]s - %[1]s = 0 THEN to_char(%[1]s::float8, '9.9999999999999999EEEE') ELSE %[1]s::text END", column), "%s", nil
	}
	// COALESCE with NULL converts a domain to its base type.
	err = k.db.QueryRowContext(ctx, `SELECT format_type(base, -1), COALESCE((SELECT 'OPERATOR(' || replace(quote_ident(nspname), '%', '%%') || '.%s)' FROM pg_opclass JOIN pg_namespace n ON n.oid = opcnamespace
		WHERE opcintype = base AND opcdefault AND opcmethod = (SELECT oid FROM pg_am WHERE amname = 'btree') AND nspname <> ALL (current_schemas(true))), '%s'),
		EXISTS (SELECT FROM pg_type WHERE oid = base AND typtype = 'e')
		FROM (SELECT pg_typeof(COALESCE((SELECT `+column+` FROM `+k.fromClause+` t LIMIT 0), NULL))::oid AS base) b`).Scan(&kind, &operator, &isEnum)
	if isEnum {
		column += "::" + kind
		*operand = column
	}
	return fmt.Sprintf("CASE WHEN %[1]s IS NULL OR %[1]s::text::%s %s %[1]s THEN %[1]s::text ELSE '%[4]s' END", column, kind, fmt.Sprintf(operator, "="), inexactCursor), operator, err
}

// cursorCondition returns the SQL condition that compares a row's first len(c) ordering columns with c; op is ">", "<=" or "=".
func (k *keysetPaginator) cursorCondition(p *statementArgs, op string, c cursor) string {
	bind := func(i int) string { return fmt.Sprintf(k.placeholderFormats[i], p.bind(c[i])) }
	if k.dialect != dbcatalog.MySQL && !strings.Contains(strings.Join(k.operatorFormats, ""), "OPERATOR") {
		values := make([]string, len(c))
		for i := range c {
			values[i] = bind(i)
		}
		return "(" + strings.Join(k.orderColumnsSQL[:len(c)], ", ") + ") " + op + " (" + strings.Join(values, ", ") + ")"
	}
	// MySQL does not use an index range for an inequality of row values, and PostgreSQL applies one operator to them all.
	compare := func(i int, op string) string {
		return k.orderColumnsSQL[i] + " " + fmt.Sprintf(k.operatorFormats[i], op) + " " + bind(i)
	}
	condition, last := "", len(c)-1
	for i := range last {
		if op == "=" {
			condition += "(" + compare(i, op) + " AND "
		} else {
			condition += compare(i, op[:1]+"=") + " AND (" + compare(i, op[:1]) + " OR "
		}
	}
	return condition + compare(last, op) + strings.Repeat(")", last)
}

// rangeQuery returns a query for the rows between two cursors, excluding the lower bound and including the upper bound.
func (k *keysetPaginator) rangeQuery(selected string, after, through cursor) (string, []any) {
	p, conditions := statementArgs{dialect: k.dialect}, []string{"1 = 1"}
	if k.excludesNullKeys {
		conditions[0] = k.orderColumnsSQL[0] + " IS NOT NULL"
	}
	if after != nil {
		conditions = append(conditions, k.cursorCondition(&p, ">", after))
	}
	if through != nil {
		conditions = append(conditions, k.cursorCondition(&p, "<=", through))
	}
	return "SELECT " + selected + " FROM " + k.fromClause + " t WHERE " + strings.Join(conditions, " AND "), p.args
}

func (k *keysetPaginator) countRows(ctx context.Context, after, through cursor) (n int64, err error) {
	query, args := k.rangeQuery("COUNT(*)", after, through)
	err = k.db.QueryRowContext(ctx, query, args...).Scan(&n)
	return n, err
}

// hasNull reports whether a row has NULL in one of the first n ordering columns.
func (k *keysetPaginator) hasNull(ctx context.Context, n int) (found bool, err error) {
	condition := strings.Join(k.orderColumnsSQL[:n], " IS NULL OR ") + " IS NULL"
	err = k.db.QueryRowContext(ctx, "SELECT EXISTS (SELECT 1 FROM "+k.fromClause+" t WHERE "+condition+")").Scan(&found)
	return found, err
}

// checkNoNullKeys returns an error if a row is in no range.
func (k *keysetPaginator) checkNoNullKeys(ctx context.Context) error {
	found, err := k.hasNull(ctx, len(k.orderColumnsSQL))
	if found {
		return k.nullKeyError()
	}
	return err
}

// lastCursor returns the highest cursor that is greater than the given one, or nil.
func (k *keysetPaginator) lastCursor(ctx context.Context, after cursor) (cursor, error) {
	query, args := k.rangeQuery(k.cursorSelectList, after, nil)
	return k.queryCursor(ctx, query+" ORDER BY "+strings.Join(k.orderColumnsSQL, " DESC, ")+" DESC LIMIT 1", args)
}

// nthCursor returns the cursor of the nth row in (after, through], counting from 1, or nil.
func (k *keysetPaginator) nthCursor(ctx context.Context, after, through cursor, n int64) (cursor, error) {
	query, args := k.rangeQuery(k.cursorSelectList, after, through)
	return k.queryCursor(ctx, fmt.Sprintf("%s ORDER BY %s LIMIT 1 OFFSET %d", query, strings.Join(k.orderColumnsSQL, ", "), n-1), args)
}

func (k *keysetPaginator) queryCursor(ctx context.Context, query string, args []any) (cursor, error) {
	c := make(cursor, len(k.orderColumnsSQL))
	err := k.db.QueryRowContext(ctx, query, args...).Scan(c.scanDestinations()...)
	if errors.Is(err, sql.ErrNoRows) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	return c, k.checkCursorStorable(c)
}

// checkCursorStorable returns an error if the cursor c cannot be stored in a checkpointed position.
func (k *keysetPaginator) checkCursorStorable(c cursor) error {
	for i, v := range c {
		switch v.(type) {
		case int64, uint64, float64, string, []byte, time.Time:
			if v == inexactCursor {
				return misuseError{fmt.Errorf("the text of a value in column %q does not convert back to that value, so rows could be skipped; connect with datestyle=ISO and extra_float_digits=3, or order by another column", k.orderColumnNames[i])}
			}
		case nil:
			return k.nullKeyError()
		default:
			return fmt.Errorf("the driver returns column %q as %T, which cannot be stored in a position; order by another column", k.orderColumnNames[i], v)
		}
	}
	return nil
}

// checkBounds returns an error if a page in (after, through] could skip rows: if several rows have the lower bound, or
// if a row ties with a bound in the first column and has NULL in another, so that it is neither above nor below. The
// checks are database queries, because values that differ in Go may be equal in the database's collation.
func (k *keysetPaginator) checkBounds(ctx context.Context, after, through cursor) (err error) {
	check := func(c cursor, and string, most int, violation error) {
		p, n := statementArgs{dialect: k.dialect}, 0
		query := "SELECT COUNT(*) FROM " + k.fromClause + " t WHERE " + k.cursorCondition(&p, "=", c) + and
		if err = k.db.QueryRowContext(ctx, query, p.args...).Scan(&n); n > most {
			err = violation
		}
	}
	if after != nil {
		check(after, "", 1, k.duplicateKeyError())
	}
	for _, c := range []cursor{after, through} {
		if err == nil && k.excludesNullKeys && len(c) > 1 { // Read checks for NULL keys at its start
			check(c[:1], " AND ("+strings.Join(k.orderColumnsSQL[1:], " IS NULL OR ")+" IS NULL)", 0, k.nullKeyError())
		}
	}
	return err
}

func (k *keysetPaginator) duplicateKeyError() error {
	return misuseError{fmt.Errorf("several rows have the same values in %q, so rows could be skipped; set Key to unique columns, such as the primary key, and start without the checkpoint", k.orderColumnNames)}
}

func (k *keysetPaginator) nullKeyError() error {
	return misuseError{fmt.Errorf("a row has NULL in %q, so it cannot be ordered; set Key to NOT NULL columns, or exclude such rows with Query", k.orderColumnNames)}
}

func (c cursor) scanDestinations() []any {
	pointers := make([]any, len(c))
	for i := range c {
		pointers[i] = &c[i]
	}
	return pointers
}

// equal reports whether two cursors that passed checkCursorStorable are identical.
func (c cursor) equal(d cursor) bool {
	return slices.EqualFunc(c, d, func(a, b any) bool {
		switch a := a.(type) {
		case []byte:
			b, ok := b.([]byte)
			return ok && string(a) == string(b)
		case time.Time:
			b, ok := b.(time.Time)
			return ok && a.Equal(b)
		}
		return a == b
	})
}

// A storedCursorValue is a cursor value in a position. Exactly one field is set.
type storedCursorValue struct {
	Int   *int64     `json:"int,omitempty"`
	Uint  *uint64    `json:"uint,omitempty"`
	Float *string    `json:"float,omitempty"` // JSON numbers cannot be infinite
	Text  *string    `json:"text,omitempty"`  // quoted, because it may be invalid UTF-8
	Bytes *string    `json:"bytes,omitempty"` // quoted
	Time  *time.Time `json:"time,omitempty"`
}

func (c cursor) MarshalJSON() ([]byte, error) {
	stored := make([]storedCursorValue, len(c))
	for i, v := range c {
		switch v := v.(type) {
		case int64:
			stored[i].Int = &v
		case uint64:
			stored[i].Uint = &v
		case float64:
			stored[i].Float = new(strconv.FormatFloat(v, 'g', -1, 64))
		case string:
			stored[i].Text = new(strconv.Quote(v))
		case []byte:
			stored[i].Bytes = new(strconv.Quote(string(v)))
		case time.Time:
			stored[i].Time = &v
		}
	}
	return json.Marshal(stored)
}

func (c *cursor) UnmarshalJSON(data []byte) error {
	var stored []storedCursorValue
	err := json.Unmarshal(data, &stored)
	for i := 0; i < len(stored) && err == nil; i++ {
		var v any
		switch s := stored[i]; {
		case s.Int != nil:
			v = *s.Int
		case s.Uint != nil:
			v = *s.Uint
		case s.Float != nil:
			v, err = strconv.ParseFloat(*s.Float, 64)
		case s.Text != nil:
			v, err = strconv.Unquote(*s.Text)
		case s.Bytes != nil:
			var text string
			text, err = strconv.Unquote(*s.Bytes)
			v = []byte(text)
		case s.Time != nil:
			v = *s.Time
		default:
			err = errors.New("a key value is missing")
		}
		*c = append(*c, v)
	}
	return err
}
