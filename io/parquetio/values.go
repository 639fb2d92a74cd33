package parquetio

import (
	"encoding/hex"
	"errors"
	"fmt"
	"math"
	"math/big"
	"reflect"
	"strconv"
	"strings"
	"time"
	"unsafe"

	"github.com/parquet-go/parquet-go"
	"github.com/parquet-go/parquet-go/format"

	"github.com/millrace/millrace/model"
)

// A fieldSetter stores a non-null value in the field at p. It copies the value's bytes.
type fieldSetter func(v *parquet.Value, p unsafe.Pointer) error

// fieldSetterOf returns the function that stores values of column n in a field of shape s, or nil if their types are incompatible.
func fieldSetterOf(s *typeShape, n *schemaNode) fieldSetter {
	raw := n.logical == logicalText || n.logical == logicalBinary || n.logical == logicalUUID
	switch {
	case n.logical == logicalNull:
		return func(*parquet.Value, unsafe.Pointer) error {
			return errors.New("column of null type has a value")
		}
	case n.logical == logicalDecimal:
		return decimalSetter(s, n)
	case s.kind == boolShape && n.logical == logicalBoolean:
		return func(v *parquet.Value, p unsafe.Pointer) error { *(*bool)(p) = v.Boolean(); return nil }
	case s.kind == intShape && !s.hasScale:
		return intSetter(s, n)
	case s.kind == floatShape:
		return floatSetter(s, n)
	case s.kind == timeShape:
		return timeSetter(s, n)
	case s.kind == durationShape:
		return durationSetter(s, n)
	case s.kind == stringShape && n.logical == logicalUUID:
		return func(v *parquet.Value, p unsafe.Pointer) error {
			h := hex.EncodeToString(v.ByteArray())
			*(*string)(p) = h[:8] + "-" + h[8:12] + "-" + h[12:16] + "-" + h[16:20] + "-" + h[20:]
			return nil
		}
	case s.kind == stringShape && raw:
		return func(v *parquet.Value, p unsafe.Pointer) error { *(*string)(p) = string(v.ByteArray()); return nil }
	case s.kind == bytesShape && raw:
		return func(v *parquet.Value, p unsafe.Pointer) error {
			*(*[]byte)(p) = append([]byte{}, v.ByteArray()...)
			return nil
		}
	case s.kind == byteArrayShape && raw:
		length := s.typ.Len()
		return func(v *parquet.Value, p unsafe.Pointer) error {
			if b := v.ByteArray(); len(b) != length {
				return fmt.Errorf("value has %d bytes, which differs from the length of the field's array; make the field a []byte", len(b))
			}
			copy(unsafe.Slice((*byte)(p), length), v.ByteArray())
			return nil
		}
	}
	return nil
}

// integerValue returns a value of an integer column. If the second result is true, the value is unsigned and too large
// for an int64, and the first result must be converted to uint64.
func (n *schemaNode) integerValue(v *parquet.Value) (i int64, exceedsInt64 bool) {
	switch {
	case n.physical == format.Int64:
		i = v.Int64()
		return i, n.unsigned && i < 0
	case n.unsigned:
		return int64(v.Uint32()), false
	}
	return int64(v.Int32()), false
}

func formatInteger(i int64, exceedsInt64 bool) string {
	if exceedsInt64 {
		return strconv.FormatUint(uint64(i), 10)
	}
	return strconv.FormatInt(i, 10)
}

// An intField describes the size and signedness of an integer field.
type intField struct {
	size     uintptr
	unsigned bool
}

func intFieldOf(t reflect.Type) intField { return intField{t.Size(), t.Kind() >= reflect.Uint} }

func (f intField) load(p unsafe.Pointer) int64 {
	var u uint64
	switch f.size {
	case 8:
		return *(*int64)(p)
	case 4:
		u = uint64(*(*uint32)(p))
	case 2:
		u = uint64(*(*uint16)(p))
	default:
		u = uint64(*(*uint8)(p))
	}
	if f.unsigned {
		return int64(u)
	}
	shift := 64 - 8*f.size
	return int64(u) << shift >> shift
}

func (f intField) store(p unsafe.Pointer, i int64, exceedsInt64 bool) error {
	switch f.size {
	case 8:
		*(*int64)(p) = i
	case 4:
		*(*int32)(p) = int32(i)
	case 2:
		*(*int16)(p) = int16(i)
	default:
		*(*int8)(p) = int8(i)
	}
	if i < 0 && exceedsInt64 != f.unsigned || f.size < 8 && f.load(p) != i {
		return fmt.Errorf("value %s is out of range; use a field type that can hold it", formatInteger(i, exceedsInt64))
	}
	return nil
}

