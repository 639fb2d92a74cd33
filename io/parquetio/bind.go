package parquetio

import (
	"fmt"
	"reflect"
	"strings"
	"time"
	"unsafe"

	"github.com/parquet-go/parquet-go"
	"github.com/parquet-go/parquet-go/format"

	"github.com/millrace/millrace/io/internal/hive"
)

// A fieldReader reads one struct field of the current row from its Parquet columns into the memory at p, which must be
// zero.
type fieldReader func(p unsafe.Pointer) error

// A columnBinder maps the fields of a struct to the columns of one file.
type columnBinder struct {
	columns []*columnReader // the columns to read
	// columnByField maps each scalar field to its column.
	columnByField map[*typeShape]*schemaNode
	limits        readLimits
	// rowBytes is the memory that the strings, bytes, lists and maps of the current row take so far.
	rowBytes int64
}

// bindRow returns a reader for whole rows. Fields without a column take their values from the file's Hive partition
// directories.
func (b *columnBinder) bindRow(s *typeShape, root *schemaNode, partitions hive.Partitions) (*rowReader, error) {
	fields, err := b.bindFields(s, root, partitions)
	if err != nil {
		return nil, err
	}
	if len(b.columns) == 0 {
		counted := b.bindFirstLeaf(root)
		fields = append(fields, boundField{readInto: func(unsafe.Pointer) error { return counted.skipRows(1) }})
	}
	return newRowReader(b, fields), nil
}

// bindFirstLeaf adds a column that is read only to verify the row count in the footer.
func (b *columnBinder) bindFirstLeaf(root *schemaNode) *columnReader {
	counted := &columnReader{schemaNode: root.firstLeaf()}
	b.columns = append(b.columns, counted)
	return counted
}

func (n *schemaNode) firstLeaf() *schemaNode {
	for len(n.children) > 0 {
		n = n.children[0]
	}
	return n
}

// addRowBytes adds the size of a value of column n to the memory used by the current row. It returns an error if the
// row exceeds its limit.
func (b *columnBinder) addRowBytes(n *schemaNode, size int) error {
	if b.rowBytes += int64(size); b.rowBytes > b.limits.maxRowBytes {
		return b.limits.rowTooLargeError(n.path)
	}
	return nil
}

// bind returns the fieldReader that reads schema node n into the Go type that s describes. If n is repeated and the
// last argument is true, the fieldReader reads a single element instead of the whole list.
func (b *columnBinder) bind(s *typeShape, n *schemaNode, element bool) (fieldReader, error) {
	first := len(b.columns)
	fill, err := b.bindNonNull(s, n, element)
	if err != nil || !n.optional {
		return fill, err
	}
	columns, allowed := b.columns[first:], s.isNilable() || s.optional
	lead := columns[0]
	return func(p unsafe.Pointer) error {
		v, err := lead.peek()
		switch {
		case err != nil:
			return err
		case v.DefinitionLevel() >= n.definitionLevel:
			return fill(p)
		case !allowed:
			return fmt.Errorf("column %q is null, but %s is a %v; make it a pointer, or tag it optional", n.path, s.path, s.typ)
		}
		return skipNullOrEmpty(columns)
	}, nil
}

// skipNullOrEmpty skips a null, an empty list or an empty map. Parquet represents each of these by one placeholder
// value in every leaf column.
func skipNullOrEmpty(columns []*columnReader) error {
	for _, c := range columns {
		if _, err := c.peek(); err != nil {
			return err
		}
		c.nextValueIndex++
	}
	return nil
}

// bindNonNull is bind for a value that is not null.
func (b *columnBinder) bindNonNull(s *typeShape, n *schemaNode, element bool) (fieldReader, error) {
	isBareRepeated := n.repeated && !element // a repeated field without an enclosing list group
	wrapped := len(n.children) == 1 && n.children[0].repeated
	switch {
	case s.kind == pointerShape:
		return b.bindPointer(s, n, element)
	case isBareRepeated && s.kind == listShape:
		return b.bindList(s, n, n)
	case isBareRepeated:
		return nil, typeMismatchError(s, &schemaNode{path: n.path, logical: logicalList})
	case s.kind == listShape && n.logical == logicalList && wrapped:
		return b.bindList(s, n.children[0], listElementOf(n))
	case s.kind == listShape && n.logical == logicalMap && wrapped:
		return b.bindList(s, n.children[0], n.children[0])
	case s.kind == mapShape && n.logical == logicalMap && wrapped && len(n.children[0].children) == 2:
		return b.bindMap(s, n.children[0])
	case s.kind == structShape && n.logical == logicalStruct:
		fields, err := b.bindFields(s, n, nil)
		return func(p unsafe.Pointer) error { return readFields(fields, p) }, err
	}
	set := fieldSetterOf(s, n)
	if set == nil || len(n.children) > 0 {
		return nil, typeMismatchError(s, n)
	}
	c := &columnReader{schemaNode: n}
	b.columns, b.columnByField[s] = append(b.columns, c), n
	if s.kind == stringShape && (n.logical == logicalText || n.logical == logicalBinary) {
		c.stringCache = new(dictionaryStringCache)
		set = func(v *parquet.Value, p unsafe.Pointer) error {
			*(*string)(p) = c.stringCache.stringOf(c.nextValueIndex-1, v)
			return nil
		}
	}
	variable := n.physical == format.ByteArray || n.physical == format.FixedLenByteArray
	return func(p unsafe.Pointer) error {
		v, err := c.peek()
		if err != nil {
			return err
		}
		if c.nextValueIndex++; v.IsNull() {
			return corruptError(fmt.Errorf("required column %q has a null", n.path))
		}
		if variable {
			size := len(v.ByteArray())
			if err := b.addRowBytes(n, size); err != nil {
				return err
			}
			if size > maxDecimalBytes && n.logical == logicalDecimal {
				return limitErrorf("column %q has a decimal of %d bytes, which exceeds the limit of %d; %s", n.path, size, maxDecimalBytes, b.limits.language.Pick("remove the field from the struct", "do not select the column"))
			}
		}
		if err := set(v, p); err != nil {
			return conversionError(s, n, err)
		}
		return nil
	}, nil
}

