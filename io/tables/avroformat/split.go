package avroformat

import (
	"encoding/binary"
	"math"
	"slices"
	"time"
	"unicode/utf8"

	"github.com/millrace/millrace/internal/sql/value"
	"github.com/millrace/millrace/internal/util/columnname"
	"github.com/millrace/millrace/io/tables/internal/logical"
	"github.com/millrace/millrace/io/tables/internal/schemas"
	"github.com/millrace/millrace/io/tables/internal/service"
)

// This file converts the scalar fields of a record to the values of their columns, without JSON.

// A scalarReader consumes a field, and returns the value that its column would read from the field's JSON. It reports false,
// or calls [value.Fail], for an invalid value.
type scalarReader func(*reader) (value.Value, bool)

// A splitter implements [schemas.Splitter].
type splitter struct {
	root   *node
	fields []splitField

	reader reader
	cells  []service.Cell
	rest   []byte
}

type splitField struct {
	// read is nil for a field that is converted to JSON.
	read scalarReader
	// column is -1 if the table does not declare the field.
	column int
}

// NewSplitter implements [schemas.SplittingCodec].
func (c codec) NewSplitter(columns []schemas.Column, zone *time.Location) schemas.Splitter {
	if c.root.kind != recordKind || c.root.meaning != plain || c.root.label != "" {
		return nil
	}
	s := &splitter{root: c.root}
	matched := 0
	for i, f := range c.root.Fields {
		n := c.root.children[i]
		at := slices.IndexFunc(columns, func(c schemas.Column) bool { return c.Name == f.Name })
		if at >= 0 {
			s.fields = append(s.fields, splitField{converterOf(n, &columns[at].Type, zone), columns[at].Position})
			matched++
			continue
		}

		// Without the exact field in the JSON, a similar one would be taken for its column.
		if slices.ContainsFunc(columns, func(c schemas.Column) bool { return columnname.Fold(c.Name) == columnname.Fold(f.Name) }) {
			return nil
		}
		s.fields = append(s.fields, splitField{skipperOf(n), -1})
	}

	// The error for a missing column depends on the names of all fields.
	if matched < len(columns) {
		return nil
	}
	if len(columns) > 0 {
		s.cells = make([]service.Cell, columns[len(columns)-1].Position+1)
	}
	return s
}

// Split implements [schemas.Splitter].
func (s *splitter) Split(data []byte) (cells []service.Cell, rest []byte, ok bool) {
	var err error // AppendJSON repeats it
	defer value.Catch(&err)

	r := &s.reader
	*r = newReader(data)
	b := append(s.rest[:0], '{')
	for i, f := range s.fields {
		if f.read == nil {
			b = append(logical.Separate(b), s.root.keys[i]...)
			b = r.value(b, s.root.children[i], 1)
			continue
		}
		v, isValid := f.read(r)
		if !isValid {
			return nil, nil, false
		}
		if f.column >= 0 {
			s.cells[f.column] = service.Cell{Value: v, IsSet: true}
		}
	}
	s.rest = append(b, '}')
	return s.cells, s.rest, len(r.rest) == 0 && r.mismatch == nil
}

