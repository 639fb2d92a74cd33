// Package logical converts between the binary encodings of times, decimals and bytes in Avro, Protobuf and Debezium, and
// the JSON from which a table reads its columns.
//
// Invariant: a value outside the range of SQL becomes text that no such column accepts, so it is an error only if the
// table declares its column.
package logical

import (
	"encoding/hex"
	"errors"
	"fmt"
	"math"
	"math/big"
	"strconv"
	"strings"
	"time"

	"github.com/millrace/millrace/internal/sql/value"
)

// A Time is the meaning of an integer that counts units of time. The zero value is a plain integer.
type Time struct {
	// Kind is Date, Timestamp or TimestampTZ for the units since 1970, or Interval for a duration or a time of day.
	Kind value.Kind
	Unit time.Duration
}

// Days is the encoding of dates.
var Days = Time{value.Date, 24 * time.Hour}

// ConnectTimes has the encodings of Debezium and Kafka Connect by the names of their schemas.
var ConnectTimes = map[string]Time{
	"io.debezium.time.Date":                   Days,
	"io.debezium.time.Time":                   {value.Interval, time.Millisecond},
	"io.debezium.time.MicroTime":              {value.Interval, time.Microsecond},
	"io.debezium.time.NanoTime":               {value.Interval, time.Nanosecond},
	"io.debezium.time.Timestamp":              {value.Timestamp, time.Millisecond},
	"io.debezium.time.MicroTimestamp":         {value.Timestamp, time.Microsecond},
	"io.debezium.time.NanoTimestamp":          {value.Timestamp, time.Nanosecond},
	MicroDuration:                             {value.Interval, time.Microsecond},
	"io.debezium.time.NanoDuration":           {value.Interval, time.Nanosecond},
	"org.apache.kafka.connect.data.Date":      Days,
	"org.apache.kafka.connect.data.Time":      {value.Interval, time.Millisecond},
	"org.apache.kafka.connect.data.Timestamp": {value.Timestamp, time.Millisecond},
}

// The names of other schemas of Debezium and Kafka Connect.
const (
	ConnectDecimal       = "org.apache.kafka.connect.data.Decimal"
	VariableScaleDecimal = "io.debezium.data.VariableScaleDecimal"
	MicroDuration        = "io.debezium.time.MicroDuration"
	DebeziumJSON         = "io.debezium.data.Json"
)

// LosesMonths reports whether a number with the named schema may stand for an interval with months, which Debezium counts
// as 30.4375 days each.
func LosesMonths(name string, n int64) bool {
	const month = 2_629_800 * value.Second
	return name == MicroDuration && (n >= month || n <= -month)
}

// The texts of the errors for values of Debezium that a column does not keep.
const (
	MonthsProblem   = "the interval arrives as microseconds, so any month in it has become 30.4375 days"
	MonthsRemedy    = "set Debezium's interval.handling.mode=string"
	JSONNullProblem = "the source holds the JSON document null, which would be read as NULL"
	JSONNullRemedy  = "store NULL in the source"
)

// Micros converts n units to microseconds, rounding down. It reports false if they overflow.
func (t Time) Micros(n int64) (int64, bool) {
	micros, ok := value.MulInts(n, max(t.Unit.Microseconds(), 1))
	if !ok || micros == math.MinInt64 {
		return 0, false
	}
	if t.Unit == time.Nanosecond {
		micros = n / 1000
		if n%1000 < 0 {
			micros--
		}
	}
	return micros, true
}

// Append appends n units as a JSON string. Nanoseconds are rounded down to microseconds.
func (t Time) Append(b []byte, n int64) []byte {
	micros, ok := t.Micros(n)
	if !ok {
		return fmt.Appendf(b, `"%d, which is out of range"`, n)
	}

	switch t.Kind {
	case value.Date, value.Timestamp:
		return value.AppendJSON(b, t.Kind.Type(), value.Value{N: micros}, time.UTC)
	case value.TimestampTZ:
		b = time.UnixMicro(micros).UTC().AppendFormat(append(b, '"'), time.RFC3339Nano)
	default:
		b = value.Append(append(b, '"'), value.Interval.Type(), value.Value{N: micros}, time.UTC)
	}
	return append(b, '"')
}

// Parse is the inverse of [Time.Append], for the content of the string. It rounds down to the unit.
func (t Time) Parse(text string) (int64, error) {
	micros, err := t.parseMicros(text)
	if err != nil {
		return 0, err
	}
	if t.Unit != time.Nanosecond {
		unit := t.Unit.Microseconds()
		return value.FloorTo(micros, unit) / unit, nil
	}
	nanos, ok := value.MulInts(micros, 1000)
	if !ok {
		return 0, fmt.Errorf("%s is out of range for nanoseconds", text)
	}
	return nanos, nil
}

