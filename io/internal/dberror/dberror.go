// Package dberror reads the errors of PostgreSQL, MySQL and SQLite, without importing their drivers. It reads codes and
// fields, because a server translates its messages.
//
// Invariant: it lists the errors that rows cause, so that an unknown error never quarantines a row.
package dberror

import (
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strings"
)

// A Cause is the reason why a statement has failed.
type Cause uint8

// The causes.
const (
	NotARow         Cause = iota // an outage, a missing table, a lack of privileges, or anything unknown
	InvalidValue                 // a value that the table does not admit
	DuplicateValue               // a violation of a unique index or an exclusion constraint
	BrokenReference              // a violation of a foreign key
)

// CauseOf returns the cause of the error of a statement.
func CauseOf(err error) Cause {
	switch {
	case MySQLNumber(err) != 0:
		return mysqlCause(MySQLNumber(err), fmt.Sprintf("%s", Field(err, "SQLState")))
	case SQLState(err) != "":
		return postgresCause(SQLState(err), err)
	case SQLiteCode(err) != 0:
		return sqliteCauses[SQLiteCode(err)]
	case strings.Contains(err.Error(), "failed to encode args["), strings.Contains(err.Error(), "sql: converting argument"):
		return InvalidValue // pgx or database/sql cannot convert a value; their errors have neither a type nor a translation
	}
	return NotARow
}

// Field returns a field of the driver's error within err, or nil. The package imports no driver, so it lacks their types.
func Field(err error, names ...string) any {
	if v := reflect.Indirect(reflect.ValueOf(err)); v.Kind() == reflect.Struct {
		for _, name := range names {
			if f, ok := v.Type().FieldByName(name); ok && len(f.Index) == 1 {
				return v.Field(f.Index[0]).Interface()
			}
		}
	}
	wrapped := []error{errors.Unwrap(err)}
	if joined, ok := err.(interface{ Unwrap() []error }); ok {
		wrapped = joined.Unwrap()
	}
	for _, inner := range wrapped {
		if inner == nil {
			continue
		}
		if value := Field(inner, names...); value != nil {
			return value
		}
	}
	return nil
}

// SQLState returns the code of an error of PostgreSQL, or "".
func SQLState(err error) string {
	var withState interface{ SQLState() string }
	if errors.As(err, &withState) {
		return withState.SQLState()
	}
	return ""
}

// postgresValueErrors has the functions and source files that report an invalid value with a code that has other uses.
var postgresValueErrors = []any{
	"ExecWithCheckOptions",                                                                                       // a policy's WITH CHECK, or a view's CHECK OPTION
	"ExecOnConflictUpdate",                                                                                       // two rows of one statement have equal keys, and succeed separately
	"_bt_check_third_page", "indextuple.c", "gist.c", "ginentrypage.c", "spgdoinsert.c", "hashinsert.c", "hio.c", // a value is too large
	"ltree_io.c", "ltxtquery_io.c", "hstore_io.c", "tsvector.c", "tsvector_parser.c", "tsquery.c", "jsonpath_scan.l", "jsonpath_gram.y",
}

func postgresCause(state string, err error) Cause {
	routine := Field(err, "Routine")
	switch {
	case state == "2200H", routine == "ExecFindPartition": // a sequence is exhausted, or a partition is missing
		return NotARow
	case state == "23505", state == "23P01":
		return DuplicateValue
	case state == "23502", state == "23514", state == "44000", strings.HasPrefix(state, "22"):
		return InvalidValue
	case strings.HasPrefix(state, "23"):
		return BrokenReference
	case slices.Contains(postgresValueErrors, routine), slices.Contains(postgresValueErrors, Field(err, "File")):
		return InvalidValue
	}
	return NotARow
}

// MySQLNumber returns the number of an error of MySQL, or 0.
func MySQLNumber(err error) uint16 {
	number, _ := Field(err, "Number").(uint16)
	return number
}

// MySQLOverflow is ER_DATA_OUT_OF_RANGE.
const MySQLOverflow = 1690

func mysqlCause(number uint16, state string) Cause {
	switch number {
	case 1022, 1062, 1169, 1586, 1859:
		return DuplicateValue
	case 1216, 1217, 1451, 1452, 1761, 1762:
		return BrokenReference
	case 1048, 1263, 1369, 3819, 4025, // NOT NULL, CHECK OPTION and CHECK, whose number in MariaDB is 4025
		1118, 1264, 1265, 1292, 1365, 1367, 1406, 1411, 1441, 1525, MySQLOverflow, // sizes, numbers and times
		1300, 1366, 3854, 3988, // character sets
		1416, 3037, 3616, 3617, 3643, // geometries
		3140, 3141, 3150, 3151, 3157, // JSON
		3751, 3752, 3903, 3904, 3905, 3906, 3907: // functional indexes
		return InvalidValue
	case 1644: // the SIGNAL of a trigger
		if strings.HasPrefix(state, "22") || strings.HasPrefix(state, "23") {
			return InvalidValue
		}
	}
	return NotARow
}

// SQLiteCode returns the extended result code of an error of SQLite, or 0.
func SQLiteCode(err error) int {
	var withCode interface{ Code() int } // modernc.org/sqlite
	if errors.As(err, &withCode) {
		return withCode.Code()
	}
	if code := reflect.ValueOf(Field(err, "ExtendedCode")); code.CanInt() { // github.com/mattn/go-sqlite3
		return int(code.Int())
	}
	return 0
}

// SQLiteError is the code of an invalid statement.
const SQLiteError = 1

var sqliteCauses = map[int]Cause{
	18: InvalidValue, 20: InvalidValue, // TOOBIG, MISMATCH
	275: InvalidValue, 1299: InvalidValue, 3091: InvalidValue, // CONSTRAINT_CHECK, _NOTNULL, _DATATYPE
	1555: DuplicateValue, 2067: DuplicateValue, 2579: DuplicateValue, // CONSTRAINT_PRIMARYKEY, _UNIQUE, _ROWID
	787: BrokenReference, 1811: BrokenReference, // CONSTRAINT_FOREIGNKEY, and _TRIGGER, which includes RESTRICT
}