// converterOf returns the reader of a field for a column of type t, or nil if the field must be converted to JSON.
func converterOf(n *node, t *value.Type, zone *time.Location) scalarReader {
	isInteger := n.kind == intKind || n.kind == longKind
	switch {
	case n.kind == nullKind:
		return readNull
	case n.kind == unionKind:
		return unionReader(n, func(branch *node) scalarReader { return converterOf(branch, t, zone) })
	case n.kind == booleanKind && t.Kind == value.Bool:
		return readBoolean
	case isInteger && n.time.Unit == 0 && t.Kind.IsInteger():
		return func(r *reader) (value.Value, bool) { return value.CheckInt(t.Kind, r.long()), true }
	case isInteger && n.time.Kind == t.Kind && t.Kind.IsTime():
		return func(r *reader) (value.Value, bool) {
			micros, ok := n.time.Micros(r.long())
			return value.Value{N: micros}, ok && value.IsInTimeRange(micros)
		}
	case n.kind == floatKind && t.Kind == value.Real:
		return readFloat
	case n.kind == doubleKind && t.Kind == value.Double:
		return readDouble
	case n.meaning == decimal && t.Kind == value.Numeric && 0 <= n.Scale && n.Scale <= value.MaxScale:
		return decimalReader(n, t)
	case n.kind == stringKind && n.meaning == plain && !t.Kind.IsJSON():
		return func(r *reader) (value.Value, bool) { return parseText(t, value.View(r.bytes()), zone) }
	case n.kind == enumKind && !t.Kind.IsJSON():
		return func(r *reader) (value.Value, bool) { return parseText(t, n.Symbols[r.index(len(n.Symbols))], zone) }
	}
	return nil
}

// skipperOf returns a reader that only checks a field, or nil if the field must be converted to JSON for that.
func skipperOf(n *node) scalarReader {
	switch {
	case n.kind == nullKind:
		return readNull
	case n.kind == unionKind:
		return unionReader(n, skipperOf)
	case n.kind == booleanKind:
		return readBoolean
	case (n.kind == intKind || n.kind == longKind) && n.connectName != logical.MicroDuration:
		return func(r *reader) (value.Value, bool) { return value.Value{N: r.long()}, true }
	case n.kind == floatKind:
		return readFloat
	case n.kind == doubleKind:
		return readDouble
	case n.kind == stringKind && n.meaning == plain:
		return func(r *reader) (value.Value, bool) { return value.Null, utf8.Valid(r.bytes()) }
	case n.kind == bytesKind, n.kind == fixedKind:
		return func(r *reader) (value.Value, bool) {
			r.binary(n)
			return value.Null, true
		}
	}
	return nil
}

// unionReader returns nil unless each branch has a reader.
func unionReader(n *node, readerOf func(*node) scalarReader) scalarReader {
	var branches []scalarReader
	for _, child := range n.children {
		read := readerOf(child)
		if read == nil {
			return nil
		}
		branches = append(branches, read)
	}
	return func(r *reader) (value.Value, bool) { return branches[r.index(len(branches))](r) }
}

func readNull(*reader) (value.Value, bool) { return value.Null, true }

func readBoolean(r *reader) (value.Value, bool) { return value.OfBool(r.take(1)[0] == 1), true }

func readFloat(r *reader) (value.Value, bool) {
	return ofFloat(value.Real, float64(math.Float32frombits(binary.LittleEndian.Uint32(r.take(4)))))
}

func readDouble(r *reader) (value.Value, bool) {
	return ofFloat(value.Double, math.Float64frombits(binary.LittleEndian.Uint64(r.take(8))))
}

// ofFloat gives every NaN the bits that parsing its text does.
func ofFloat(k value.Kind, f float64) (value.Value, bool) {
	if math.IsNaN(f) {
		return parseText(new(k.Type()), "NaN", nil)
	}
	return value.OfFloat(f), true
}

func decimalReader(n *node, t *value.Type) scalarReader {
	return func(r *reader) (value.Value, bool) {
		data := r.binary(n)
		if unscaled, fits := logical.Int64(data); fits {
			return value.FitNumeric(*t, value.Value{N: unscaled, Aux: int32(n.Scale)}), true
		}
		v, err := value.ParseInput(*t, value.View(logical.AppendDecimal(nil, data, int64(n.Scale))), nil)
		return v, err == nil
	}
}

func parseText(t *value.Type, text string, zone *time.Location) (value.Value, bool) {
	if !utf8.ValidString(text) {
		return value.Null, false
	}
	if v, ok := service.ParseUsual(t, text); ok {
		return v, true
	}
	v, err := value.ParseInput(*t, text, zone)
	return v, err == nil
}
