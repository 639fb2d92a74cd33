package clickhouseio

import (
	"bytes"
	"context"
	"log/slog"
	"math"

	"github.com/millrace/millrace/internal/warncode"
)

// A valueChange is a way in which the stored value differs from the written one. In a key, most are errors instead.
type valueChange int

const (
	truncatedDigits valueChange = iota
	roundedFloat
	droppedTimeOfDay
	replacedBytes
	emptiedNull
	valueChangeCount
)

var changeWarnings = [valueChangeCount]struct{ message, remedy string }{
	truncatedDigits:  {"ClickHouse truncates the fractional digits of a value", "use a type with more digits, or round the value in the pipeline"},
	roundedFloat:     {"ClickHouse rounds a number to a floating-point type", "use a type with more digits, or round the value in the pipeline"},
	droppedTimeOfDay: {"ClickHouse stores only the date of a time", "use a DateTime column, or truncate the time in the pipeline"},
	replacedBytes:    {"ClickHouse receives U+FFFD for bytes that are not UTF-8", "convert the text, or use a []byte field, which is stored in Base64"},
	emptiedNull:      {"ClickHouse stores NULL as an empty value, because the type has no NULL", "use coalesce to confirm it, or add a column that tells them apart"},
}

// A changeLog reports the changed values of a table.
type changeLog struct {
	// hasSQLNulls is set if null differs from an empty value. A nil slice or map of Go does not.
	hasSQLNulls bool
}

type columnChanges struct {
	changeLog
	ctx           context.Context
	table, column string
}

func (l *changeLog) of(ctx context.Context, table, column string) *columnChanges {
	return &columnChanges{*l, ctx, table, column}
}

func (c *columnChanges) report(change valueChange) {
	if change == emptiedNull && !c.hasSQLNulls {
		return
	}
	w := changeWarnings[change]
	if log := warncode.ValueChanged.Report(c.ctx, c.table, c.column, w.message); log.Enabled(c.ctx, slog.LevelWarn) {
		log.Warn(w.message, "table", c.table, "column", c.column, "to do", w.remedy)
	}
}

// reportingReplacedBytes returns a converter that reports a string with invalid UTF-8.
func (c *columnChanges) reportingReplacedBytes(convert converter) converter {
	return func(dst, value []byte) ([]byte, error) {
		if bytes.Contains(value, []byte(`\ufffd`)) && replacedByte.Match(value) {
			c.report(replacedBytes)
		}
		return convert(dst, value)
	}
}

// floatLimits has the most digits in the shortest form of a value, and the end of the range of exact integers.
type floatLimits struct {
	digits   int
	integers float64
}

var limitsOfFloats = map[string]floatLimits{"BFloat16": {4, 1 << 24}, "Float32": {9, 1 << 24}, "Float64": {17, 1 << 53}}

// checkFloat reports a number with too many digits, or a large one that is rounded. An exact test would have to format
// every number.
func (c *columnChanges) checkFloat(text []byte, stored float64, bits int, limits floatLimits) {
	if math.IsInf(stored, 0) {
		return
	}
	isLong := len(text) > limits.digits && significantDigits(text) > limits.digits
	if isLong || math.Abs(stored) >= limits.integers && !identifiesFloat(text, stored, bits) {
		c.report(roundedFloat)
	}
}

func significantDigits(number []byte) int {
	mantissa, _, _ := bytes.Cut(number, []byte("e"))
	mantissa = bytes.Trim(mantissa, "+-0.")
	return len(mantissa) - bytes.Count(mantissa, []byte("."))
}