func intSetter(s *typeShape, n *schemaNode) fieldSetter {
	to := intFieldOf(s.typ)
	switch n.logical {
	case logicalInteger:
		return func(v *parquet.Value, p unsafe.Pointer) error {
			i, exceedsInt64 := n.integerValue(v)
			return to.store(p, i, exceedsInt64)
		}
	case logicalDouble: // pandas converts integer columns with nulls to doubles
		return func(v *parquet.Value, p unsafe.Pointer) error {
			f := v.Double()
			if f != math.Trunc(f) || math.Abs(f) > maxExactFloat64Int {
				return fmt.Errorf("value %v is not an exact integer; make the field a float64", f)
			}
			return to.store(p, int64(f), false)
		}
	}
	return nil
}

// maxExactFloat64Int is the bound up to which float64 represents every integer.
const maxExactFloat64Int = 1 << 53

// maxExactPowerOfTen is the largest exponent for which float64 represents the power of ten.
const maxExactPowerOfTen = 22

// maxShortDecimal is the largest number of 15 digits. A float64 keeps that many at any scale.
const maxShortDecimal = 999_999_999_999_999

func floatSetter(s *typeShape, n *schemaNode) fieldSetter {
	switch isFloat64 := s.typ.Kind() == reflect.Float64; {
	case n.logical == logicalFloat && !isFloat64:
		return func(v *parquet.Value, p unsafe.Pointer) error { *(*float32)(p) = v.Float(); return nil }
	case n.logical == logicalFloat:
		return func(v *parquet.Value, p unsafe.Pointer) error { *(*float64)(p) = float64(v.Float()); return nil }
	case n.logical == logicalDouble && isFloat64:
		return func(v *parquet.Value, p unsafe.Pointer) error { *(*float64)(p) = v.Double(); return nil }
	case n.logical == logicalInteger && isFloat64:
		return func(v *parquet.Value, p unsafe.Pointer) error {
			i, exceedsInt64 := n.integerValue(v)
			if exceedsInt64 || i > maxExactFloat64Int || i < -maxExactFloat64Int {
				return fmt.Errorf("value %s may lose precision; make the field an integer", formatInteger(i, exceedsInt64))
			}
			*(*float64)(p) = float64(i)
			return nil
		}
	}
	return nil
}

const (
	secondsPerDay = 24 * 60 * 60
	// The Unix times at which the years 0 and 10000 start. A column value outside this range is assumed to have the wrong
	// unit or to be a sentinel.
	minUnixSecond, endUnixSecond = -62167219200, 253402300800
	julianDayOf1970              = 2440588
)

// timeDecoderOf returns a function that converts values of n to times, or nil. unit is the unit of a plain integer
// column, or 0.
func timeDecoderOf(n *schemaNode, unit time.Duration) func(*parquet.Value) (time.Time, error) {
	switch {
	case n.logical == logicalTimestamp && n.physical == format.Int96:
		return func(v *parquet.Value) (time.Time, error) {
			i := v.Int96()
			return timeOf((int64(i[2])-julianDayOf1970)*secondsPerDay, int64(i[1])<<32|int64(i[0]))
		}
	case n.logical == logicalDate && n.physical == format.Int32:
		return func(v *parquet.Value) (time.Time, error) { return timeOf(int64(v.Int32())*secondsPerDay, 0) }
	case n.logical == logicalTimestamp:
		unit = n.unit
	case n.logical != logicalInteger || unit == 0:
		return nil
	}
	if unit == time.Microsecond && n.physical == format.Int64 && !n.unsigned { // the usual type; a constant divisor is much faster
		return func(v *parquet.Value) (time.Time, error) { return timeOf(v.Int64()/1e6, v.Int64()%1e6*1e3) }
	}
	perSecond := int64(time.Second / unit)
	return func(v *parquet.Value) (time.Time, error) {
		i, exceedsInt64 := n.integerValue(v)
		if exceedsInt64 {
			return time.Time{}, errYearOutOfRange
		}
		return timeOf(i/perSecond, i%perSecond*int64(unit))
	}
}

var errYearOutOfRange = errors.New("time is outside of the years 0 to 9999; correct the value, or the unit in the field's tag")

func timeOf(seconds, nanoseconds int64) (time.Time, error) {
	if seconds < minUnixSecond || seconds >= endUnixSecond {
		return time.Time{}, errYearOutOfRange
	}
	return time.Unix(seconds, nanoseconds).UTC(), nil
}

