package parquetio

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"math"
	"reflect"
	"strconv"
	"time"
	"unicode/utf8"
	"unsafe"

	"github.com/parquet-go/parquet-go"
	"github.com/parquet-go/parquet-go/format"

	"github.com/millrace/millrace/io/internal/filesource"
	"github.com/millrace/millrace/io/internal/records"
	"github.com/millrace/millrace/io/internal/wording"
)

// Records reads files without a row type, for the file connector of SQL. Programs use [Source].
//
// Not for users.
func Records(pattern string, opts Options[struct{}]) records.Input[records.Parquet] {
	files, p := readPlanOf(reflect.TypeFor[records.Cell](), pattern, false, Options[any]{
		Follow: opts.Follow, AllowNoFiles: opts.AllowNoFiles, MaxRowBytes: opts.MaxRowBytes, MaxPageBytes: opts.MaxPageBytes, IgnoreTableLog: opts.IgnoreTableLog,
	})
	files.Check = nil
	files.Options.Text.Language = wording.SQL
	p.limits.language = wording.SQL
	return records.Input[records.Parquet]{Files: files, Open: func(_ context.Context, in *filesource.Input) (_ records.Parquet, err error) {
		r := &recordReader{splitDecoder: splitDecoder{in: in}}
		if p.isAuxiliaryFile(in.File.Path) {
			return r, nil
		}
		r.boundFile = &boundFile{plan: p, columnBinder: columnBinder{columnByField: map[*typeShape]*schemaNode{}, limits: p.limits}}
		if r.file, err = openFile(in.RawFile(), in.File.Size, p.readBytes, &p.lastFooter); err != nil {
			return nil, r.wrapError(err)
		}
		if err := p.rejectIcebergFile(r.file); err != nil {
			return nil, r.wrapError(err)
		}
		return r, r.findFirstRow()
	}}
}

// A recordReader implements [records.Parquet].
type recordReader struct {
	splitDecoder // without a boundFile for an auxiliary file
	vectors      vectorReader
}

func (r *recordReader) Columns() []records.Column {
	if r.boundFile == nil {
		return nil
	}
	return columnOf(r.root, true).Fields
}

var kindsByLogicalType = map[logicalType]records.Kind{
	logicalNull: records.Null, logicalBoolean: records.Bool, logicalInteger: records.Int64, logicalFloat: records.Float, logicalDouble: records.Double,
	logicalDecimal: records.Decimal, logicalDate: records.Date, logicalTimestamp: records.TimestampTZ, logicalTimeOfDay: records.TimeOfDay,
	logicalText: records.Text, logicalBinary: records.Text, logicalUUID: records.Text, logicalUnsupported: records.Text,
	logicalMap: records.JSONText, logicalList: records.List, logicalStruct: records.Struct,
}

// columnOf describes node n, or one element of it if it is repeated.
func columnOf(n *schemaNode, element bool) records.Column {
	c := records.Column{Name: n.name, Kind: kindsByLogicalType[n.logical], Scale: n.scale}
	switch isInt32 := n.physical == format.Int32; {
	case n.repeated && !element:
		c.Kind, c.Fields = records.List, []records.Column{columnOf(n, true)}
	case c.Kind == records.List && len(n.children) == 1:
		c.Fields = []records.Column{columnOf(listElementOf(n), true)}
	case c.Kind == records.Struct:
		for _, child := range n.children {
			c.Fields = append(c.Fields, columnOf(child, false))
		}
	case c.Kind == records.List, n.json:
		c.Kind = records.JSONText
	case c.Kind == records.Int64 && isInt32 && !n.unsigned:
		c.Kind = records.Int32
	case c.Kind == records.Int64 && !isInt32 && n.unsigned, c.Kind == records.Decimal && !isInt32 && n.physical != format.Int64:
		c.Kind = records.BigDecimal
	case n.local, c.Kind == records.TimestampTZ && n.physical == format.Int96:
		c.Kind = records.Timestamp
	}
	return c
}

func (r *recordReader) Select(columns []int) error {
	if r.boundFile == nil {
		return nil
	}
	r.vectors.binder = &r.columnBinder
	for _, column := range columns {
		if err := r.vectors.add(r.root.children[column]); err != nil {
			return r.wrapError(err)
		}
	}
	if len(columns) == 0 && !r.hasConsistentCounts() {
		r.vectors.counted = r.bindFirstLeaf(r.root)
	}
	if err := r.prepareColumns(); err != nil {
		return r.wrapError(err)
	}
	return nil
}

// hasConsistentCounts reports whether the column chunks confirm the row count of each row group, so that counting the
// rows needs no page.
func (f *file) hasConsistentCounts() bool {
	leaf := f.root.firstLeaf()
	for _, group := range f.Metadata().RowGroups {
		if len(group.Columns) == 0 || group.Columns[0].FilePath != "" {
			return false
		}
		values := group.Columns[0].MetaData.NumValues
		if values < group.NumRows || values > group.NumRows && leaf.repetitionLevel == 0 {
			return false
		}
	}
	return true
}