func conversionError(s *typeShape, n *schemaNode, err error) error {
	return fmt.Errorf("column %q does not fit %s of type %v: %w", n.path, s.path, s.typ, err)
}

// listElementOf returns a list's element node, following Parquet's backward-compatibility rules.
func listElementOf(list *schemaNode) *schemaNode {
	r := list.children[0]
	if len(r.children) != 1 || r.children[0].repeated || r.name == "array" || r.name == list.name+"_tuple" {
		return r
	}
	return r.children[0]
}

func (b *columnBinder) bindPointer(s *typeShape, n *schemaNode, element bool) (fieldReader, error) {
	fill, err := b.bindNonNull(s.elem, n, element)
	return pointerFieldReader(s, fill), err
}

// pointerFieldReader returns the fieldReader for the pointer type s, given the fieldReader for the type that it points
// to.
func pointerFieldReader(s *typeShape, fill fieldReader) fieldReader {
	allocate := func() unsafe.Pointer { return reflect.New(s.elem.typ).UnsafePointer() }
	switch kind := s.elem.kind; {
	case s.elem.typ == timeType:
		allocate = func() unsafe.Pointer { return unsafe.Pointer(new(time.Time)) }
	case kind == stringShape:
		allocate = func() unsafe.Pointer { return unsafe.Pointer(new(string)) }
	case kind != structShape && kind != byteArrayShape: // at most eight bytes, and no pointer
		allocate = func() unsafe.Pointer { return unsafe.Pointer(new(uint64)) }
	}
	return func(p unsafe.Pointer) error {
		to := allocate()
		*(*unsafe.Pointer)(p) = to
		return fill(to)
	}
}

// A boundField is a field of a struct, bound to its columns.
type boundField struct {
	field
	readInto fieldReader
	// column is set if the field maps to a single column with exactly one value per row.
	column *columnReader
}

func readFields(fields []boundField, p unsafe.Pointer) error {
	for i := range fields {
		if err := fields[i].readInto(unsafe.Add(p, fields[i].offset)); err != nil {
			return err
		}
	}
	return nil
}

func (b *columnBinder) bindFields(s *typeShape, n *schemaNode, partitions hive.Partitions) (fields []boundField, err error) {
	fieldByColumn := map[*schemaNode]string{}
	for _, f := range s.fields {
		child, err := matchColumn(s, f, n)
		if err != nil {
			return nil, err
		}
		if child == nil {
			switch partition, ok := partitions.Find(f.name); {
			case ok:
				fill, err := partitionFieldReader(f.typeShape, partition)
				if err != nil {
					return nil, err
				}
				fields = append(fields, boundField{field: f, readInto: fill})
			case !f.optional:
				return nil, fmt.Errorf(`no column %q for %s; the columns are %s; name one in the tag, as in parquet:"name", or tag the field optional`, f.name, f.path, n.childNames())
			}
			continue
		}
		if other, ok := fieldByColumn[child]; ok {
			return nil, fmt.Errorf("column %q matches both %s and %s; put the exact names in their tags", child.path, other, f.path)
		}
		fieldByColumn[child] = f.path
		fill, err := b.bind(f.typeShape, child, false)
		if err != nil {
			return nil, err
		}
		bound := boundField{field: f, readInto: fill}
		if len(child.children) == 0 && !child.repeated {
			bound.column = b.columns[len(b.columns)-1]
		}
		fields = append(fields, bound)
	}
	if len(fields) == 0 {
		return nil, fmt.Errorf("no column matches any field of %s; the columns are %s", s.path, n.childNames())
	}
	return fields, nil
}

