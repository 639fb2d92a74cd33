package clickhouseio

import (
	"strings"
	"testing"
)

func TestOnlyTheDeclaredPrecisionChangesAValue(t *testing.T) {
	rules := valueRules{hasSQLNulls: true, ranges: map[string]timeRange{"Date": extendedRanges[0], "DateTime64": extendedRanges[0]}}
	for _, c := range []struct{ typ, value, remedy string }{
		{"Array(Decimal(9, 2))", "[1.255]", ""},
		{"DateTime64(3)", `"2024-03-01T12:00:00.1234Z"`, ""},
		{"Date", `"2024-03-01T12:00:00Z"`, ""},
		{"Float32", "0.3333333333333333", ""},
		{"Float32", "16777217", ""},
		{"Float64", "0.12345678901234567890123", ""},
		{"Float64", "1152921504606846976", ""}, // 2 to the 60th
		{"Float64", "1152921504606847000", ""}, // the same as a float64
		{"Float64", "-9007199254740993", "use an integer or Decimal column"},
		{"Nullable(String)", `"\\ufffd"`, ""},
		{"Nullable(String)", `"\ufffd"`, "strings.ToValidUTF8"},
		{"Array(Nullable(Int8))", "[null]", ""},
		{"Array(Nullable(Int8))", "null", "use coalesce"},
	} {
		_, err := converterFor(c.typ, rules)(nil, []byte(c.value))
		if (err == nil) != (c.remedy == "") || err != nil && !strings.Contains(err.Error(), c.remedy) {
			t.Errorf("%s in %s: got %v, want the remedy %q", c.value, c.typ, err, c.remedy)
		}
	}
}