func (r *recordReader) Restrict(column int, mayMatch func(records.Statistics) bool) {
	if n := r.root.children[column]; len(n.children) == 0 && !n.repeated && n.logical != logicalStruct {
		r.restrictions = append(r.restrictions, restriction{n, mayMatch})
	}
}

func (r *recordReader) Read(rows int) ([]records.Vector, int, error) {
	if r.boundFile == nil {
		r.in.ClaimUpTo(r.in.Stop())
		return nil, 0, io.EOF
	}
	r.vectors.takeBuffers(&r.plan.pageBuffers)
	rows, err := r.availableRows(rows)
	if err == io.EOF {
		r.vectors.releaseBuffers(&r.plan.pageBuffers)
	}
	if err != nil {
		return nil, 0, err
	}
	n, err := r.advance(r.vectors.read(rows))
	return r.vectors.first(n), n, err
}

// bindCell binds node n to the field of a [records.Cell] that holds its kind.
func (b *columnBinder) bindCell(n *schemaNode) (f boundField, err error) {
	first := len(b.columns)
	if len(n.children) > 0 || n.repeated {
		appendJSON, err := b.bindJSON(n, false)
		var text []byte
		f.readInto = func(p unsafe.Pointer) (err error) {
			text, err = appendJSON(text[:0])
			*(*records.Cell)(p) = records.Cell{S: string(text), Null: string(text) == "null"}
			return err
		}
		return f, err
	}
	if f, err = b.bindScalar(n); err != nil {
		return f, err
	}
	if read, c, offset := f.readInto, b.columns[first], f.offset; n.optional {
		f.readInto = func(p unsafe.Pointer) error {
			if v, err := c.peek(); err != nil {
				return err
			} else if v.DefinitionLevel() >= n.definitionLevel {
				return read(p)
			}
			c.nextValueIndex++
			(*records.Cell)(unsafe.Add(p, -int(offset))).Null = true
			return nil
		}
	}
	return f, nil
}

// bindScalar is bindCell for one value of a leaf that is not null.
func (b *columnBinder) bindScalar(n *schemaNode) (f boundField, err error) {
	s := &typeShape{typ: reflect.TypeFor[int64](), kind: intShape, path: "the column"}
	var convert func(*records.Cell)
	switch kind := columnOf(n, true).Kind; {
	case n.logical == logicalUnsupported:
		return f, fmt.Errorf("column %q has %s; do not select it", n.path, n.logical)
	case kind == records.Bool:
		s.typ, s.kind = reflect.TypeFor[bool](), boolShape
		convert = func(c *records.Cell) { c.N = int64(min(uint64(c.N), 1)) } // for either byte order
	case kind == records.Decimal:
		s.hasScale, s.scale = true, n.scale
	case kind == records.Float, kind == records.Double:
		s.typ, s.kind = reflect.TypeFor[float64](), floatShape
	case kind >= records.Date && kind <= records.TimestampTZ:
		s.typ, s.kind = timestampType, timeShape
	case kind == records.TimeOfDay:
		s.typ, s.kind = reflect.TypeFor[time.Duration](), durationShape
	case n.logical == logicalInteger && kind == records.BigDecimal:
		s.typ, convert = reflect.TypeFor[uint64](), func(c *records.Cell) { c.S = strconv.FormatUint(uint64(c.N), 10) }
	case kind >= records.BigDecimal:
		s.typ, s.kind, f.offset = reflect.TypeFor[string](), stringShape, unsafe.Offsetof(records.Cell{}.S)
	}
	read, err := b.bindNonNull(s, n, true)
	if f.typeShape, f.readInto = s, read; err == nil && convert == nil {
		f.column = b.columns[len(b.columns)-1] // permits reading in bulk
	} else if err == nil {
		f.readInto = func(p unsafe.Pointer) error {
			err := read(p)
			convert((*records.Cell)(p))
			return err
		}
	}
	return f, err
}

// A jsonAppender reads the next value of a node, and appends it as JSON.
type jsonAppender func(dst []byte) ([]byte, error)

// bindJSON is like bind, for a value of any structure.
func (b *columnBinder) bindJSON(n *schemaNode, element bool) (jsonAppender, error) {
	first := len(b.columns)
	appendValue, err := b.bindNonNullJSON(n, element)
	if err != nil || !n.optional {
		return appendValue, err
	}
	columns := b.columns[first:]
	return func(dst []byte) ([]byte, error) {
		if v, err := columns[0].peek(); err != nil {
			return dst, err
		} else if v.DefinitionLevel() < n.definitionLevel {
			return append(dst, "null"...), skipNullOrEmpty(columns)
		}
		return appendValue(dst)
	}, nil
}

