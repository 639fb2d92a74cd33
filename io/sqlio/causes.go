package sqlio

import (
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strings"

	"github.com/millrace/millrace/internal/sinkcontract/rejection"
)

// This file decides whether a row has caused an error. It lists the errors that rows cause, so that an unknown error
// never quarantines a row. It reads their codes and fields, because a server translates its messages.

// A cause is the reason why a statement has failed.
type cause uint8

const (
	notARow         cause = iota // an outage, a missing table, a lack of privileges, or anything unknown
	invalidValue                 // a value that the table does not admit
	duplicateValue               // a violation of a unique index or an exclusion constraint
	brokenReference              // a violation of a foreign key
)

// A causedError has a cause that its code does not show.
type causedError struct {
	error
	cause cause
}

func (e causedError) Unwrap() error { return e.error }

// causeOf returns the cause of an error from an [Apply].
func causeOf(err error) cause {
	if known, ok := errors.AsType[causedError](err); ok {
		return known.cause
	}
	switch {
	case errors.As(err, new(misuseError)), errors.As(err, new(interface{ NoDeadLetter() })):
		return notARow
	case rejection.IsMarked(err):
		return invalidValue
	case mysqlNumberOf(err) != 0:
		return mysqlCause(mysqlNumberOf(err), fmt.Sprintf("%s", errorField(err, "SQLState")))
	case sqlStateOf(err) != "":
		return postgresCause(sqlStateOf(err), err)
	case sqliteCodeOf(err) != 0:
		return sqliteCauses[sqliteCodeOf(err)]
	case strings.Contains(err.Error(), "failed to encode args["), strings.Contains(err.Error(), "sql: converting argument"):
		return invalidValue // pgx or database/sql cannot convert a value; their errors have neither a type nor a translation
	}
	return notARow
}

// errorField returns a field of the driver's error within err, or nil. The package imports no driver, so it lacks their types.
func errorField(err error, names ...string) any {
	if v := reflect.Indirect(reflect.ValueOf(err)); v.Kind() == reflect.Struct {
		for _, name := range names {
			if f, ok := v.Type().FieldByName(name); ok && len(f.Index) == 1 {
				return v.Field(f.Index[0]).Interface()
			}
		}
	}
	causes := []error{errors.Unwrap(err)}
	if joined, ok := err.(interface{ Unwrap() []error }); ok {
		causes = joined.Unwrap()
	}
	for _, cause := range causes {
		if cause != nil && errorField(cause, names...) != nil {
			return errorField(cause, names...)
		}
	}
	return nil
}

// sqlStateOf returns the code of an error of PostgreSQL, or "".
func sqlStateOf(err error) string {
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

func postgresCause(state string, err error) cause {
	routine := errorField(err, "Routine")
	switch {
	case state == "2200H", routine == "ExecFindPartition": // a sequence is exhausted, or a partition is missing
		return notARow
	case state == "23505", state == "23P01":
		return duplicateValue
	case state == "23502", state == "23514", state == "44000", strings.HasPrefix(state, "22"):
		return invalidValue
	case strings.HasPrefix(state, "23"):
		return brokenReference
	case slices.Contains(postgresValueErrors, routine), slices.Contains(postgresValueErrors, errorField(err, "File")):
		return invalidValue
	}
	return notARow
}

// mysqlNumberOf returns the number of an error of MySQL, or 0.
func mysqlNumberOf(err error) uint16 {
	number, _ := errorField(err, "Number").(uint16)
	return number
}

const mysqlOverflow = 1690

func mysqlCause(number uint16, state string) cause {
	switch number {
	case 1022, 1062, 1169, 1586, 1859:
		return duplicateValue
	case 1216, 1217, 1451, 1452, 1761, 1762:
		return brokenReference
	case 1048, 1263, 1369, 3819, 4025, // NOT NULL, CHECK OPTION and CHECK, whose number in MariaDB is 4025
		1118, 1264, 1265, 1292, 1365, 1367, 1406, 1411, 1441, 1525, mysqlOverflow, // sizes, numbers and times
		1300, 1366, 3854, 3988, // character sets
		1416, 3037, 3616, 3617, 3643, // geometries
		3140, 3141, 3150, 3151, 3157, // JSON
		3751, 3752, 3903, 3904, 3905, 3906, 3907: // functional indexes
		return invalidValue
	case 1644: // the SIGNAL of a trigger
		if strings.HasPrefix(state, "22") || strings.HasPrefix(state, "23") {
			return invalidValue
		}
	}
	return notARow
}

// sqliteCodeOf returns the extended result code of an error of SQLite, or 0.
func sqliteCodeOf(err error) int {
	var withCode interface{ Code() int } // modernc.org/sqlite
	if errors.As(err, &withCode) {
		return withCode.Code()
	}
	if code := reflect.ValueOf(errorField(err, "ExtendedCode")); code.CanInt() { // github.com/mattn/go-sqlite3
		return int(code.Int())
	}
	return 0
}

const sqliteError = 1 // an invalid statement

var sqliteCauses = map[int]cause{
	18: invalidValue, 20: invalidValue, // TOOBIG, MISMATCH
	275: invalidValue, 1299: invalidValue, 3091: invalidValue, // CONSTRAINT_CHECK, _NOTNULL, _DATATYPE
	1555: duplicateValue, 2067: duplicateValue, 2579: duplicateValue, // CONSTRAINT_PRIMARYKEY, _UNIQUE, _ROWID
	787: brokenReference, 1811: brokenReference, // CONSTRAINT_FOREIGNKEY, and _TRIGGER, which includes RESTRICT
}

// refineCause corrects the cause of an error of the upsert statement.
func (p *upsertPlan) refineCause(err error) error {
	switch {
	case err == nil:
		return nil
	case mysqlNumberOf(err) == mysqlOverflow && strings.Contains(err.Error(), "~"): // the message quotes the guard in onConflict
		return causedError{errors.New("a row conflicts with the row of another key in a unique index that differs from the key; use the columns of that index as the key, drop the index, or correct the stored row"), duplicateValue}
	}

	// A NULL in a column that the sink does not write would reject every new row.
	name := errorField(err, "ColumnName", "Column")
	if sqlStateOf(err) == "23502" && slices.ContainsFunc(p.unwritten, func(c column) bool { return c.name == name }) {
		return causedError{err, notARow}
	}
	return err
}
