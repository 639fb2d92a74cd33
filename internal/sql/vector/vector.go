// Package vector has the column batches on which SQL operators work within a stage. Rows remain the format of state and
// of exchanges.
//
// Invariant: the receiver of a batch does not change it, so batches may share vectors. The batches of a source never
// change. An operator reuses its vectors for its next batch, but not the bytes of their texts, so values may be retained.
package vector

import (
	"unsafe"

	"github.com/millrace/millrace/internal/sql/value"
	"github.com/millrace/millrace/model"
)

// BatchLen is the usual number of rows in a batch. The vectors of a typical query then fit the processor's L2 cache.
const BatchLen = 2048

// MaxBatchLen is the largest number of rows in a batch.
const MaxBatchLen = 1 << 16

// A Vector has one value for each row of a batch. Exactly one of Words, Texts and Values is set.
type Vector struct {
	// Words has [value.Value.N], for a kind that [value.Kind.IsWord], or for numerics that all have the same Scale.
	Words []int64
	Scale int32
	// Texts has [value.Value.S], for the kind Text.
	Texts []string
	// Nulls marks the NULL rows of Words or Texts, whose entries have no meaning. It may be nil if there are none.
	Nulls []bool
	// Values holds values of any kind, including NULL.
	Values []value.Value
}

// At returns the value of row i.
func (v *Vector) At(i int) value.Value {
	switch {
	case v.Nulls != nil && v.Nulls[i]:
		return value.Null
	case v.Words != nil:
		return value.Value{N: v.Words[i], Aux: v.Scale}
	case v.Texts != nil:
		return value.Value{S: v.Texts[i]}
	}
	return v.Values[i]
}

// IsNull reports whether row i is NULL.
func (v *Vector) IsNull(i int) bool {
	return v.Nulls != nil && v.Nulls[i] || v.Values != nil && v.Values[i].Null
}

// MayHaveNulls reports whether a row can be NULL.
func (v *Vector) MayHaveNulls() bool { return v.Nulls != nil || v.Values != nil }

// A Pair is two encoded rows, such as a key and its results.
type Pair = model.KV[value.Row, value.Row]

// A Batch is a list of rows that is stored by column. It has at least one row, and may have no columns.
type Batch struct {
	Len     int
	Columns []Vector
	// Pairs replaces Columns in the output of an operator that computes whole rows.
	Pairs []Pair
	// Elements replaces Columns in a batch of a stream. It points to an array of Go values of ElementSize bytes each.
	Elements    unsafe.Pointer
	ElementSize uintptr
	// Locate, if set, returns the place of a row in its input, such as "orders.parquet: row 12".
	Locate func(row int) string
}

// Element returns a pointer to a row of a batch that has Elements.
func (b *Batch) Element(row int) unsafe.Pointer {
	return unsafe.Add(b.Elements, uintptr(row)*b.ElementSize)
}

// A Cursor is a row of a batch. It is the element on which an expression is evaluated row by row.
type Cursor struct {
	Batch *Batch
	Row   int
}

// Column returns the function that reads column i at a pointer to a [Cursor].
func Column(i int) func(unsafe.Pointer) value.Value {
	return func(p unsafe.Pointer) value.Value {
		c := (*Cursor)(p)
		return c.Batch.Columns[i].At(c.Row)
	}
}
