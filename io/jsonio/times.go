package jsonio

import (
	"cmp"
	"fmt"
	"math"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"time"
	"unsafe"

	"github.com/millrace/millrace/internal/util/stamping"
	"github.com/millrace/millrace/io/internal/jsondecode"
	"github.com/millrace/millrace/io/internal/timetext"
	"github.com/millrace/millrace/model"
)

var (
	timeType      = reflect.TypeFor[time.Time]()
	timestampType = reflect.TypeFor[model.Timestamp]()

	february1970 = model.TimestampOf(time.Date(1970, 2, 1, 0, 0, 0, 0, time.UTC))
	year10000    = model.TimestampOf(time.Date(10000, 1, 1, 0, 0, 0, 0, time.UTC))
)

// epochLayouts has the layout of each TimeUnit that is not the largest.
var epochLayouts = map[time.Duration]string{time.Millisecond: "unixms", time.Microsecond: "unixus", time.Nanosecond: "unixns"}

// A timeField extracts the event time from a row field. It uses offsets because reflection would move each row to
// the heap.
type timeField struct {
	name           string
	fieldIndexPath []int // indexes into Shape.Fields
	optional       bool
	// zeroMeansMissing is set for an optional non-pointer number, where 0 is indistinguishable from a missing value.
	zeroMeansMissing bool
	// To find the field, start at the row. For each element of pointerOffsets, add it to the address and follow the
	// pointer there. Then add f.offset.
	pointerOffsets []uintptr
	offset         uintptr
	kind           reflect.Kind // Struct means time.Time
	unit           time.Duration
	epochLayout    string          // from epochLayouts
	textParser     timetext.Parser // for a string field without a unit
}

func timeFieldOf(row reflect.Type, s *jsondecode.Shape, name string, unit time.Duration, text timetext.Parser) (*timeField, error) {
	f := &timeField{name: name, unit: unit, epochLayout: epochLayouts[unit], textParser: text}
	t := f.followPointers(row)
	for rest := name; rest != ""; {
		if s.Kind != jsondecode.Struct {
			return nil, fmt.Errorf("TimeField is %q, but %v is not a struct decoded field by field; set EventTime instead", name, s.Type)
		}
		i := slices.IndexFunc(s.Fields, func(f jsondecode.Field) bool { return f.Name == rest })
		if i < 0 {
			i = slices.IndexFunc(s.Fields, func(f jsondecode.Field) bool { return strings.HasPrefix(rest, f.Name+".") })
		}
		if i < 0 {
			return nil, fmt.Errorf("TimeField is %q, but %v has no field %q; its fields in JSON are %s", name, s.Type, rest, s.FieldNames())
		}
		next := s.Fields[i]
		f.textParser.Layout = cmp.Or(next.Layout, f.textParser.Layout)
		for _, j := range next.Index {
			f.offset += t.Field(j).Offset
			t = f.followPointers(t.Field(j).Type)
		}
		f.fieldIndexPath, f.optional = append(f.fieldIndexPath, i), f.optional || next.Optional
		s, rest = next.Shape, strings.TrimPrefix(rest[len(next.Name):], ".")
	}
	f.zeroMeansMissing = f.optional && !s.Nilable && unit != 0 && t.Kind() != reflect.String
	return f, f.setKind(t)
}

// followPointers appends one element to pointerOffsets for each level of indirection in t, and returns the underlying
// non-pointer type.
func (f *timeField) followPointers(t reflect.Type) reflect.Type {
	for ; t.Kind() == reflect.Pointer; t = t.Elem() {
		f.pointerOffsets, f.offset = append(f.pointerOffsets, f.offset), 0
	}
	return t
}

func (f *timeField) setKind(t reflect.Type) error {
	const units = "time.Second, Millisecond, Microsecond or Nanosecond"
	f.kind = t.Kind()
	isTime := t == timestampType || f.kind == reflect.Struct && t.ConvertibleTo(timeType)
	isNumber := slices.Contains([]reflect.Kind{reflect.Int, reflect.Int32, reflect.Int64, reflect.Uint32, reflect.Uint64, reflect.Float64}, f.kind)
	switch {
	case isTime && f.unit != 0:
		return fmt.Errorf("TimeUnit is set, but the field %q is a %v, which is text in JSON; unset TimeUnit, and for numbers set TimeLayout to \"unix\", \"unixms\", \"unixus\" or \"unixns\"", f.name, t)
	case isTime:
		f.unit = time.Microsecond
	case !isNumber && f.kind != reflect.String:
		return fmt.Errorf("the TimeField %q is a %v; make it a time.Time, a string, an int64 or a float64, or set EventTime instead", f.name, t)
	case isNumber && f.unit == 0:
		return fmt.Errorf("the TimeField %q is a number; set TimeUnit to %s", f.name, units)
	case !slices.Contains([]time.Duration{0, time.Second, time.Millisecond, time.Microsecond, time.Nanosecond}, f.unit):
		return fmt.Errorf("TimeUnit is %v; use %s", f.unit, units)
	}
	return nil
}

