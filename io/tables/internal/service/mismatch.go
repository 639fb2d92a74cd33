package service

import (
	"fmt"
	"slices"

	"github.com/millrace/millrace/internal/sql/script"
)

// A DeclarationError means that the declaration of a table does not settle how to read or write valid messages. The
// option on_error does not apply to it, because the job could skip every message.
type DeclarationError struct{ error }

func (e DeclarationError) Unwrap() error { return e.error }

// Unsettled formats a [DeclarationError].
func Unsettled(format string, args ...any) error {
	return DeclarationError{fmt.Errorf(format, args...)}
}

// Mismatch returns the [DeclarationError] for a column that the option lenient_columns would accept.
func Mismatch(column, problem, remedy string) error {
	return Unsettled("column %s: %s; %s, or accept that with lenient_columns = '%s'", column, problem, remedy, column)
}

// LenientColumns reports for each column whether the option lenient_columns lists it.
func LenientColumns(t *script.Table) []bool {
	isLenient := make([]bool, len(t.Columns))
	for _, name := range List(t.Text("lenient_columns", "")) {
		i := slices.Index(Names(t), name)
		if i < 0 {
			t.Fail("lenient_columns", "option lenient_columns names column %s, which table %s lacks", name, t.Name)
		}
		isLenient[i] = true
	}
	return isLenient
}
