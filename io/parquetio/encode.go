package parquetio

import (
	"cmp"
	"encoding/binary"
	"fmt"
	"log/slog"
	"math"
	"reflect"
	"sync"
	"time"
	"unicode/utf8"
	"unsafe"

	"github.com/parquet-go/parquet-go"

	"github.com/millrace/millrace/model"
)

// A sink that writes to many directories may spill rows to disk, so rows are passed to the file writer as bytes. Each
// value is encoded as a column index, a repetition level and a definition level. Unless the value is null, these are
// followed by either eight bytes or a length-prefixed byte string. This file calls such an encoded value a cell. The
// encoding is never read by another process.

// A fieldEncoder appends the encoded column values of the Go value at p. The argument rep is the repetition level of each
// column's first value. Encoders are stateless.
type fieldEncoder func(dst []byte, p unsafe.Pointer, rep byte) ([]byte, error)

// An outputLayout describes the columns of a sink's files. It is immutable after construction.
type outputLayout struct {
	row    *typeShape
	schema *parquet.Schema
	leaves []leafColumn
	encode fieldEncoder
	// topLevelFields lists the top-level fields of the row type. Only these can be omitted from a file as partition columns
	// (omit.go).
	topLevelFields       []topLevelField
	keepPartitionColumns bool
}

type topLevelField struct {
	field
	firstLeaf int
	encode    fieldEncoder
}

type leafColumn struct {
	kind            parquet.Kind
	definitionLevel byte // definition level of a non-null value
}

// nestingLevels holds the repetition and definition levels at a position in the schema.
type nestingLevels struct{ rep, def byte }

func outputLayoutOf(row reflect.Type, changeColumn string) (*outputLayout, error) {
	s, err := shapeOfRow(row)
	if err != nil {
		return nil, err
	}
	l, root := &outputLayout{row: s}, orderedGroup{Group: parquet.Group{}}
	if changeColumn != "" {
		for _, f := range s.fields {
			if normalizeColumnName(f.name) == normalizeColumnName(changeColumn) {
				return nil, fmt.Errorf("ChangeColumn %q conflicts with the column of %s; choose another name", changeColumn, f.path)
			}
		}
		root.add(changeColumn, stringColumnNode())
		l.leaves = append(l.leaves, leafColumn{kind: parquet.ByteArray})
	}
	if l.encode, err = l.addStruct(s, &root, nestingLevels{}); err != nil {
		return nil, err
	}
	l.schema = parquet.NewSchema("schema", root)
	return l, nil
}

// encodeChangeKind returns the encoded value of the ChangeColumn.
func encodeChangeKind(word string) string {
	return string(appendByteString(appendValueHeader(nil, 0, 0, 0), word))
}

func appendValueHeader(dst []byte, column int, rep, def byte) []byte {
	return append(binary.AppendUvarint(dst, uint64(column)), rep, def)
}

func appendByteString[S string | []byte](dst []byte, text S) []byte {
	return append(binary.AppendUvarint(dst, uint64(len(text))), text...)
}

func appendNumber(dst []byte, i int64) []byte {
	return binary.LittleEndian.AppendUint64(dst, uint64(i))
}

// appendNullOrEmpty appends a null or empty marker to each column in [first, end).
func appendNullOrEmpty(dst []byte, first, end int, rep, def byte) []byte {
	for column := first; column < end; column++ {
		dst = appendValueHeader(dst, column, rep, def)
	}
	return dst
}

// An orderedGroup preserves field order, unlike parquet.Group, which sorts by name.
type orderedGroup struct {
	parquet.Group
	fields []parquet.Field
}

func (o orderedGroup) Fields() []parquet.Field { return o.fields }

func (o *orderedGroup) add(name string, n parquet.Node) {
	o.Group[name] = n
	o.fields = append(o.fields, parquet.Group{name: n}.Fields()...)
}

func (l *outputLayout) addStruct(s *typeShape, group *orderedGroup, at nestingLevels) (fieldEncoder, error) {
	encoders := make([]fieldEncoder, len(s.fields))
	for i, f := range s.fields {
		first := len(l.leaves)
		n, encode, err := l.addColumns(f.typeShape, at)
		if err != nil {
			return nil, err
		}
		group.add(f.name, n)
		encoders[i] = encode
		if s == l.row {
			l.topLevelFields = append(l.topLevelFields, topLevelField{f, first, encode})
		}
	}
	return func(dst []byte, p unsafe.Pointer, rep byte) (_ []byte, err error) {
		for i, encode := range encoders {
			if dst, err = encode(dst, unsafe.Add(p, s.fields[i].offset), rep); err != nil {
				break
			}
		}
		return dst, err
	}, nil
}

