package sqlio

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/millrace/millrace/internal/sinkcontract/rejection"
	"github.com/millrace/millrace/io/internal/dbcatalog"
	"github.com/millrace/millrace/io/internal/dberror"
)

// A causedError has a cause that its code does not show.
type causedError struct {
	error
	cause dberror.Cause
}

func (e causedError) Unwrap() error { return e.error }

// causeOf returns the cause of an error from an [Apply].
func causeOf(err error) dberror.Cause {
	if known, ok := errors.AsType[causedError](err); ok {
		return known.cause
	}
	switch {
	case errors.As(err, new(misuseError)), errors.As(err, new(interface{ NoDeadLetter() })):
		return dberror.NotARow
	case rejection.IsMarked(err):
		return dberror.InvalidValue
	}
	return dberror.CauseOf(err)
}

// refineCause corrects the cause of an error of the upsert statement.
func (p *upsertPlan) refineCause(err error) error {
	switch {
	case err == nil:
		return nil
	case dberror.MySQLNumber(err) == dberror.MySQLOverflow && strings.Contains(err.Error(), "~"): // the message quotes the guard in onConflict
		return causedError{errors.New("a row conflicts with the row of another key in a unique index that differs from the key; use the columns of that index as the key, drop the index, or correct the stored row"), dberror.DuplicateValue}
	case dberror.SQLState(err) == insufficientPrivilege && p.lacksPolicy():
		return causedError{fmt.Errorf("%w; this user needs row-level security policies for SELECT, INSERT and UPDATE", err), dberror.NotARow}
	}

	// A NULL in a column that the sink does not write would reject every new row.
	name := dberror.Field(err, "ColumnName", "Column")
	if dberror.SQLState(err) == "23502" && slices.ContainsFunc(p.unwritten, func(c dbcatalog.Column) bool { return c.Name == name }) {
		return causedError{err, dberror.NotARow}
	}
	return err
}

const insufficientPrivilege = "42501"

// lacksPolicy reports whether row-level security refuses rows whatever their values.
func (p *upsertPlan) lacksPolicy() bool {
	s := p.security
	return s.DeniesAll(dbcatalog.Insert) || p.onConflict != "" && (s.DeniesAll(dbcatalog.Select) || s.DeniesAll(dbcatalog.Update))
}
