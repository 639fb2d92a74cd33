package icebergio

import (
	"cmp"
	"fmt"
	"log/slog"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"
	"unsafe"

	"github.com/apache/iceberg-go"

	"github.com/millrace/millrace/io/icebergio/internal/tablesink"
	"github.com/millrace/millrace/io/mirrorsink"
	"github.com/millrace/millrace/model"
)

// An encoder appends the encoding of the Go value at p. As in parquetio, fields are read by offset to avoid reflection.
type encoder func(dst []byte, p unsafe.Pointer) ([]byte, error)

// A rowType maps a Go struct to columns. The field IDs of its schema are 0, except for those set by tags.
type rowType struct {
	schema            *iceberg.StructType
	encode, encodeKey encoder
	fields            []mirrorsink.Field
}

type fieldTag struct {
	name       string
	id, scale  int // scale is -1 if unset
	date, uuid bool
}

var timeType, timestampType = reflect.TypeFor[time.Time](), reflect.TypeFor[model.Timestamp]()

func rowTypeOf(t reflect.Type, key []string) (rowType, error) {
	if t.Kind() != reflect.Struct || t == timeType {
		return rowType{}, fmt.Errorf("row type %v is not a struct; use a struct with a field for each column", t)
	}
	all, err := structFields(t, cmp.Or(t.Name(), "row"), nil)
	row := rowType{schema: &iceberg.StructType{FieldList: all.columns}, encode: sequence(all.encoders)}
	for i, column := range all.columns {
		row.fields = append(row.fields, mirrorsink.Field{Column: identify(column), Index: all.indexes[i]})
	}

	var keyEncoders []encoder
	for _, name := range key {
		if i := tablesink.IndexOfField(all.columns, name); i >= 0 { // tablesink reports unknown columns
			keyEncoders = append(keyEncoders, all.encoders[i])
			row.fields[i].IsKey = true
		}
	}
	row.encodeKey = sequence(keyEncoders)
	return row, err
}

// identify returns the names and IDs by which a column and its nested fields are matched. Checkpoints store the result.
func identify(column iceberg.NestedField) string {
	text := column.Name
	if column.ID != 0 {
		text = "id=" + strconv.Itoa(column.ID)
	}
	if nested, ok := column.Type.(iceberg.NestedType); ok {
		for _, f := range nested.Fields() {
			text += "(" + identify(f) + ")"
		}
	}
	return text
}

func sequence(encoders []encoder) encoder {
	return func(dst []byte, p unsafe.Pointer) (_ []byte, err error) {
		for i := 0; i < len(encoders) && err == nil; i++ {
			dst, err = encoders[i](dst, p)
		}
		return dst, err
	}
}

// structColumns has an element in each slice for each column of a struct.
type structColumns struct {
	columns []iceberg.NestedField
	// encoders take a pointer to the struct.
	encoders []encoder
	// indexes are the arguments of [reflect.Value.FieldByIndex].
	indexes [][]int
}

// structFields returns the columns of a struct, including those of its embedded structs.
func structFields(t reflect.Type, path string, enclosing []reflect.Type) (all structColumns, err error) {
	for f := range t.Fields() {
		text, path, offset := f.Tag.Get("iceberg"), path+"."+f.Name, f.Offset
		tag, err := parseTag(text, path)
		inner := structColumns{make([]iceberg.NestedField, 1), make([]encoder, 1), make([][]int, 1)}
		switch {
		case err != nil:
		case text == "-":
			continue
		case f.Anonymous && tag.name == "" && f.Type.Kind() == reflect.Struct && f.Type != timeType:
			inner, err = structFields(f.Type, path, enclosing)
		case !f.IsExported():
			continue
		default:
			inner.columns[0], inner.encoders[0], err = columnOf(f.Type, path, tag, enclosing)
			inner.columns[0].ID = tag.id
			inner.columns[0].Name = cmp.Or(tag.name, f.Name)
		}
		if err != nil {
			return structColumns{}, err
		}
		for i, encode := range inner.encoders {
			column := inner.columns[i]
			if tablesink.IndexOfField(all.columns, column.Name) >= 0 {
				return structColumns{}, fmt.Errorf("%s maps to the column %q, as does an earlier field; change one field's tag", path, column.Name)
			}
			all.columns = append(all.columns, column)
			all.encoders = append(all.encoders, func(dst []byte, p unsafe.Pointer) ([]byte, error) { return encode(dst, unsafe.Add(p, offset)) })
			all.indexes = append(all.indexes, slices.Concat(f.Index, inner.indexes[i]))
		}
	}
	if len(all.columns) == 0 {
		err = fmt.Errorf("%s is a %v, which has no exported field to store; use a type with exported fields, or a string", path, t)
	}
	return all, err
}

