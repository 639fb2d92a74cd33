package script

import (
	"fmt"
	"slices"

	"github.com/millrace/millrace/internal/resolved"
	"github.com/millrace/millrace/internal/sql/naming"
	"github.com/millrace/millrace/internal/sql/value"
	"github.com/millrace/millrace/internal/util/lists"
)

// A layout describes the rows of a table that its connector stores.
//
// Invariant: an edit only appends to stored, or widens its integers. An earlier row is therefore a prefix of a current one, and
// its length shows which columns it has.
type layout struct {
	// stored has the columns of a row. Some may have been dropped from the table since.
	stored []value.Field
	// firstColumns has all columns of the table when its state was created, and firstWidth is the length that stored had then.
	// The names of the transforms depend only on these fields.
	firstColumns []value.Field
	firstWidth   int
}

// newLayout returns the layout of a table without state. It includes the named columns, even if they are unused.
func (t *declaredTable) newLayout(retained []string) layout {
	l := layout{firstColumns: t.Columns}
	for i, c := range t.Columns {
		if !t.Inferred || t.Used[i] || slices.Contains(retained, c.Name) {
			l.stored = append(l.stored, c)
		}
	}
	l.firstWidth = len(l.stored)
	return l
}

// savedLayout inverts [layout.record].
func (t *declaredTable) savedLayout(saved resolved.Schema) layout {
	if w := saved.Widened; w != nil {
		return layout{stored: t.fieldsOf(w.Stored), firstColumns: t.fieldsOf(w.FirstColumns), firstWidth: w.FirstWidth}
	}
	columns := t.fieldsOf(saved.Columns)
	stored, _ := lists.Partition(columns, func(c value.Field) bool { return slices.Contains(saved.Stored, c.Name) })
	return layout{stored: stored, firstColumns: columns, firstWidth: len(stored)}
}

// record adds l to the schema of t.
func (l layout) record(t *Table, s *resolved.Schema) {
	s.Stored = fieldNames(l.stored)
	if l.isWidened() || !slices.Equal(columnsOf(l.firstColumns), columnsOf(t.Columns)) {
		s.Widened = &resolved.Widened{Stored: columnsOf(l.stored), FirstColumns: columnsOf(l.firstColumns), FirstWidth: l.firstWidth}
	}
}

func (l layout) isWidened() bool { return len(l.stored) > l.firstWidth }

// fits reports whether the stored columns that t still has can be read with their types in t.
func (l layout) fits(t *Table) bool {
	return !slices.ContainsFunc(l.stored, func(c value.Field) bool {
		i := fieldIndex(t.Columns, c)
		return i >= 0 && !isReadableAs(c.Type, t.Columns[i].Type)
	})
}

// isReadableAs reports whether each value of the stored type is also one of the current type, with the same encoding.
func isReadableAs(stored, current value.Type) bool {
	if stored.Kind.IsInteger() && current.Kind.IsInteger() {
		return stored.Kind <= current.Kind
	}
	return stored.String() == current.String()
}

// widenedFor appends the used columns of t that l lacks, and gives the others their types in t. The layout must fit t.
func (l layout) widenedFor(t *Table) layout {
	l.stored = slices.Clone(l.stored)
	for i, c := range t.Columns {
		if position := fieldIndex(l.stored, c); position >= 0 {
			l.stored[position] = c
		} else if t.Used[i] {
			l.stored = append(l.stored, c)
		}
	}
	return l
}

// signature returns the digest in the names of the transforms of t.
func (l layout) signature(t *Table) string {
	indexes := lists.Map(l.stored[:l.firstWidth], func(c value.Field) int { return fieldIndex(l.firstColumns, c) })
	return naming.Digest(fmt.Sprint(t.keyIn(l.firstColumns), l.firstColumns, t.Zone), fmt.Sprint("stored once ", indexes))
}

// keyIn returns the indexes of the primary key in another list of the table's columns.
func (t *Table) keyIn(columns []value.Field) []int {
	return lists.Map(t.Key, func(i int) int { return fieldIndex(columns, t.Columns[i]) })
}

// fieldIndex returns the index of the field with the name of c, or -1.
func fieldIndex(fields []value.Field, c value.Field) int {
	return slices.IndexFunc(fields, func(f value.Field) bool { return f.Name == c.Name })
}

func fieldNames(fields []value.Field) []string {
	return lists.Map(fields, func(c value.Field) string { return c.Name })
}