func (t Time) parseMicros(text string) (int64, error) {
	if t.Kind != value.Interval {
		local, offset, kind := value.ParseTime(text)
		if kind != t.Kind {
			return 0, fmt.Errorf("%.40q is not a %v; declare the column with that type", text, t.Kind)
		}
		return local - offset, nil
	}

	v, err := value.ParseInput(value.Interval.Type(), text, time.UTC)
	if err != nil {
		return 0, err
	}
	days, daysFit := value.MulInts(int64(v.Aux), value.Day)
	micros, sumFits := value.AddInts(days, v.N)
	if v.Months() != 0 || !daysFit || !sumFits {
		return 0, fmt.Errorf("the interval %s has months or is too long for a duration", text)
	}
	return micros, nil
}

// AppendDecimal appends a JSON number, given its unscaled value in big-endian two's complement.
func AppendDecimal(b, unscaled []byte, scale int64) []byte {
	if scale < 0 || scale > value.MaxScale {
		b = appendInteger(b, unscaled)
		return strconv.AppendInt(append(b, 'e'), -scale, 10)
	}

	var scratch [48]byte
	digits := appendInteger(scratch[:0], unscaled)
	if digits[0] == '-' {
		b = append(b, '-')
		digits = digits[1:]
	}
	whole := max(len(digits)-int(scale), 0)
	b = append(b, digits[:whole]...)
	if whole == 0 {
		b = append(b, '0')
	}
	if scale > 0 {
		b = append(b, '.')
	}
	for range int(scale) - len(digits) {
		b = append(b, '0')
	}
	return append(b, digits[whole:]...)
}

func appendInteger(b, bigEndian []byte) []byte {
	if n, ok := Int64(bigEndian); ok {
		return strconv.AppendInt(b, n, 10)
	}
	n := new(big.Int).SetBytes(bigEndian)
	if bigEndian[0] >= 0x80 {
		n.Sub(n, new(big.Int).Lsh(big.NewInt(1), uint(8*len(bigEndian))))
	}
	return n.Append(b, 10)
}

// Int64 returns a number in big-endian two's complement, and whether it fits.
func Int64(bigEndian []byte) (n int64, ok bool) {
	if len(bigEndian) > 0 && bigEndian[0] >= 0x80 {
		n = -1
	}
	for _, c := range bigEndian {
		if n<<8>>8 != n {
			return 0, false
		}
		n = n<<8 | int64(c)
	}
	return n, true
}

// Unscaled is the inverse of [AppendDecimal]. The result has at least the given size. It never rounds.
func Unscaled(number string, precision, scale, size int) ([]byte, error) {
	r, ok := new(big.Rat).SetString(number)
	if !ok {
		return nil, fmt.Errorf("%.40s is not a number", number)
	}
	r.Mul(r, new(big.Rat).SetInt(new(big.Int).Exp(big.NewInt(10), big.NewInt(int64(scale)), nil)))
	n := r.Num()
	if !r.IsInt() || len(strings.TrimPrefix(n.String(), "-")) > precision {
		return nil, fmt.Errorf("%.40s does not fit in the schema's decimal; declare the column as numeric(%d,%d)", number, precision, scale)
	}

	size = max(size, n.BitLen()/8+1)
	if n.Sign() < 0 {
		n.Add(n, new(big.Int).Lsh(big.NewInt(1), uint(8*size)))
	}
	return n.FillBytes(make([]byte, size)), nil
}

// AppendBytes appends a JSON string with PostgreSQL's text of a bytea, such as \x01ff.
func AppendBytes(b, data []byte) []byte {
	b = append(b, `"\\x`...)
	return append(hex.AppendEncode(b, data), '"')
}

// ParseBytes is the inverse of [AppendBytes], for the content of the string.
func ParseBytes(text string) ([]byte, error) {
	digits, ok := strings.CutPrefix(text, `\x`)
	if !ok {
		return nil, errors.New(`bytes must have the form \x01ff`)
	}
	return hex.DecodeString(digits)
}

// AppendFloat appends a number with the given size in bits. NaN and the infinities become strings.
func AppendFloat(b []byte, f float64, bits int) []byte {
	if math.IsNaN(f) || math.IsInf(f, 0) {
		return value.AppendJSON(b, value.Double.Type(), value.OfFloat(f), time.UTC)
	}
	if size := math.Abs(f); size != 0 && (size < 1e-6 || size >= 1e21) {
		return strconv.AppendFloat(b, f, 'e', -1, bits)
	}
	return strconv.AppendFloat(b, f, 'f', -1, bits)
}

// Separate appends a comma unless b ends with the start of a JSON array or object.
func Separate(b []byte) []byte {
	if last := b[len(b)-1]; last == '[' || last == '{' {
		return b
	}
	return append(b, ',')
}

// Text returns the content of a JSON string, or any other JSON value as it is.
func Text(member string) string {
	if member[0] == '"' {
		return value.Unquote(member)
	}
	return member
}