func parseTag(text, path string) (tag fieldTag, err error) {
	parts := strings.Split(text, ",")
	tag.name, tag.scale = parts[0], -1
	for _, option := range parts[1:] {
		key, value, _ := strings.Cut(option, "=")
		switch n, err := strconv.Atoi(value); {
		case option == "date":
			tag.date = true
		case option == "uuid":
			tag.uuid = true
		case key == "id" && err == nil && n > 0:
			tag.id = n
		case key == "scale" && err == nil && n >= 0 && n <= 18:
			tag.scale = n
		default:
			return tag, fmt.Errorf("%s has the invalid tag option %q; valid options are date, uuid, id=N, and scale=0 to scale=18", path, option)
		}
	}
	return tag, nil
}

// columnOf returns the unnamed column for a Go type. The tag also applies to list elements and map values.
func columnOf(t reflect.Type, path string, tag fieldTag, enclosing []reflect.Type) (f iceberg.NestedField, _ encoder, err error) {
	if slices.Contains(enclosing, t) {
		return f, nil, fmt.Errorf(`%s has the recursive type %v; omit the field with the tag iceberg:"-"`, path, t)
	}
	enclosing = append(enclosing, t)
	var elem, key iceberg.NestedField
	var encode, encodeElem, encodeKey encoder
	switch k := t.Kind(); {
	case k == reflect.Pointer:
		if f, encodeElem, err = columnOf(t.Elem(), path, tag, enclosing); err == nil && !f.Required {
			err = fmt.Errorf("%s is a %v, but a column has only one kind of NULL; make it a %v", path, t, t.Elem())
		}
		f.Required = false
		encode = func(dst []byte, p unsafe.Pointer) ([]byte, error) { return encodeElem(dst, *(*unsafe.Pointer)(p)) }
	case k == reflect.Slice && t.Elem().Kind() == reflect.Uint8:
		f.Type = iceberg.PrimitiveTypes.Binary
		encode = func(dst []byte, p unsafe.Pointer) ([]byte, error) {
			return tablesink.AppendText(dst, *(*[]byte)(p)), nil
		}
	case k == reflect.Slice:
		elem, encodeElem, err = columnOf(t.Elem(), path+"[]", tag, enclosing)
		f.Type = &iceberg.ListType{Element: elem.Type, ElementRequired: elem.Required}
		size := t.Elem().Size()
		encode = func(dst []byte, p unsafe.Pointer) (_ []byte, err error) {
			list := reflect.NewAt(t, p).Elem()
			dst = tablesink.AppendNumber(dst, int64(list.Len()))
			for i := 0; i < list.Len() && err == nil; i++ {
				dst, err = encodeElem(dst, unsafe.Add(list.UnsafePointer(), uintptr(i)*size))
			}
			return dst, err
		}
	case k == reflect.Map:
		if key, encodeKey, err = columnOf(t.Key(), path+"[key]", fieldTag{scale: -1}, enclosing); err != nil {
			return f, nil, err
		}
		elem, encodeElem, err = columnOf(t.Elem(), path+"[]", tag, enclosing)
		f.Type = &iceberg.MapType{KeyType: key.Type, ValueType: elem.Type, ValueRequired: elem.Required}
		encode = func(dst []byte, p unsafe.Pointer) (_ []byte, err error) {
			m, k, v := reflect.NewAt(t, p).Elem(), reflect.New(t.Key()), reflect.New(t.Elem())
			dst = tablesink.AppendNumber(dst, int64(m.Len()))
			for entries := m.MapRange(); err == nil && entries.Next(); {
				k.Elem().SetIterKey(entries)
				v.Elem().SetIterValue(entries)
				if dst, err = encodeKey(dst, k.UnsafePointer()); err == nil {
					dst, err = encodeElem(dst, v.UnsafePointer())
				}
			}
			return dst, err
		}
	case k == reflect.Struct && t != timeType:
		fields, err := structFields(t, path, enclosing)
		all := sequence(fields.encoders)
		f.Type, f.Required = &iceberg.StructType{FieldList: fields.columns}, true
		return f, func(dst []byte, p unsafe.Pointer) ([]byte, error) { return all(append(dst, tablesink.Present), p) }, err
	default:
		f.Type, encode, err = primitiveOf(t, path, tag)
		f.Required = true
		return f, encode, err
	}
	return f, func(dst []byte, p unsafe.Pointer) ([]byte, error) {
		if *(*unsafe.Pointer)(p) == nil { // the first word of a pointer, a slice and a map
			return append(dst, tablesink.Null), nil
		}
		return encode(dst, p)
	}, err
}

