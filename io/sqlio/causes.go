package sqlio

import (
	"errors"
	"regexp"
	"slices"
	"strings"

	"github.com/millrace/millrace/internal/sinkcontract/rejection"
)

// This file decides whether a row has caused an error. It lists the errors that rows cause, so that an unknown error
// never quarantines a row. Because the package imports no driver, it recognizes some errors by their text.

// A cause is the reason why a statement has failed.
type cause uint8

const (
	notARow         cause = iota // an outage, a missing table, a lack of privileges, or anything unknown
	invalidValue                 // a value that the table does not admit
	nullValue                    // NULL in a NOT NULL column
	duplicateValue               // a violation of a unique index or an exclusion constraint
	brokenReference              // a violation of a foreign key
	collidingKeys                // a statement affects one row twice
)

// A causedError has a cause that its text does not show.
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
	if errors.As(err, new(misuseError)) || errors.As(err, new(interface{ NoDeadLetter() })) {
		return notARow
	}
	if rejection.IsMarked(err) {
		return invalidValue
	}

	text := err.Error()
	if strings.Contains(text, "the table millrace_commits") {
		return notARow
	}
	if state := sqlStateOf(err); state != "" {
		return postgresCause(state, text)
	}
	if number := mysqlErrorNumber.FindStringSubmatch(text); number != nil {
		return mysqlCauses[number[1]]
	}
	for _, m := range messageCauses {
		if m.pattern.MatchString(text) {
			return m.cause
		}
	}
	return notARow
}

const exclusionViolation = "23P01"

// sqlStateOf returns the code of an error of PostgreSQL, or "".
func sqlStateOf(err error) string {
	var withState interface{ SQLState() string }
	if errors.As(err, &withState) {
		return withState.SQLState()
	}
	return ""
}

func postgresCause(state, text string) cause {
	switch {
	case state == "2200H": // a sequence is exhausted
		return notARow
	case state == "23514" && strings.Contains(text, "no partition of relation"): // like a missing table
		return notARow
	case state == "21000":
		return collidingKeys
	case state == "44000": // the CHECK OPTION of a view
		return invalidValue
	case (state == "42601" || state == "42622") && inputSyntaxError.MatchString(text):
		return invalidValue
	case state == "23502":
		return nullValue
	case state == "23514", strings.HasPrefix(state, "22"), state == "54000" && strings.Contains(text, "index row"):
		return invalidValue
	case state == "23505", state == exclusionViolation:
		return duplicateValue
	case strings.HasPrefix(state, "23"):
		return brokenReference
	}
	return notARow
}

// inputSyntaxError matches the types that report an invalid value with the codes of an invalid statement.
var inputSyntaxError = regexp.MustCompile(`\b(ltree|lquery|ltxtquery) syntax error|syntax error in (tsvector|tsquery|hstore)|label string is too long|of jsonpath input`)

var mysqlErrorNumber = regexp.MustCompile(`\bError (\d{4})(?: \(\w{5}\))?: `)

var mysqlCauses = map[string]cause{
	"1048": nullValue,       // ER_BAD_NULL_ERROR
	"1062": duplicateValue,  // ER_DUP_ENTRY
	"1264": invalidValue,    // ER_WARN_DATA_OUT_OF_RANGE
	"1265": invalidValue,    // WARN_DATA_TRUNCATED
	"1292": invalidValue,    // ER_TRUNCATED_WRONG_VALUE
	"1366": invalidValue,    // ER_TRUNCATED_WRONG_VALUE_FOR_FIELD
	"1406": invalidValue,    // ER_DATA_TOO_LONG
	"1451": brokenReference, // ER_ROW_IS_REFERENCED_2
	"1452": brokenReference, // ER_NO_REFERENCED_ROW_2
	"3140": invalidValue,    // ER_INVALID_JSON_TEXT
	"3819": invalidValue,    // ER_CHECK_CONSTRAINT_VIOLATED
	"4025": invalidValue,    // ER_CONSTRAINT_FAILED, in MariaDB
}

var messageCauses = []struct {
	pattern *regexp.Regexp
	cause   cause
}{
	// SQLite
	{regexp.MustCompile(`NOT NULL constraint failed`), nullValue},
	{regexp.MustCompile(`UNIQUE constraint failed`), duplicateValue},
	{regexp.MustCompile(`FOREIGN KEY constraint failed`), brokenReference},
	{regexp.MustCompile(`CHECK constraint failed|datatype mismatch|cannot store \w+ value in \w+ column|string or blob too big`), invalidValue},
	// pgx and database/sql check the range of a number before they send it.
	{regexp.MustCompile(`failed to encode args.* is (greater than maximum|less than minimum) value|uint64 values with high bit set`), invalidValue},
}

// exemptUnwrittenColumn marks a NOT NULL violation as not caused by a row, unless it names a column that the sink
// writes. Another column would reject every new row.
func (p *upsertPlan) exemptUnwrittenColumn(err error) error {
	if causeOf(err) != nullValue {
		return err
	}
	text := err.Error()
	isNamed := func(quoted string) bool {
		name := regexp.QuoteMeta(quoted[1 : len(quoted)-1])
		return regexp.MustCompile(`(?i)column ["']` + name + `["']|failed: .*\.` + name + `( \(\d+\))?$`).MatchString(text)
	}
	if !namesColumn.MatchString(text) || slices.ContainsFunc(p.quotedFieldColumns, isNamed) {
		return err
	}
	return causedError{err, notARow}
}

// namesColumn matches a NOT NULL violation that names its column. That of a PostgreSQL domain does not.
var namesColumn = regexp.MustCompile(`(?i)column ["']|constraint failed: `)
