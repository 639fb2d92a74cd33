package vector

import (
	"slices"

	"github.com/millrace/millrace/internal/sql/value"
)

// A Builder builds one vector after another in the same memory.
type Builder struct {
	// Vector is the latest result.
	Vector
	len    int
	words  []int64
	texts  []string
	nulls  []bool
	values []value.Value
}

// Resize returns a slice of length n, in the memory of s if that is large enough. Its content is arbitrary.
func Resize[T any](s []T, n int) []T { return slices.Grow(s[:0], n)[:n] }

// StartWords starts a vector of n words without NULLs, and returns them for the caller to set.
func (b *Builder) StartWords(n int, scale int32) []int64 {
	b.len = n
	b.words = Resize(b.words, n)
	b.Vector = Vector{Words: b.words, Scale: scale}
	return b.words
}

func (b *Builder) startTexts(n int) []string {
	b.len = n
	b.texts = Resize(b.texts, n)
	b.Vector = Vector{Texts: b.texts}
	return b.texts
}

func (b *Builder) startValues(n int) []value.Value {
	b.len = n
	b.values = Resize(b.values, n)
	b.Vector = Vector{Values: b.values}
	return b.values
}

// SetNull makes row i of a vector of words or texts NULL.
func (b *Builder) SetNull(i int) {
	if b.Nulls == nil {
		b.nulls = Resize(b.nulls, b.len)
		clear(b.nulls)
		b.Nulls = b.nulls
	}
	b.Nulls[i] = true
}

// AddNulls makes the rows NULL that are NULL in a vector of words or texts.
func (b *Builder) AddNulls(v *Vector) {
	for i, isNull := range v.Nulls {
		if isNull {
			b.SetNull(i)
		}
	}
}

// Fill builds a vector of n values of kind k. It calls the function once for each row, in order.
func (b *Builder) Fill(k value.Kind, n int, at func(i int) value.Value) *Vector {
	switch {
	case k == value.Numeric:
		b.fillNumerics(n, at)
	case k.IsWord():
		words := b.StartWords(n, 0)
		for i := range words {
			v := at(i)
			words[i] = v.N
			if v.Null {
				b.SetNull(i)
			}
		}
	case k == value.Text:
		texts := b.startTexts(n)
		for i := range texts {
			v := at(i)
			texts[i] = v.S
			if v.Null {
				b.SetNull(i)
			}
		}
	default:
		values := b.startValues(n)
		for i := range values {
			values[i] = at(i)
		}
	}
	return &b.Vector
}

// fillNumerics uses words until a number is too large for one, or has another scale.
func (b *Builder) fillNumerics(n int, at func(i int) value.Value) {
	words := b.StartWords(n, 0)
	hasScale := false
	for i := range words {
		v := at(i)
		words[i] = v.N
		switch {
		case v.Null:
			b.SetNull(i)
		case v.S != "", hasScale && v.Aux != b.Scale:
			b.continueWithValues(i, v, at)
			return
		default:
			b.Scale = v.Aux
			hasScale = true
		}
	}
}

// continueWithValues converts the words before row i to values, and adds v and the remaining rows.
func (b *Builder) continueWithValues(i int, v value.Value, at func(i int) value.Value) {
	earlier := b.Vector
	values := b.startValues(b.len)
	for j := range i {
		values[j] = earlier.At(j)
	}
	values[i] = v
	for j := i + 1; j < len(values); j++ {
		values[j] = at(j)
	}
}

// Gather builds a vector of the given rows of v.
func (b *Builder) Gather(v *Vector, rows []int32) *Vector {
	switch {
	case v.Words != nil:
		gather(b.StartWords(len(rows), v.Scale), v.Words, rows)
	case v.Texts != nil:
		gather(b.startTexts(len(rows)), v.Texts, rows)
	default:
		gather(b.startValues(len(rows)), v.Values, rows)
	}
	if v.Nulls != nil {
		b.nulls = Resize(b.nulls, len(rows))
		gather(b.nulls, v.Nulls, rows)
		b.Nulls = b.nulls
	}
	return &b.Vector
}

func gather[T any](to, from []T, rows []int32) {
	to = to[:len(rows)]
	for i, row := range rows {
		to[i] = from[row]
	}
}

// Decode builds a vector of one column of encoded rows. All columns of an empty row are NULL.
func (b *Builder) Decode(k value.Kind, rows []value.Row, column int) *Vector {
	if !k.IsWord() {
		return b.Fill(k, len(rows), func(i int) value.Value {
			if rows[i] == "" {
				return value.Null
			}
			return rows[i].Get(column)
		})
	}

	words := b.StartWords(len(rows), 0)
	for i, row := range rows {
		v := value.Null
		if row != "" {
			v = row.Word(column)
		}
		words[i] = v.N
		if v.Null {
			b.SetNull(i)
		}
	}
	return &b.Vector
}

// Repeat builds a vector of n copies of v. A builder must be used for only one such value, because it keeps the copies.
func (b *Builder) Repeat(k value.Kind, n int, v value.Value) Vector {
	if b.len < n {
		b.Fill(k, n, func(int) value.Value { return v })
	}
	return Vector{Words: prefix(b.Words, n), Scale: b.Scale, Texts: prefix(b.Texts, n), Nulls: prefix(b.Nulls, n), Values: prefix(b.Values, n)}
}

func prefix[T any](s []T, n int) []T {
	if s == nil {
		return nil
	}
	return s[:n]
}
