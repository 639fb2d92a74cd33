package plan

import (
	"math"
	"unsafe"

	"github.com/millrace/millrace/internal/sql/expr"
	"github.com/millrace/millrace/internal/sql/vector"
)

// This file lets a selector read the fields of Go structs without calling the function of a column.

// A Field locates a column that an element holds as a plain word, and that is never NULL. The zero Field locates nothing.
type Field struct {
	Offset uintptr
	// Size is 8 for the bits of an int64, 4 for an int32, and 1 for a uint8.
	Size uint8
}

func (f Field) load(element unsafe.Pointer) int64 {
	p := unsafe.Add(element, f.Offset)
	switch f.Size {
	case 8:
		return *(*int64)(p)
	case 4:
		return int64(*(*int32)(p))
	}
	return int64(*(*uint8)(p))
}

// loadAll sets words to the field of the given rows of a batch of elements.
func (f Field) loadAll(words []int64, b *vector.Batch, rows []int32) {
	first, size := b.Elements, b.ElementSize
	for i, row := range rows[:len(words)] {
		words[i] = f.load(unsafe.Add(first, uintptr(row)*size))
	}
}

// fieldOf returns the field that has the values of e, or the zero Field.
func (r *relation) fieldOf(e *expr.Expr) Field {
	column := r.columns[e.Column]
	if column.pending != nil {
		return r.fieldOf(column.pending)
	}
	return column.field
}

// A fieldTest is the comparison of an integer field with a constant. It accepts the values from first to first + width,
// and wraps around at the largest integer.
type fieldTest struct {
	Field
	first, width uint64
}

func (t *fieldTest) accepts(element unsafe.Pointer) bool {
	return uint64(t.load(element))-t.first <= t.width
}

// cutFieldTests converts the first conditions to tests, as far as possible. Later conditions keep their order, because an
// earlier one may fail.
func (r *relation) cutFieldTests(conditions []*expr.Expr) (tests []fieldTest, rest []*expr.Expr) {
	for i, c := range conditions {
		test, ok := r.fieldTestOf(c)
		if !ok {
			return tests, conditions[i:]
		}
		tests = append(tests, test)
	}
	return tests, nil
}

func (r *relation) fieldTestOf(c *expr.Expr) (fieldTest, bool) {
	if len(c.Args) != 2 || !c.Args[1].IsConst() || c.Args[1].Value.Null {
		return fieldTest{}, false
	}
	field := r.fieldOf(c.Args[0])
	if field.Size == 0 || !c.Args[0].Type.Kind.IsInteger() || !c.Args[1].Type.Kind.IsInteger() {
		return fieldTest{}, false
	}

	between := func(first, last int64) fieldTest { return fieldTest{field, uint64(first), uint64(last - first)} }
	n := c.Args[1].Value.N
	switch c.Op {
	case "=":
		return between(n, n), true
	case "<>":
		return between(n+1, n-1), true
	case "<":
		return between(math.MinInt64, n-1), n != math.MinInt64
	case "<=":
		return between(math.MinInt64, n), true
	case ">":
		return between(n+1, math.MaxInt64), n != math.MaxInt64
	case ">=":
		return between(n, math.MaxInt64), true
	}
	return fieldTest{}, false
}