// addColumns adds the leaf columns for the Go type that s describes to the layout. It returns the type's schema node
// and encoder.
func (l *outputLayout) addColumns(s *typeShape, at nestingLevels) (parquet.Node, fieldEncoder, error) {
	if !s.isNilable() {
		return l.addNonNull(s, at)
	}
	first := len(l.leaves)
	n, encode, err := l.addNonNull(s, nestingLevels{at.rep, at.def + 1})
	if err != nil {
		return nil, nil, err
	}
	end := len(l.leaves)
	return parquet.Optional(n), func(dst []byte, p unsafe.Pointer, rep byte) ([]byte, error) {
		if *(*unsafe.Pointer)(p) == nil { // the first word of a pointer, a slice and a map
			return appendNullOrEmpty(dst, first, end, rep, at.def), nil
		}
		return encode(dst, p, rep)
	}, nil
}

// addNonNull is like addColumns for a value that is not nil.
func (l *outputLayout) addNonNull(s *typeShape, at nestingLevels) (parquet.Node, fieldEncoder, error) {
	switch s.kind {
	case pointerShape:
		n, encode, err := l.addNonNull(s.elem, at)
		return n, func(dst []byte, p unsafe.Pointer, rep byte) ([]byte, error) {
			return encode(dst, *(*unsafe.Pointer)(p), rep)
		}, err
	case structShape:
		group := orderedGroup{Group: parquet.Group{}}
		encode, err := l.addStruct(s, &group, at)
		return group, encode, err
	case listShape:
		return l.addList(s, at)
	case mapShape:
		return l.addMap(s, at)
	case durationShape:
		if s.unit == 0 {
			return nil, nil, fmt.Errorf("%s is a duration, which is stored as an integer; specify the unit with the tag option unit=s, ms, us or ns", s.path)
		}
	}
	n, get := nodeAndAppenderOf(s)
	column := len(l.leaves)
	l.leaves = append(l.leaves, leafColumn{n.Type().Kind(), at.def})
	return n, func(dst []byte, p unsafe.Pointer, rep byte) ([]byte, error) {
		return get(appendValueHeader(dst, column, rep, at.def), p)
	}, nil
}

func (l *outputLayout) addList(s *typeShape, at nestingLevels) (parquet.Node, fieldEncoder, error) {
	first, inner := len(l.leaves), nestingLevels{at.rep + 1, at.def + 1}
	n, encode, err := l.addColumns(s.elem, inner)
	if err != nil {
		return nil, nil, err
	}
	end, size := len(l.leaves), s.elem.typ.Size()
	return parquet.List(n), func(dst []byte, p unsafe.Pointer, rep byte) (_ []byte, err error) {
		list := reflect.NewAt(s.typ, p).Elem()
		if list.Len() == 0 {
			return appendNullOrEmpty(dst, first, end, rep, at.def), nil
		}
		for i := 0; i < list.Len() && err == nil; i, rep = i+1, inner.rep {
			dst, err = encode(dst, unsafe.Add(list.UnsafePointer(), uintptr(i)*size), rep)
		}
		return dst, err
	}, nil
}

func (l *outputLayout) addMap(s *typeShape, at nestingLevels) (parquet.Node, fieldEncoder, error) {
	first, inner := len(l.leaves), nestingLevels{at.rep + 1, at.def + 1}
	keys, encodeKey, err := l.addColumns(s.key, inner)
	if err != nil {
		return nil, nil, err
	}
	values, encodeValue, err := l.addColumns(s.elem, inner)
	if err != nil {
		return nil, nil, err
	}
	end := len(l.leaves)
	return parquet.Map(keys, values), func(dst []byte, p unsafe.Pointer, rep byte) (_ []byte, err error) {
		m := reflect.NewAt(s.typ, p).Elem()
		if m.Len() == 0 {
			return appendNullOrEmpty(dst, first, end, rep, at.def), nil
		}
		key, value := reflect.New(s.key.typ), reflect.New(s.elem.typ)
		for entry := m.MapRange(); err == nil && entry.Next(); rep = inner.rep {
			key.Elem().SetIterKey(entry)
			value.Elem().SetIterValue(entry)
			if dst, err = encodeKey(dst, key.UnsafePointer(), rep); err == nil {
				dst, err = encodeValue(dst, value.UnsafePointer(), rep)
			}
		}
		return dst, err
	}, nil
}

// A valueAppender appends the encoded value of one field.
type valueAppender func(dst []byte, p unsafe.Pointer) ([]byte, error)

func stringColumnNode() parquet.Node {
	return parquet.Encoded(parquet.String(), &parquet.RLEDictionary)
}

