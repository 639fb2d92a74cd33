package parquetio

import (
	"fmt"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/millrace/millrace/model"
)

// A typeShape describes how a Go type maps to columns. It is immutable and independent of any file.
type typeShape struct {
	typ  reflect.Type
	kind shapeKind
	path string // for messages: Order.Items[].Price
	fieldTag
	elem, key *typeShape // set for pointers, lists and maps
	fields    []field
}

type shapeKind int

const (
	boolShape shapeKind = iota
	intShape
	floatShape
	stringShape
	bytesShape
	byteArrayShape // byte array
	timeShape      // time.Time or model.Timestamp
	durationShape
	pointerShape
	structShape
	listShape
	mapShape
)

type field struct {
	name   string // column name
	offset uintptr
	*typeShape
}

// A fieldTag holds a field's options, which also apply to list elements and map values.
type fieldTag struct {
	optional, date, hasScale bool
	unit                     time.Duration // 0 if unset
	scale                    int
}

// maxInt64Digits is the number of decimal digits that always fit in an int64.
const maxInt64Digits = 18

var (
	timeType        = reflect.TypeFor[time.Time]()
	timestampType   = reflect.TypeFor[model.Timestamp]()
	timeUnitsByName = map[string]time.Duration{"s": time.Second, "ms": time.Millisecond, "us": time.Microsecond, "ns": time.Nanosecond}
)

func shapeOfRow(t reflect.Type) (*typeShape, error) {
	if t.Kind() != reflect.Struct || t == timeType {
		return nil, fmt.Errorf("row type %v is not a struct; use a struct with a field for each column", t)
	}
	name := t.Name()
	if name == "" {
		name = "row"
	}
	return shapeOf(t, name, fieldTag{}, nil)
}

// shapeOf returns a description of how the Go type t maps to columns. The last argument lists the enclosing types, to
// detect recursive types.
func shapeOf(t reflect.Type, path string, options fieldTag, enclosing []reflect.Type) (s *typeShape, err error) {
	if slices.Contains(enclosing, t) {
		return nil, fmt.Errorf(`%s has the recursive type %v, which Parquet cannot represent; omit the field with the tag parquet:"-"`, path, t)
	}
	enclosing = append(enclosing, t)
	s = &typeShape{typ: t, path: path, fieldTag: options}
	switch k := t.Kind(); {
	case t == timeType || t == timestampType:
		s.kind = timeShape
	case t == reflect.TypeFor[time.Duration]():
		s.kind = durationShape
	case k == reflect.Bool:
		s.kind = boolShape
	case k >= reflect.Int && k <= reflect.Uint64:
		s.kind = intShape
	case k == reflect.Float32 || k == reflect.Float64:
		s.kind = floatShape
	case k == reflect.String:
		s.kind = stringShape
	case k == reflect.Slice && t.Elem().Kind() == reflect.Uint8:
		s.kind = bytesShape
	case k == reflect.Array && t.Elem().Kind() == reflect.Uint8 && t.Len() > 0:
		s.kind = byteArrayShape
	case k == reflect.Struct:
		s.kind = structShape
		if err = s.addFields(t, 0, enclosing); err == nil && len(s.fields) == 0 {
			err = fmt.Errorf("%s is a %v, which has no exported field to store; use a type with exported fields, or a string", path, t)
		}
	case k == reflect.Pointer || k == reflect.Slice || k == reflect.Map:
		return s, s.buildElementShapes(enclosing)
	default:
		err = fmt.Errorf(`%s has the unsupported type %v; use another type, or omit the field with the tag parquet:"-"`, path, t)
	}
	if err != nil {
		return nil, err
	}
	return s, s.checkTag()
}

func (s *typeShape) buildElementShapes(enclosing []reflect.Type) (err error) {
	path := s.path + "[]"
	switch s.typ.Kind() {
	case reflect.Pointer:
		s.kind, path = pointerShape, s.path
	case reflect.Slice:
		s.kind = listShape
	default:
		s.kind = mapShape
		if s.key, err = shapeOf(s.typ.Key(), s.path+"[key]", fieldTag{}, enclosing); err != nil {
			return err
		}
		if s.key.kind >= pointerShape {
			return fmt.Errorf("%s has keys of type %v; use strings or numbers, or a slice of structs", s.path, s.key.typ)
		}
	}
	if s.elem, err = shapeOf(s.typ.Elem(), path, s.fieldTag, enclosing); err == nil && s.kind == pointerShape && s.elem.isNilable() {
		err = fmt.Errorf("%s is a %v, but a column has only one kind of null; make it a %v", s.path, s.typ, s.elem.typ)
	}
	return err
}