func timeSetter(s *typeShape, n *schemaNode) fieldSetter {
	clock := timeDecoderOf(n, s.unit)
	switch {
	case clock == nil:
		return nil
	case s.typ == timeType:
		return func(v *parquet.Value, p unsafe.Pointer) (err error) {
			*(*time.Time)(p), err = clock(v)
			return err
		}
	}
	return func(v *parquet.Value, p unsafe.Pointer) error {
		t, err := clock(v)
		*(*model.Timestamp)(p) = model.TimestampOf(t)
		return err
	}
}

func durationSetter(s *typeShape, n *schemaNode) fieldSetter {
	unit := int64(s.unit)
	if n.logical == logicalTimeOfDay {
		unit = int64(n.unit)
	} else if n.logical != logicalInteger || unit == 0 {
		return nil
	}
	return func(v *parquet.Value, p unsafe.Pointer) error {
		i, exceedsInt64 := n.integerValue(v)
		if exceedsInt64 || i*unit/unit != i {
			return fmt.Errorf("value %s exceeds the maximum duration of 292 years; correct the unit, or make the field an integer", formatInteger(i, exceedsInt64))
		}
		*(*int64)(p) = i * unit
		return nil
	}
}

// unscaledDecimal returns the unscaled value of a decimal as an int64 or, if the value does not fit in 64 bits, as a
// big.Int.
func (n *schemaNode) unscaledDecimal(v *parquet.Value) (int64, *big.Int) {
	if n.physical == format.Int32 || n.physical == format.Int64 {
		i, _ := n.integerValue(v)
		return i, nil
	}
	var i int64
	b := v.ByteArray()
	negative := len(b) > 0 && b[0] >= 0x80
	if negative {
		i = -1
	}
	for _, c := range b {
		if i<<8>>8 != i {
			large := new(big.Int).SetBytes(b)
			if negative {
				large.Sub(large, new(big.Int).Lsh(big.NewInt(1), uint(8*len(b))))
			}
			return 0, large
		}
		i = i<<8 | int64(c)
	}
	return i, nil
}

func (n *schemaNode) decimalText(v *parquet.Value) string {
	i, large := n.unscaledDecimal(v)
	digits, sign := strconv.FormatInt(i, 10), ""
	if large != nil {
		digits = large.String()
	}
	if n.scale == 0 {
		return digits
	}
	if digits[0] == '-' {
		digits, sign = digits[1:], "-"
	}
	digits = strings.Repeat("0", max(0, n.scale+1-len(digits))) + digits
	point := len(digits) - n.scale
	return sign + digits[:point] + "." + digits[point:]
}

func decimalSetter(s *typeShape, n *schemaNode) fieldSetter {
	switch {
	case s.kind == stringShape:
		return func(v *parquet.Value, p unsafe.Pointer) error { *(*string)(p) = n.decimalText(v); return nil }
	case s.typ.Kind() == reflect.Float64:
		power := math.Pow10(n.scale)
		return func(v *parquet.Value, p unsafe.Pointer) (err error) {
			if i, large := n.unscaledDecimal(v); large == nil && -maxShortDecimal <= i && i <= maxShortDecimal && n.scale <= maxExactPowerOfTen {
				*(*float64)(p) = float64(i) / power // both are exact, so the quotient is correctly rounded
			} else {
				*(*float64)(p), err = strconv.ParseFloat(n.decimalText(v), 64)
			}
			return err
		}
	case s.kind == intShape && (s.hasScale || n.scale == 0):
		return scaledIntSetter(s, n)
	}
	return nil
}

// scaledIntSetter stores decimals as integers of the field's scale.
func scaledIntSetter(s *typeShape, n *schemaNode) fieldSetter {
	power := func(exponent int) *big.Int {
		return new(big.Int).Exp(big.NewInt(10), big.NewInt(int64(exponent)), nil)
	}
	to, up, divisor := intFieldOf(s.typ), power(s.scale), power(n.scale)
	var x, remainder big.Int
	return func(v *parquet.Value, p unsafe.Pointer) error {
		i, large := n.unscaledDecimal(v)
		if large == nil && s.scale == n.scale {
			return to.store(p, i, false)
		}
		if large == nil {
			large = x.SetInt64(i)
		}
		if x.QuoRem(x.Mul(large, up), divisor, &remainder); remainder.Sign() != 0 || !x.IsInt64() {
			return fmt.Errorf("value %s cannot be represented with scale %d; change the scale, or make the field a string", n.decimalText(v), s.scale)
		}
		return to.store(p, x.Int64(), false)
	}
}
