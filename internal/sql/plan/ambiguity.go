package plan

import (
	"time"
	"unsafe"

	"github.com/millrace/millrace/internal/sql/expr"
	"github.com/millrace/millrace/internal/sql/syntax"
	"github.com/millrace/millrace/internal/sql/value"
)

// An Ambiguity is a column whose name two fields of a Go type have. It has the value of the first, and reading it fails
// if the second differs. The numbers are indexes of columns, and First and Second are implicit.
type Ambiguity struct{ Column, First, Second int }

// checkAmbiguities makes the ambiguous columns of t fail in r if their fields differ. The columns are those of a scan.
// If r reads stored rows, they are the values of pairs.
func (r *relation) checkAmbiguities(t *Table, columns []*expr.Column, isStored bool) {
	for _, a := range t.Ambiguous {
		column := r.columns[columns[a.Column]]
		first := column.eval
		second := r.columns[columns[a.Second]].eval
		equal := equality(t.Columns[a.First].Type, t.Columns[a.Second].Type)
		column.eval = func(p unsafe.Pointer) value.Value {
			v := first(p)
			if isStored && (*Pair)(p).Value.Len() <= a.Second {
				return v
			}
			if other := second(p); !equal(v, other) {
				a.fail(t, v, other)
			}
			return v
		}
		column.isVector = false
		column.field = Field{}
		r.columns[columns[a.Column]] = column
	}
}

func (a Ambiguity) fail(t *Table, v, other value.Value) {
	first := t.Columns[a.First]
	second := t.Columns[a.Second]
	value.Fail("column %s of %s is ambiguous: the key has %s, and the value has %s; write %s or %s", syntax.Quote(t.Columns[a.Column].Name), t.Name,
		value.Literal(first.Type, v), value.Literal(second.Type, other), syntax.Quote(first.Name), syntax.Quote(second.Name))
}

// equality returns the function that compares values of two types. Values of different types are equal if their texts are.
func equality(t, u value.Type) func(a, b value.Value) bool {
	compare := value.Comparer(t)
	isComparable := t.Equal(u) || t.Kind.IsInteger() && u.Kind.IsInteger()
	return func(a, b value.Value) bool {
		switch {
		case a.Null || b.Null:
			return a.Null == b.Null
		case isComparable:
			return compare(a, b) == 0
		}
		return value.Format(t, a, time.UTC) == value.Format(u, b, time.UTC)
	}
}

// bindImplicit makes r read the implicit columns of t from its stored rows, which are the values of pairs. A row lacks
// them if it was stored before the table had them, until its source emits it again.
func (r *relation) bindImplicit(t *Table, columns []*expr.Column) {
	for _, a := range t.Ambiguous {
		r.columns[columns[a.First]] = r.columns[columns[a.Column]]
		name := t.Columns[a.Second].Name
		r.columns[columns[a.Second]] = compiledColumn{eval: func(p unsafe.Pointer) value.Value {
			row := (*Pair)(p).Value
			if row.Len() <= a.Second {
				value.Fail("a stored row of %s lacks column %s; to read the rows again, run the job without a use of that column, "+
					"with a new name for the table's source (model.Name) and -allow-dropped-state, which drops the source's position; "+
					"once the source has caught up, use the column; other consumers of the source receive its rows again too", t.Name, name)
			}
			return row.Get(a.Second)
		}}
	}
}