func (s *typeShape) addFields(t reflect.Type, offset uintptr, enclosing []reflect.Type) error {
	for f := range t.Fields() {
		text, path := f.Tag.Get("parquet"), s.path+"."+f.Name
		name, options, err := parseTag(text)
		switch embedded := f.Anonymous && name == "" && f.Type != timeType; {
		case text == "-":
			continue
		case err != nil:
			return fmt.Errorf("%s: %w", path, err)
		case embedded && f.Type.Kind() == reflect.Pointer:
			return fmt.Errorf("%s is an embedded pointer; embed the struct itself, or give the field a name", path)
		case embedded && f.Type.Kind() == reflect.Struct:
			if err := s.addFields(f.Type, offset+f.Offset, enclosing); err != nil {
				return err
			}
			continue
		case !f.IsExported():
			continue
		case name == "":
			name = f.Name
		}
		if other, ok := s.fieldNamed(name); ok {
			return fmt.Errorf("%s and %s both map to column %q; change one field's tag", other.path, path, name)
		}
		inner, err := shapeOf(f.Type, path, options, enclosing)
		if err != nil {
			return err
		}
		s.fields = append(s.fields, field{name, offset + f.Offset, inner})
	}
	return nil
}

// fieldNamed returns the field whose column has exactly the given name.
func (s *typeShape) fieldNamed(name string) (field, bool) {
	for _, f := range s.fields {
		if f.name == name {
			return f, true
		}
	}
	return field{}, false
}

// memorySize returns the size in bytes of a value of type s. The size includes the target of a pointer, but not the
// content of strings, lists and maps.
func (s *typeShape) memorySize() int {
	if s.kind == pointerShape {
		return int(s.typ.Size() + s.elem.typ.Size())
	}
	return int(s.typ.Size())
}

// isScalar reports whether s is one value of one column, or a pointer to such a value.
func (s *typeShape) isScalar() bool {
	return s.kind < pointerShape || s.kind == pointerShape && s.elem.isScalar()
}

func (s *typeShape) isNilable() bool {
	return s.kind == pointerShape || s.kind == listShape || s.kind == mapShape || s.kind == bytesShape
}

func parseTag(text string) (name string, t fieldTag, err error) {
	parts := strings.Split(text, ",")
	for _, option := range parts[1:] {
		switch key, value, _ := strings.Cut(option, "="); {
		case option == "optional":
			t.optional = true
		case option == "date":
			t.date = true
		case key == "unit" && timeUnitsByName[value] != 0:
			t.unit = timeUnitsByName[value]
		case key == "scale":
			t.hasScale = true
			if t.scale, err = strconv.Atoi(value); err != nil || t.scale < 0 || t.scale > maxInt64Digits {
				return "", t, fmt.Errorf("tag has the scale %q; it must be from 0 to %d", value, maxInt64Digits)
			}
		default:
			return "", t, fmt.Errorf("tag has the unknown option %q; valid options are optional, date, scale=N, and unit=s, ms, us or ns", option)
		}
	}
	return parts[0], t, nil
}

func (s *typeShape) checkTag() error {
	option := ""
	switch {
	case s.date && s.unit != 0:
		return fmt.Errorf("%s has both the options date and unit; remove one", s.path)
	case s.date && s.kind != timeShape:
		option = "date, which is for times"
	case s.unit != 0 && s.kind != timeShape && s.kind != durationShape:
		option = "unit, which is for times and durations"
	case s.hasScale && s.typ.Kind() != reflect.Int64 && s.typ.Kind() != reflect.Int, s.hasScale && s.kind != intShape:
		option = "scale, which is for int64 and int"
	default:
		return nil
	}
	return fmt.Errorf("%s is a %v but has the option %s; remove the option", s.path, s.typ, option)
}
