package parquetio

import (
	"errors"
	"fmt"
	"math/big"
	"reflect"
	"regexp"
	"strconv"
	"strings"
	"time"
	"unsafe"

	"github.com/parquet-go/parquet-go"
	"github.com/parquet-go/parquet-go/format"

	"github.com/millrace/millrace/io/internal/hive"
)

// partitionFieldReader returns a fieldReader that sets a field of type s to the value in a Hive partition directory
// name. If the value does not fit the field, it returns an error immediately, because every row of the file would fail.
func partitionFieldReader(s *typeShape, partition hive.Partition) (fieldReader, error) {
	text, err := partition.Value()
	if err != nil {
		return nil, fmt.Errorf("%s: %w", s.path, err)
	}
	if text == "" { // Hive uses one directory for null and for the empty string
		if !s.isNilable() && !s.optional && s.kind != stringShape {
			return nil, fmt.Errorf("the partition directory %s is null, but %s is a %v; make it a pointer, or tag it optional", partition.Directory, s.path, s.typ)
		}
		return func(unsafe.Pointer) error { return nil }, nil
	}
	target := s
	if s.kind == pointerShape {
		target = s.elem
	}
	var fill fieldReader
	v, n, err := parsePartitionValue(target, text)
	if err == nil {
		set := fieldSetterOf(target, &n)
		fill = func(p unsafe.Pointer) error { return set(&v, p) }
		if target.kind == stringShape { // strings are immutable, so rows can share one
			fill = func(p unsafe.Pointer) error { *(*string)(p) = text; return nil }
		}
		err = fill(reflect.New(target.typ).UnsafePointer())
	}
	if err != nil {
		return nil, fmt.Errorf("the partition directory %s does not fit %s, a %v: %w", partition.Directory, s.path, s.typ, err)
	}
	if s.kind == pointerShape {
		fill = pointerFieldReader(s, fill)
	}
	return fill, nil
}

var plainDecimalPattern = regexp.MustCompile(`^[-+]?\d+(\.\d+)?$`)

// parsePartitionValue converts the text of a partition directory's value to a Parquet value and column type compatible
// with s. Partition values can then go through the same range checks as column values.
func parsePartitionValue(s *typeShape, text string) (v parquet.Value, n schemaNode, err error) {
	switch {
	case s.kind == stringShape, s.kind == bytesShape, s.kind == byteArrayShape:
		return parquet.ByteArrayValue([]byte(text)), schemaNode{logical: logicalText}, nil
	case s.kind == boolShape:
		var b bool
		b, err = strconv.ParseBool(text)
		v, n = parquet.BooleanValue(b), schemaNode{logical: logicalBoolean}
	case s.kind == floatShape:
		var f float64
		f, err = strconv.ParseFloat(text, s.typ.Bits())
		if v, n = parquet.DoubleValue(f), (schemaNode{logical: logicalDouble}); s.typ.Kind() == reflect.Float32 {
			v, n = parquet.FloatValue(float32(f)), schemaNode{logical: logicalFloat}
		}
	case s.kind == timeShape && (s.unit == 0 || !plainDecimalPattern.MatchString(text)):
		var t time.Time
		t, err = hive.ParseTime(text, time.UTC)
		v, n = parquet.Int64Value(t.UnixMicro()), schemaNode{logical: logicalTimestamp, physical: format.Int64, unit: time.Microsecond}
		if t.After(minNanosecondTime) && t.Before(maxNanosecondTime) {
			v, n.unit = parquet.Int64Value(t.UnixNano()), time.Nanosecond
		}
	case s.kind == intShape, s.unit != 0 && (s.kind == timeShape || s.kind == durationShape):
		v, n, err = parseScaledDecimal(text, s)
		if s.hasScale {
			n.logical, n.scale = logicalDecimal, s.scale
		}
	default:
		err = errors.New("partition values cannot be converted to this type")
	}
	if err != nil {
		err = fmt.Errorf("%w; make the field a string", err)
	}
	return v, n, err
}

// parseScaledDecimal returns a decimal number in units of 10^-s.scale.
func parseScaledDecimal(text string, s *typeShape) (parquet.Value, schemaNode, error) {
	scale := s.scale
	integerPart, fraction, _ := strings.Cut(text, ".")
	if fraction = strings.TrimRight(fraction, "0"); plainDecimalPattern.MatchString(text) && len(fraction) <= scale {
		i, _ := new(big.Int).SetString(integerPart+fraction+strings.Repeat("0", scale-len(fraction)), 10)
		switch {
		case i.IsInt64():
			return parquet.Int64Value(i.Int64()), schemaNode{logical: logicalInteger, physical: format.Int64}, nil
		case i.IsUint64() && !s.hasScale:
			return parquet.Int64Value(int64(i.Uint64())), schemaNode{logical: logicalInteger, physical: format.Int64, unsigned: true}, nil
		}
	}
	return parquet.Value{}, schemaNode{}, fmt.Errorf("%q is not a 64-bit number with at most %d decimal places", text, scale)
}