func primitiveOf(t reflect.Type, path string, tag fieldTag) (iceberg.Type, encoder, error) {
	types, k := iceberg.PrimitiveTypes, t.Kind()
	isTime, isDuration := t == timeType || t == timestampType, t == reflect.TypeFor[time.Duration]()
	isFixed := k == reflect.Array && t.Elem().Kind() == reflect.Uint8 && t.Len() > 0
	switch {
	case tag.date && !isTime, tag.uuid && !(isFixed && t.Len() == 16), tag.scale >= 0 && (k != reflect.Int64 || isTime):
		return nil, nil, fmt.Errorf("%s is a %v, which its tag does not fit; date is for times, uuid for [16]byte, and scale for int64", path, t)
	case isTime && tag.date:
		return types.Date, timeEncoder(t, path, func(t time.Time) int64 {
			year, month, day := t.Date()
			return time.Date(year, month, day, 0, 0, 0, 0, time.UTC).Unix() / 86400
		}), nil
	case isTime:
		return types.TimestampTz, timeEncoder(t, path, loggingUnixMicro(path)), nil
	case tag.scale >= 0:
		return iceberg.DecimalTypeOf(18, tag.scale), encodeNumber[int64], nil
	case k == reflect.String:
		return types.String, func(dst []byte, p unsafe.Pointer) ([]byte, error) {
			return tablesink.AppendText(dst, *(*string)(p)), nil
		}, nil
	case isFixed:
		n := t.Len()
		encode := func(dst []byte, p unsafe.Pointer) ([]byte, error) {
			return tablesink.AppendText(dst, unsafe.Slice((*byte)(p), n)), nil
		}
		if tag.uuid {
			return types.UUID, encode, nil
		}
		return iceberg.FixedTypeOf(n), encode, nil
	case k == reflect.Float32:
		return types.Float32, encodeFloat[float32], nil
	case k == reflect.Float64:
		return types.Float64, encodeFloat[float64], nil
	case k == reflect.Bool:
		return types.Bool, encodeNumber[uint8], nil
	case intEncoders[k] != nil && (t.Size() < 4 || k == reflect.Int32):
		return types.Int32, intEncoders[k], nil
	case intEncoders[k] != nil && !isDuration:
		return types.Int64, intEncoders[k], nil
	}
	return nil, nil, fmt.Errorf(`%s has the type %v, which has no Iceberg equivalent; convert it, or omit the field with the tag iceberg:"-"`, path, t)
}

var intEncoders = map[reflect.Kind]encoder{
	reflect.Int8: encodeNumber[int8], reflect.Int16: encodeNumber[int16], reflect.Int32: encodeNumber[int32],
	reflect.Int64: encodeNumber[int64], reflect.Int: encodeNumber[int],
	reflect.Uint8: encodeNumber[uint8], reflect.Uint16: encodeNumber[uint16], reflect.Uint32: encodeNumber[uint32],
}

func encodeNumber[N int8 | int16 | int32 | int64 | int | uint8 | uint16 | uint32](dst []byte, p unsafe.Pointer) ([]byte, error) {
	return tablesink.AppendNumber(dst, int64(*(*N)(p))), nil
}

func encodeFloat[F float32 | float64](dst []byte, p unsafe.Pointer) ([]byte, error) {
	return tablesink.AppendFloat(dst, float64(*(*F)(p))), nil
}

var minTime, endTime = time.Date(1, 1, 1, 0, 0, 0, 0, time.UTC), time.Date(10000, 1, 1, 0, 0, 0, 0, time.UTC)

func timeEncoder(typ reflect.Type, path string, count func(time.Time) int64) encoder {
	isTime := typ == timeType
	return func(dst []byte, p unsafe.Pointer) ([]byte, error) {
		var t time.Time
		if isTime {
			t = *(*time.Time)(p)
		} else {
			t = (*(*model.Timestamp)(p)).Time().UTC()
		}
		if s := t.Unix(); s < minTime.Unix() || s >= endTime.Unix() {
			return dst, fmt.Errorf("%s is %v, outside of the years 1 to 9999; use a nil pointer for a missing time", path, t)
		}
		return tablesink.AppendNumber(dst, count(t)), nil
	}
}

// loggingUnixMicro returns [time.Time.UnixMicro], and logs the first time that it truncates. It does not warn, because
// ordinary results of [time.Now] have nanoseconds.
func loggingUnixMicro(field string) func(time.Time) int64 {
	logOnce := sync.OnceFunc(func() {
		slog.Info("icebergio: a time is truncated to microseconds", "field", field, "to do", "store the nanoseconds in an int64 field, or apply Truncate(time.Microsecond) to confirm it")
	})
	return func(t time.Time) int64 {
		if t.Nanosecond()%1e3 != 0 {
			logOnce()
		}
		return t.UnixMicro()
	}
}