func (b *columnBinder) bindNonNullJSON(n *schemaNode, element bool) (_ jsonAppender, err error) {
	var appendItem jsonAppender
	first, repeated, brackets := len(b.columns), n, "[]"
	switch wrapped := len(n.children) == 1 && n.children[0].repeated; {
	case n.repeated && !element:
		appendItem, err = b.bindJSON(n, true)
	case n.logical == logicalList && wrapped:
		repeated = n.children[0]
		appendItem, err = b.bindJSON(listElementOf(n), true)
	case n.logical == logicalMap && wrapped && len(n.children[0].children) == 2:
		repeated, brackets = n.children[0], "{}"
		appendItem, err = b.bindEntryJSON(repeated)
	case n.logical == logicalStruct && len(n.children) > 0:
		return b.bindStructJSON(n)
	case len(n.children) > 0 || n.logical == logicalStruct:
		err = fmt.Errorf("column %q has %s in an unsupported layout; do not select it", n.path, n.logical)
	default:
		return b.bindScalarJSON(n)
	}
	columns := b.columns[first:]
	return func(dst []byte) ([]byte, error) {
		dst = append(dst, brackets[0])
		start := len(dst)
		err := forEachElement(columns, repeated, func() (err error) {
			before := len(dst)
			if before > start {
				dst = append(dst, ',')
			}
			dst, err = appendItem(dst)
			return cmp.Or(err, b.addRowBytes(repeated, len(dst)-before))
		})
		return append(dst, brackets[1]), err
	}, err
}

func (b *columnBinder) bindEntryJSON(entry *schemaNode) (jsonAppender, error) {
	appendKey, keyErr := b.bindJSON(entry.children[0], false)
	appendValue, err := b.bindJSON(entry.children[1], false)
	return func(dst []byte) ([]byte, error) {
		start := len(dst)
		dst, err := appendKey(dst)
		if err != nil {
			return dst, err
		} else if dst[start] != '"' {
			dst = appendJSONString(dst[:start], string(dst[start:]))
		}
		return appendValue(append(dst, ':'))
	}, cmp.Or(keyErr, err)
}

func (b *columnBinder) bindStructJSON(n *schemaNode) (_ jsonAppender, err error) {
	keys, fields := make([][]byte, len(n.children)), make([]jsonAppender, len(n.children))
	for i, child := range n.children {
		keys[i] = append(appendJSONString([]byte{"{,"[min(i, 1)]}, child.name), ':')
		if fields[i], err = b.bindJSON(child, false); err != nil {
			return nil, err
		}
	}
	return func(dst []byte) (_ []byte, err error) {
		for i := 0; i < len(fields) && err == nil; i++ {
			dst, err = fields[i](append(dst, keys[i]...))
		}
		return append(dst, '}'), err
	}, nil
}

func (b *columnBinder) bindScalarJSON(n *schemaNode) (jsonAppender, error) {
	f, err := b.bindScalar(n)
	kind, c := columnOf(n, true).Kind, new(records.Cell)
	return func(dst []byte) ([]byte, error) {
		*c = records.Cell{}
		if err := f.readInto(unsafe.Add(unsafe.Pointer(c), f.offset)); err != nil {
			return dst, err
		}
		switch number := math.Float64frombits(uint64(c.N)); kind {
		case records.Bool:
			return strconv.AppendBool(dst, c.N != 0), nil
		case records.Decimal:
			v := parquet.Int64Value(c.N)
			return append(dst, (&schemaNode{physical: format.Int64, scale: n.scale}).decimalText(&v)...), nil
		case records.Float, records.Double:
			if math.IsNaN(number - number) { // JSON has no such number
				return strconv.AppendQuote(dst, fmt.Sprint(number)), nil
			}
			return strconv.AppendFloat(dst, number, 'g', -1, 32<<(kind-records.Float)), nil
		case records.Date, records.Timestamp, records.TimestampTZ:
			layouts := [...]string{`"2006-01-02"`, `"2006-01-02T15:04:05.999999"`, `"2006-01-02T15:04:05.999999Z"`}
			return time.UnixMicro(c.N).UTC().AppendFormat(dst, layouts[kind-records.Date]), nil
		case records.TimeOfDay:
			return fmt.Appendf(dst, `"%d:%02d:%02d.%06d"`, c.N/3600e9, c.N/60e9%60, c.N/1e9%60, c.N/1e3%1e6), nil
		case records.BigDecimal:
			return append(dst, c.S...), nil
		case records.Text, records.JSONText:
			if !utf8.ValidString(c.S) {
				return dst, fmt.Errorf("column %q has bytes that are not UTF-8; do not select it", n.path)
			} else if kind == records.JSONText && json.Valid([]byte(c.S)) {
				return append(dst, c.S...), nil
			}
			return appendJSONString(dst, c.S), nil
		}
		return strconv.AppendInt(dst, c.N, 10), nil
	}, err
}

func appendJSONString(dst []byte, s string) []byte {
	dst = append(dst, '"')
	for _, c := range []byte(s) {
		if c < ' ' || c == '"' || c == '\\' {
			dst = fmt.Appendf(dst, `\u%04x`, c)
		} else {
			dst = append(dst, c)
		}
	}
	return append(dst, '"')
}
