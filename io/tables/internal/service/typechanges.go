package service

import (
	"fmt"
	"slices"

	"github.com/millrace/millrace/internal/sql/script"
	"github.com/millrace/millrace/internal/sql/value"
	"github.com/millrace/millrace/internal/util/columnname"
	"github.com/millrace/millrace/transforms"
)

// This file detects a migration that changes the type of a column while the job runs. The values do not show it: '00501' is
// also a valid integer, and a value of another type would look like a bad row.

// ServerFields returns the current names and types of a table's columns.
func ServerFields(columns []ServerColumn, typeOf func(string) value.Type) (fields []value.Field) {
	for _, c := range columns {
		fields = append(fields, value.Field{Name: c.Name, Type: typeOf(c.Type)})
	}
	return fields
}

// CheckReadTypes returns an error if a source would misread one of the server's columns. A table that skips rows depends on
// all its columns.
func CheckReadTypes(t *script.Table, server []value.Field) error {
	return checkTypes(t, server, func(i int, now value.Type) bool {
		own := t.Columns[i].Type
		switch {
		case !t.Used[i] && !Skips(t), isExact(own) && isExact(now): // see CheckNumbers
			return true
		case t.Inferred:
			return false
		}
		return own.Kind == now.Kind || own.Kind == value.Text || own.Kind.IsNumber() && own.Kind != value.Real && now.Kind.IsNumber()
	})
}

// CheckWrittenTypes returns an error if a sink would round or convert values for a type that their column no longer has. A
// number that is too large for the former type fails by itself.
func CheckWrittenTypes(t *script.Table, omitted []string, server []value.Field) error {
	return checkTypes(t, server, func(i int, now value.Type) bool {
		own := t.Columns[i].Type
		keepsDigits := isUnconstrained(own) || !isUnconstrained(now) && now.Scale == own.Scale
		return slices.Contains(omitted, t.Columns[i].Name) || isExact(own) && isExact(now) && keepsDigits
	})
}

func isExact(t value.Type) bool { return t.Kind.IsInteger() || t.Kind == value.Numeric }

func isUnconstrained(t value.Type) bool { return t.Kind == value.Numeric && t.Precision == 0 }

func checkTypes(t *script.Table, server []value.Field, isHarmless func(column int, now value.Type) bool) error {
	for _, now := range server {
		i := slices.IndexFunc(t.Columns, func(c value.Field) bool { return c.Name == now.Name })
		if i < 0 && !t.Inferred {
			i = slices.IndexFunc(t.Columns, func(c value.Field) bool { return columnname.Similar(c.Name, now.Name) })
		}
		if i < 0 || t.Columns[i].Type.String() == now.Type.String() || isHarmless(i, now.Type) {
			continue
		}
		if slices.Contains(t.CaseInsensitive, now.Name) && now.Type.HasSubtype(value.Opaque) { // see InferColumns
			continue
		}
		remedy := "declare the column with that type, or as text"
		if t.Inferred {
			remedy = "start the job again, so that it takes the current types from the server"
		}
		err := fmt.Errorf("table %s: column %s now has the type %v instead of %v; %s", t.Name, now.Name, now.Type, t.Columns[i].Type, remedy)
		return transforms.NoDeadLetter(transforms.Permanent(err))
	}
	return nil
}
