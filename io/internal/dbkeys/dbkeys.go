// Package dbkeys builds the condition that selects the rows of a table by a list of keys, in a form that can use an index.
//
// Invariant: the condition selects each row whose columns, read as the reader's types, equal a key. It may select others, as
// under a collation that ignores case. A pair of types for which that does not hold is an error. Keys are always parameters.
package dbkeys

import (
	"database/sql"
	"fmt"
	"math/bits"
	"strings"

	"github.com/millrace/millrace/io/internal/dbcatalog"
)

// A Class is a family of types whose values have the same text.
type Class uint8

// The classes. A key has the text that PostgreSQL prints for its class.
const (
	Unsupported Class = iota
	Number            // an integer or a decimal
	Text
	PaddedText // without trailing spaces
	UUID
	Bytes
	Bool
	Date
	Timestamp
	Instant
)

// A Key is a column of the key, as its reader declares it.
type Key struct {
	Name, TypeName string
	ReadAs         Class
}

// A Column is a column of the key, with its type in the database.
type Column struct {
	quotedName string
	comparison
}

// NewColumn returns a column of the database that is read as the given class. It returns false if the database cannot find
// its values by such keys.
func NewColumn(d dbcatalog.Dialect, c *sql.ColumnType, readAs Class) (Column, bool) {
	var compare comparison
	switch d {
	case dbcatalog.Postgres:
		compare = inPostgres(c.DatabaseTypeName(), readAs)
	case dbcatalog.MySQL:
		compare = inMySQL(c, readAs)
	default:
		compare = inSQLite(c.DatabaseTypeName(), readAs)
	}
	return Column{"t." + d.Quote(c.Name()), compare}, compare.convert != nil
}

// Condition returns a condition on the table t, and its arguments. It returns "" if the columns cannot hold any of the keys.
func Condition(d dbcatalog.Dialect, columns []Column, keys [][]string) (condition string, args []any) {
	for _, key := range keys {
		args = appendKey(args, columns, key)
	}
	if len(args) == 0 {
		return "", nil
	}

	// Drivers and servers cache each distinct statement, so the last key is repeated up to a power of two.
	count := 1 << bits.Len(uint(len(args)/len(columns)-1))
	for len(args) < count*len(columns) {
		args = append(args, args[len(args)-len(columns)])
	}

	tuples := make([]string, count)
	parts := make([]string, len(columns))
	for i := range tuples {
		for k, c := range columns {
			parts[k] = c.parameter(d, i*len(columns)+k+1)
		}
		tuples[i] = "(" + strings.Join(parts, ", ") + ")"
	}
	list := strings.Join(tuples, ", ")

	// PostgreSQL would expand a list of rows to OR, and SQLite would scan the table.
	if len(columns) > 1 && d != dbcatalog.MySQL {
		list = "SELECT * FROM (VALUES " + list + ") k"
	}
	for k, c := range columns {
		parts[k] = c.quotedName
	}
	return "(" + strings.Join(parts, ", ") + ") IN (" + list + ")", args
}

// appendKey omits a key that the columns cannot hold, because the database would reject the whole query.
func appendKey(args []any, columns []Column, key []string) []any {
	start := len(args)
	for i, c := range columns {
		arg, fits := c.convert(key[i])
		if !fits {
			return args[:start]
		}
		args = append(args, arg)
	}
	return args
}

// parameter returns the expression for the argument with the given number, from 1.
func (c Column) parameter(d dbcatalog.Dialect, number int) string {
	placeholder := "?"
	if d == dbcatalog.Postgres {
		placeholder = fmt.Sprint("$", number)
	}
	if c.cast == "" {
		return placeholder
	}
	return "CAST(" + placeholder + " AS " + c.cast + ")"
}
