package plan

import (
	"slices"
	"unsafe"

	"github.com/millrace/millrace/internal/sql/expr"
	"github.com/millrace/millrace/internal/sql/physical"
	"github.com/millrace/millrace/internal/sql/value"
	"github.com/millrace/millrace/model"
)

// A StoredTable is a table whose connector stores the rows.
//
// After an edit has added a column, the earlier rows are shorter until the source has read them again. A query sees only the
// rows that have all its columns. To an edited query the table is therefore loading, while the others keep all their rows.
type StoredTable struct {
	// Rows has the current rows and their retractions. Their values may be invalid as in [Input.MayHaveInvalid].
	Rows model.PCollection[Pair]
	// Versions is set if a temporal join reads the table.
	Versions Upserts
	// Columns has the columns of a complete row. Every row has the first MinWidth.
	Columns  []value.Field
	MinWidth int
}

// Input returns s as the input of a table with the given columns.
func (s *StoredTable) Input(columns []value.Field) Input {
	evals := make([]expr.Eval, len(columns))
	for i, c := range columns {
		if position := s.positionOf(c); position >= 0 {
			evals[i] = s.column(position)
		}
	}
	input := InputOf(s.Rows, RejectingInvalid(evals, columns))
	input.stored = s
	return input
}

func (s *StoredTable) positionOf(c value.Field) int {
	return slices.IndexFunc(s.Columns, func(f value.Field) bool { return f.Name == c.Name })
}

// column returns the function that reads a column from the value of a Pair.
func (s *StoredTable) column(position int) expr.Eval {
	eval := RowColumn(unsafe.Offsetof(Pair{}.Value), position, s.Columns[position].Type.Kind)
	if position < s.MinWidth {
		return eval
	}

	// The description of a failing row also evaluates the columns that its query does not use.
	return func(p unsafe.Pointer) value.Value {
		if (*Pair)(p).Value.Len() <= position {
			value.Fail("internal error: column %s has not been read yet", s.Columns[position].Name)
		}
		return eval(p)
	}
}

// requiredWidth returns the length that a row must have for the scan n of t, or 0 if every row has it. The receiver may be nil.
func (s *StoredTable) requiredWidth(t *Table, n *physical.Node) (width int) {
	if s == nil {
		return 0
	}
	for i, c := range n.Logical.Defines {
		if position := s.positionOf(t.Columns[i]); n.Needed[c] && position >= s.MinWidth {
			width = max(width, position+1)
		}
	}
	return width
}

// withoutShortRows hides the rows of a stored table that have fewer columns than width.
func withoutShortRows(in Input, width int) Input {
	if width == 0 {
		return in
	}
	in.wrapsSelections = true
	filterMap := in.filterMap
	in.filterMap = func(fn func(unsafe.Pointer, *Pair) bool, opts ...model.Option) model.PCollection[Pair] {
		return filterMap(func(p unsafe.Pointer, out *Pair) bool { return (*Pair)(p).Value.Len() >= width && fn(p, out) }, opts...)
	}
	return in
}