func nodeAndAppenderOf(s *typeShape) (parquet.Node, valueAppender) {
	switch s.kind {
	case boolShape:
		return parquet.Leaf(parquet.BooleanType), rawBitsAppender(s)
	case floatShape:
		if s.typ.Kind() == reflect.Float32 {
			return parquet.Leaf(parquet.FloatType), rawBitsAppender(s)
		}
		return parquet.Leaf(parquet.DoubleType), rawBitsAppender(s)
	case stringShape:
		return stringColumnNode(), func(dst []byte, p unsafe.Pointer) ([]byte, error) {
			text := *(*string)(p)
			if !utf8.ValidString(text) {
				return dst, fmt.Errorf("%s is %.40q, which is not UTF-8, so other programs would reject the file; convert it, or make the field a []byte", s.path, text)
			}
			return appendByteString(dst, text), nil
		}
	case bytesShape:
		return parquet.Encoded(parquet.Leaf(parquet.ByteArrayType), &parquet.Plain), func(dst []byte, p unsafe.Pointer) ([]byte, error) {
			return appendByteString(dst, *(*[]byte)(p)), nil
		}
	case byteArrayShape:
		length := s.typ.Len()
		return parquet.Leaf(parquet.FixedLenByteArrayType(length)), func(dst []byte, p unsafe.Pointer) ([]byte, error) {
			return appendByteString(dst, unsafe.Slice((*byte)(p), length)), nil
		}
	case timeShape:
		return timeAppender(s)
	case durationShape:
		return parquet.Int(64), func(dst []byte, p unsafe.Pointer) ([]byte, error) {
			d := *(*time.Duration)(p)
			if d%s.unit != 0 {
				return dst, fmt.Errorf("%s is %v, which is not a multiple of its unit; round it, or choose a finer unit", s.path, d)
			}
			return appendNumber(dst, int64(d/s.unit)), nil
		}
	}
	return intAppender(s)
}

// rawBitsAppender appends a field's raw bits.
func rawBitsAppender(s *typeShape) valueAppender {
	from := intField{size: s.typ.Size(), unsigned: true}
	return func(dst []byte, p unsafe.Pointer) ([]byte, error) { return appendNumber(dst, from.load(p)), nil }
}

func intAppender(s *typeShape) (parquet.Node, valueAppender) {
	const tooLarge = 1_000_000_000_000_000_000
	from, n := intFieldOf(s.typ), parquet.Int(s.typ.Bits())
	if s.hasScale {
		n = parquet.Decimal(s.scale, maxInt64Digits, parquet.Int64Type)
	} else if from.unsigned {
		n = parquet.Uint(s.typ.Bits())
	}
	return n, func(dst []byte, p unsafe.Pointer) ([]byte, error) {
		i := from.load(p)
		if s.hasScale && (i >= tooLarge || i <= -tooLarge) {
			return dst, fmt.Errorf("%s is %d, but a decimal column holds at most %d digits; remove the tag option scale", s.path, i, maxInt64Digits)
		}
		return appendNumber(dst, i), nil
	}
}

var minNanosecondTime, maxNanosecondTime = time.Unix(0, math.MinInt64), time.Unix(0, math.MaxInt64)

func timeAppender(s *typeShape) (parquet.Node, valueAppender) {
	n, count := parquet.Timestamp(parquet.Microsecond), time.Time.UnixMicro
	switch unit := cmp.Or(s.unit, time.Microsecond); {
	case s.date:
		n, count = parquet.Date(), func(t time.Time) int64 {
			year, month, day := t.Date()
			return time.Date(year, month, day, 0, 0, 0, 0, time.UTC).Unix() / secondsPerDay
		}
	case unit == time.Second: // Parquet has no such unit
		n, count = parquet.Timestamp(parquet.Millisecond), func(t time.Time) int64 { return t.Unix() * 1000 }
	case unit == time.Millisecond:
		n, count = parquet.Timestamp(parquet.Millisecond), time.Time.UnixMilli
	case unit == time.Nanosecond:
		n, count = parquet.Timestamp(parquet.Nanosecond), time.Time.UnixNano
	case s.unit == 0:
		count = loggingUnixMicro(s.path)
	}
	return n, func(dst []byte, p unsafe.Pointer) ([]byte, error) {
		var t time.Time
		if s.typ == timeType {
			t = *(*time.Time)(p)
		} else {
			t = (*(*model.Timestamp)(p)).Time().UTC()
		}
		if second := t.Unix(); second < minUnixSecond || second >= endUnixSecond {
			return dst, fmt.Errorf("%s is %v, outside of the years 0 to 9999; use a nil pointer for a missing time", s.path, t)
		}
		if s.unit == time.Nanosecond && (t.Before(minNanosecondTime) || t.After(maxNanosecondTime)) {
			return dst, fmt.Errorf("%s is %v, but nanosecond timestamps cover only 1677 to 2262; use unit=us, or a nil pointer for a missing time", s.path, t)
		}
		return appendNumber(dst, count(t)), nil
	}
}

// loggingUnixMicro returns [time.Time.UnixMicro], and logs the first time that it truncates. It does not warn, because
// ordinary results of [time.Now] have nanoseconds.
func loggingUnixMicro(field string) func(time.Time) int64 {
	logOnce := sync.OnceFunc(func() {
		slog.Info("parquetio: a time is truncated to microseconds", "field", field, "to do", "add the tag option unit=ns, or unit=us to confirm it")
	})
	return func(t time.Time) int64 {
		if t.Nanosecond()%1e3 != 0 {
			logOnce()
		}
		return t.UnixMicro()
	}
}