// matchColumn returns the column in group that matches field f of s, or nil if no column matches.
func matchColumn(s *typeShape, f field, group *schemaNode) (*schemaNode, error) {
	var exact, candidates []*schemaNode
	for _, c := range group.children {
		if c.name == f.name {
			exact = append(exact, c)
		} else if _, other := s.fieldNamed(c.name); !other && normalizeColumnName(c.name) == normalizeColumnName(f.name) {
			candidates = append(candidates, c)
		}
	}
	if len(exact) > 0 {
		candidates = exact
	}
	switch {
	case len(candidates) == 1:
		return candidates[0], nil
	case len(candidates) > 1:
		return nil, fmt.Errorf("columns %q and %q both match %s; put the exact name in its tag, or rename a column", candidates[0].path, candidates[1].path, f.path)
	}
	return nil, nil
}

func normalizeColumnName(name string) string {
	return strings.ToLower(strings.Join(strings.Fields(name), ""))
}

func (n *schemaNode) childNames() string {
	const maxNames = 50
	var names []string
	for _, c := range n.children[:min(len(n.children), maxNames)] {
		names = append(names, fmt.Sprintf("%q", c.name))
	}
	if omitted := len(n.children) - maxNames; omitted > 0 {
		names = append(names, fmt.Sprintf("and %d more", omitted))
	}
	return strings.Join(names, ", ")
}

func (b *columnBinder) bindList(s *typeShape, repeated, element *schemaNode) (fieldReader, error) {
	first := len(b.columns)
	fill, err := b.bind(s.elem, element, true)
	if err != nil {
		return nil, err
	}
	columns, empty := b.columns[first:], reflect.MakeSlice(s.typ, 0, 0)
	size := s.elem.memorySize()
	return func(p unsafe.Pointer) error {
		list := reflect.NewAt(s.typ, p).Elem()
		list.Set(empty)
		return forEachElement(columns, repeated, func() error {
			if err := b.addRowBytes(repeated, size); err != nil {
				return err
			}
			n := list.Len()
			list.Grow(1)
			list.SetLen(n + 1)
			return fill(unsafe.Add(list.UnsafePointer(), uintptr(n)*s.elem.typ.Size()))
		})
	}, nil
}

func (b *columnBinder) bindMap(s *typeShape, entry *schemaNode) (fieldReader, error) {
	first := len(b.columns)
	fillKey, err := b.bind(s.key, entry.children[0], false)
	if err != nil {
		return nil, err
	}
	fillValue, err := b.bind(s.elem, entry.children[1], false)
	if err != nil {
		return nil, err
	}
	columns, key, value := b.columns[first:], reflect.New(s.key.typ), reflect.New(s.elem.typ)
	size := s.key.memorySize() + s.elem.memorySize()
	return func(p unsafe.Pointer) error {
		m := reflect.MakeMap(s.typ)
		reflect.NewAt(s.typ, p).Elem().Set(m)
		return forEachElement(columns, entry, func() error {
			if err := b.addRowBytes(entry, size); err != nil {
				return err
			}
			key.Elem().SetZero()
			value.Elem().SetZero()
			if err := fillKey(key.UnsafePointer()); err != nil {
				return err
			}
			err := fillValue(value.UnsafePointer())
			m.SetMapIndex(key.Elem(), value.Elem()) // the last duplicate key wins, as the format specifies
			return err
		})
	}, nil
}

// forEachElement calls readElement for each element of the list at the columns' current position.
func forEachElement(columns []*columnReader, repeated *schemaNode, readElement func() error) error {
	v, err := columns[0].peek()
	if err != nil {
		return err
	}
	if v.DefinitionLevel() < repeated.definitionLevel {
		return skipNullOrEmpty(columns)
	}
	for more := true; more && err == nil; {
		if err = readElement(); err == nil {
			more, err = columns[0].continuesList(repeated.repetitionLevel)
		}
	}
	return err
}

// suggestedFieldTypes suggests a compatible field type for each logical column type.
var suggestedFieldTypes = map[logicalType]string{
	logicalBoolean: "make it a bool", logicalFloat: "make it a float32 or a float64", logicalDouble: "make it a float64",
	logicalInteger: "make it an integer without a scale, or a time or a duration with the option unit=s, ms, us or ns",
	logicalText:    "make it a string", logicalBinary: "make it a []byte or a string", logicalUUID: "make it a string or a [16]byte",
	logicalTimestamp: "make it a time.Time", logicalDate: "make it a time.Time", logicalTimeOfDay: "make it a time.Duration",
	logicalStruct: "make it a struct", logicalList: "make it a slice", logicalMap: "make it a map",
}

func typeMismatchError(s *typeShape, n *schemaNode) error {
	advice, ok := suggestedFieldTypes[n.logical]
	if n.logical == logicalDecimal {
		advice = fmt.Sprintf("make it a string, a float64, or an int64 with the option scale=%d", n.scale)
	} else if !ok {
		advice = `omit it with the tag parquet:"-"`
	}
	return fmt.Errorf("column %q has %s, but %s is a %v; %s", n.path, n.logical, s.path, s.typ, advice)
}
