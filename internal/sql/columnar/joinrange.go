package columnar

import (
	"slices"
	"sort"
	"unsafe"

	"github.com/millrace/millrace/internal/sql/expr"
	"github.com/millrace/millrace/internal/sql/value"
	"github.com/millrace/millrace/internal/sql/vector"
	"github.com/millrace/millrace/internal/util/flat"
)

// A Range states that a pair can match only if a value of its build side is between two values of its probe side. The rows
// of each key are then sorted by that value, and a binary search finds the candidates. The join still tests its conditions
// on those, so the bounds are inclusive.
//
// Those conditions decide whether a query fails. A row for which a function of the range fails is therefore a candidate.
type Range struct {
	// Of computes the value at a pointer to the stored row of the build side.
	Of expr.Eval
	// Least and Most compute the bounds at a [vector.Cursor] in the input of the probe side. One of them may be nil.
	Least, Most expr.Eval
	Compare     func(a, b value.Value) int
}

// sortedRows has the rows of one key.
type sortedRows struct {
	rows []sortedRow
	// failed has the rows without a value.
	failed []flat.Ref
}

type sortedRow struct {
	value.Value
	ref flat.Ref
}

// sortRows replaces the chain of each key by its sorted rows. A row whose value is NULL matches nothing.
func (t *joinTable) sortRows(r *Range) {
	row := new(value.Row)
	for key := range t.entries.All {
		var s sortedRows
		for ref := t.next(key); ref != 0; ref = t.next(ref) {
			*row = t.row(ref)
			v, ok := try(r.Of, unsafe.Pointer(row))
			if !ok {
				s.failed = append(s.failed, ref)
			} else if !v.Null {
				s.rows = append(s.rows, sortedRow{v, ref})
			}
		}
		slices.SortFunc(s.rows, func(a, b sortedRow) int { return r.Compare(a.Value, b.Value) })
		t.entries.SetValue(key, uint32(len(t.sorted)))
		t.sorted = append(t.sorted, s)
	}
}

// try evaluates a function, and reports whether it exists and has succeeded.
func try(eval expr.Eval, p unsafe.Pointer) (v value.Value, ok bool) {
	if eval == nil {
		return v, false
	}
	err := value.Try(func() { v = eval(p) })
	return v, err == nil
}

// within returns the indexes of the rows between the bounds of a row of the probe side.
func (r *Range) within(rows []sortedRow, probe *vector.Cursor) (from, to int) {
	least, hasLeast := try(r.Least, unsafe.Pointer(probe))
	most, hasMost := try(r.Most, unsafe.Pointer(probe))
	if least.Null || most.Null || len(rows) == 0 {
		return 0, 0
	}

	// Most ranges are outside a block of a sorted input.
	if hasLeast && r.Compare(rows[len(rows)-1].Value, least) < 0 || hasMost && r.Compare(rows[0].Value, most) > 0 {
		return 0, 0
	}
	to = len(rows)
	if hasLeast {
		from = sort.Search(len(rows), func(i int) bool { return r.Compare(rows[i].Value, least) >= 0 })
	}
	if hasMost {
		to = sort.Search(len(rows), func(i int) bool { return r.Compare(rows[i].Value, most) > 0 })
	}
	return from, to
}
