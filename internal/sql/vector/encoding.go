package vector

import (
	"math"

	"github.com/millrace/millrace/internal/sql/value"
)

// An Encoder converts vectors to rows.
type Encoder struct {
	Types []value.Type
	// IsKey is set if equal values must have equal bytes.
	IsKey bool

	bytes []byte
	// starts has the offset in bytes of each row and of the end, and filled the size of each row so far.
	starts, filled []int
	rows           []value.Row
}

// Encode returns the n rows of the columns. Their bytes are overwritten by the next call, so the caller copies what it keeps.
func (e *Encoder) Encode(columns []Vector, n int) []value.Row {
	e.starts = Resize(e.starts, n+1)
	e.starts[0] = 0
	if e.measure(columns, n) {
		e.encodeByColumn(columns, n)
	} else {
		e.encodeByRow(columns, n)
	}

	e.rows = Resize(e.rows, n)
	all := value.Row(value.View(e.bytes))
	for i := range e.rows {
		e.rows[i] = all[e.starts[i]:e.starts[i+1]]
	}
	return e.rows
}

// CloneAll returns a copy of the rows of the last call of Encode, one after the other.
func (e *Encoder) CloneAll() value.Row { return value.Row(e.bytes) }

// measure sets the start of each row, and reports whether it could do so without encoding the values.
func (e *Encoder) measure(columns []Vector, n int) bool {
	e.filled = Resize(e.filled, n)
	sizes := e.filled
	clear(sizes)
	for c := range columns {
		v := &columns[c]
		if v.Values != nil || v.Scale > value.MaxSlotScale || e.IsKey && !e.Types[c].Kind.IsNormal() {
			return false
		}
		nulls := v.Nulls
		for i, text := range v.Texts {
			if nulls == nil || !nulls[i] {
				sizes[i] += len(text)
			}
		}
	}

	fixed := value.SlotBytes(len(columns))
	end := 0
	ends := e.starts[1:][:n]
	for i, size := range sizes {
		end += fixed + size
		ends[i] = end
		sizes[i] = fixed
	}
	return end < math.MaxInt32 // value.Set reports a row that is too large
}

func (e *Encoder) encodeByColumn(columns []Vector, n int) {
	e.bytes = Resize(e.bytes, e.starts[n])
	for c := range columns {
		v := &columns[c]
		if v.Texts != nil {
			e.encodeTexts(c, v.Texts, v.Nulls)
		} else {
			e.encodeWords(c, value.WordTag(e.Types[c].Kind, v.Scale), v.Words)
		}
		for i, isNull := range v.Nulls {
			if isNull {
				value.SetNull(e.bytes[e.starts[i]:], c)
			}
		}
	}
}

func (e *Encoder) encodeWords(column int, tag byte, words []int64) {
	slots := e.bytes[value.SlotBytes(column):]
	for i, start := range e.starts[:len(words)] {
		value.SetTagged(slots[start:], tag, words[i])
	}
}

func (e *Encoder) encodeTexts(column int, texts []string, nulls []bool) {
	bytes := e.bytes
	filled := e.filled[:len(texts)]
	for i, start := range e.starts[:len(texts)] {
		if nulls == nil || !nulls[i] {
			value.SetText(bytes[start:], column, filled[i], texts[i])
			filled[i] += len(texts[i])
		}
	}
}

func (e *Encoder) encodeByRow(columns []Vector, n int) {
	b := e.bytes[:0]
	for i := range n {
		start := len(b)
		b = value.StartRow(b, len(columns))
		for c := range columns {
			v := columns[c].At(i)
			if e.IsKey && !v.Null {
				v = value.Normalize(e.Types[c], v)
			}
			b = value.Set(b, start, c, e.Types[c].Kind, v)
		}
		e.starts[i+1] = len(b)
	}
	e.bytes = b
}

// A Decoder converts rows to vectors.
type Decoder struct {
	Types    []value.Type
	builders []Builder
}

// AppendColumns appends a vector for each column of the rows; see [Builder.Decode]. They are valid until the next call.
func (d *Decoder) AppendColumns(columns []Vector, rows []value.Row) []Vector {
	d.builders = Resize(d.builders, len(d.Types))
	for c := range d.Types {
		columns = append(columns, *d.builders[c].Decode(d.Types[c].Kind, rows, c))
	}
	return columns
}
