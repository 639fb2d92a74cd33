package plan

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"unsafe"

	"github.com/millrace/millrace/internal/sql/expr"
	"github.com/millrace/millrace/internal/sql/logical"
	"github.com/millrace/millrace/internal/sql/value"
	"github.com/millrace/millrace/internal/util/usercode"
)

// The remedy for a failing row of an updating input is to correct that row in its source, so its error must show the row
// in the terms of the script.

// namingFailedRows returns a function like apply, whose errors show the row.
func (r *relation) namingFailedRows(apply func(unsafe.Pointer, *Pair) bool) func(unsafe.Pointer, *Pair) bool {
	describe := r.rowDescriber()
	return func(element unsafe.Pointer, out *Pair) (keep bool) {
		err := value.Try(func() { keep = apply(element, out) })
		if err != nil {
			panic(usercode.Failure{Err: fmt.Errorf("%s: %w", describe(element), err)})
		}
		return keep
	}
}

// A shownColumn is a column that an element of a relation stores.
type shownColumn struct {
	*expr.Column
	compiledColumn
}

// rowDescriber returns the function that describes an element of r, as in "row (id=2, cents=0) of table orders".
func (r *relation) rowDescriber() func(unsafe.Pointer) string {
	var columns []shownColumn
	for c, compiled := range r.columns {
		if c.Name != "" && !logical.IsPosition(c) && compiled.pending == nil && compiled.eval != nil {
			columns = append(columns, shownColumn{c, compiled})
		}
	}
	slices.SortFunc(columns, func(a, b shownColumn) int {
		return cmp.Or(cmp.Compare(r.indexInTable(a.Name), r.indexInTable(b.Name)), cmp.Compare(a.position, b.position), cmp.Compare(a.Name, b.Name))
	})
	suffix := ""
	if r.table != nil {
		suffix = " of table " + r.table.Name
	}

	return func(element unsafe.Pointer) string {
		var cells []string
		for _, c := range columns {
			// A column of a Go struct is converted when it is read, which may be what has failed.
			_ = value.Try(func() { cells = append(cells, c.Name+"="+expr.Shorten(value.Literal(c.Type, c.eval(element)))) })
		}
		return "row (" + strings.Join(cells, ", ") + ")" + suffix
	}
}

// indexInTable returns the position of a column in the table that r reads, or -1.
func (r *relation) indexInTable(name string) int {
	if r.table == nil {
		return -1
	}
	return slices.IndexFunc(r.table.Columns, func(f value.Field) bool { return f.Name == name })
}

// RejectingInvalid returns functions like those of the columns, which fail for a value that the source could not convert.
func RejectingInvalid(columns []expr.Eval, fields []value.Field) []expr.Eval {
	checked := make([]expr.Eval, len(columns))
	for i, eval := range columns {
		if eval == nil { // the column is not stored
			continue
		}
		checked[i] = func(p unsafe.Pointer) value.Value {
			v := eval(p)
			if v.IsInvalid() {
				value.Fail("column %s has a value that is not a valid %v, or is NULL although it is declared NOT NULL; correct the value, or declare the column with another type, such as text; "+
					"if the column was dropped from its source, remove it from the query; "+
					"if it has been added again, first run the former script with a new value of the table's option reread",
					fields[i].Name, fields[i].Type)
			}
			return v
		}
	}
	return checked
}