// address returns the address of the field in row, or nil if a pointer on the path is nil.
func (f *timeField) address(row unsafe.Pointer) unsafe.Pointer {
	for _, offset := range f.pointerOffsets {
		if row = *(*unsafe.Pointer)(unsafe.Add(row, offset)); row == nil {
			return nil
		}
	}
	return unsafe.Add(row, f.offset)
}

// timestampOf returns the event time of a row, or NoTimestamp if the field is nil or empty. ok is false if the value is not a
// valid time.
func (f *timeField) timestampOf(row unsafe.Pointer) (t model.Timestamp, ok bool) {
	p := f.address(row)
	if p == nil {
		return model.NoTimestamp, true
	}
	switch f.kind {
	case reflect.Struct:
		return stamping.TimestampOrNone(model.TimestampOf(*(*time.Time)(p))), true
	case reflect.String:
		return f.timestampOfText(*(*string)(p))
	case reflect.Float64:
		return f.timestampOfFloat(*(*float64)(p))
	case reflect.Int:
		return f.timestampOfInt(int64(*(*int)(p)))
	case reflect.Int32:
		return f.timestampOfInt(int64(*(*int32)(p)))
	case reflect.Uint32:
		return f.timestampOfInt(int64(*(*uint32)(p)))
	case reflect.Uint64:
		return f.timestampOfInt(int64(min(*(*uint64)(p), math.MaxInt64)))
	default:
		return f.timestampOfInt(*(*int64)(p))
	}
}

func (f *timeField) timestampOfInt(n int64) (model.Timestamp, bool) {
	if f.unit == time.Nanosecond {
		return model.TimestampOf(time.Unix(0, n)), n < math.MaxInt64
	}
	micros := int64(f.unit / time.Microsecond)
	return model.Timestamp(n * micros), n > int64(stamping.ZeroTime)/micros && n < int64(year10000)/micros
}

func (f *timeField) timestampOfFloat(x float64) (model.Timestamp, bool) {
	micros := math.Round(x * (float64(f.unit) / 1e3))
	return model.Timestamp(micros), micros > float64(stamping.ZeroTime) && micros < float64(year10000)
}

func (f *timeField) timestampOfText(s string) (model.Timestamp, bool) {
	if s == "" {
		return model.NoTimestamp, true
	}
	if f.unit == 0 {
		t, err := f.textParser.Parse(s)
		return stamping.TimestampOrNone(model.TimestampOf(t)), err == nil
	}
	if n, err := strconv.ParseInt(s, 10, 64); err == nil {
		return f.timestampOfInt(n)
	}
	x, err := strconv.ParseFloat(s, 64)
	t, ok := f.timestampOfFloat(x)
	return t, ok && err == nil
}

// validatedTimestamp returns the event time of a row that [timeField.check] has accepted.
func (f *timeField) validatedTimestamp(row unsafe.Pointer) model.Timestamp {
	t, _ := f.timestampOf(row)
	if t == 0 && f.zeroMeansMissing {
		return model.NoTimestamp
	}
	return t
}

// check validates the event time of a row decoded from b.
func (f *timeField) check(row unsafe.Pointer, s *jsondecode.Shape, b []byte) *fieldError {
	if f.kind == reflect.Struct && len(f.pointerOffsets) == 0 && !(*time.Time)(unsafe.Add(row, f.offset)).IsZero() {
		return nil // the usual case needs no conversion
	}
	switch t, ok := f.timestampOf(row); {
	case !ok && f.unit == 0:
		_, err := f.textParser.Parse(*(*string)(f.address(row)))
		return &fieldError{f.name, err}
	case !ok:
		return fieldErrorf(f.name, "value is outside the years 1 to 9999 in units of %v; check TimeUnit", f.unit)
	case !f.optional && (t == model.NoTimestamp || t == 0 && !hasValue(s, b, f.fieldIndexPath)):
		return fieldErrorf(f.name, "the event time is missing; to allow this, make the field a pointer")
	case t > 0 && t < february1970 && f.epochLayout != "":
		number := float64(t) * float64(time.Microsecond) / float64(f.unit)
		if jsondecode.LikelierLayout(f.epochLayout, number, t.Time()) != "" {
			return fieldErrorf(f.name, "value is in January 1970 in units of %v, but recent in a larger unit; correct TimeUnit, or set EventTime instead if 1970 is right", f.unit)
		}
	}
	return nil
}
