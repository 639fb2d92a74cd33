package service

import (
	"math"
	"strings"

	"github.com/millrace/millrace/internal/sql/value"
)

// ParseUsual parses PostgreSQL's or ISO 8601's spelling of a value that fits t exactly, without allocating. It reports false
// for any other text, even a valid one. The value is that of [value.ParseInput], and may share memory with s.
func ParseUsual(t *value.Type, s string) (value.Value, bool) {
	switch t.Kind {
	case value.Bool:
		return value.OfBool(s == "t"), s == "t" || s == "f"
	case value.SmallInt:
		return parseInteger(s, math.MaxInt16)
	case value.Int:
		return parseInteger(s, math.MaxInt32)
	case value.BigInt:
		return parseInteger(s, math.MaxInt64)
	case value.Numeric:
		return parseDecimal(t, s)
	case value.Real, value.Double:
		v, err := value.ParseInput(*t, s, nil)
		return v, err == nil
	case value.Date:
		return parseDate(s)
	case value.Timestamp:
		return parseTimestamp(s)
	case value.TimestampTZ:
		local, isUTC := strings.CutSuffix(s, "+00") // the zone of a connection to PostgreSQL is UTC
		if !isUTC {
			local, isUTC = strings.CutSuffix(s, "Z")
		}
		v, ok := parseTimestamp(local)
		return v, ok && isUTC
	case value.Text:
		return value.Value{S: s}, isCanonicalText(t, s)
	}
	return value.Null, false
}

// parseUsualJSON is like [ParseUsual] for a JSON value other than null. The value is that of [value.FromJSON].
func parseUsualJSON(t *value.Type, member string) (value.Value, bool) {
	switch {
	case t.Kind.IsNumber() && member[0] != '"':
		return ParseUsual(t, member)
	case t.Kind == value.Bool:
		return value.OfBool(member == "true"), member == "true" || member == "false"
	case t.Kind == value.JSON:
		return value.Value{S: member}, true
	case member[0] != '"':
		return value.Null, false
	}

	// Among the usual spellings, only a text can have an escape.
	text := member[1 : len(member)-1]
	if t.Kind == value.Text && strings.IndexByte(text, '\\') >= 0 {
		return value.Null, false
	}
	return ParseUsual(t, text)
}

// isClearlyValid reports whether a JSON value other than null is valid for t, if its length and characters show that.
func isClearlyValid(t *value.Type, member string) bool {
	switch t.Kind {
	case value.Text: // any other JSON value is read as its spelling
		return t.Subtype == value.PlainText && (t.Precision == 0 || len(member) <= t.Precision)
	case value.SmallInt:
		return len(member) < len("32767") && hasOnly(member, isInInteger)
	case value.Int:
		return len(member) < len("2147483647") && hasOnly(member, isInInteger)
	case value.BigInt:
		return len(member) <= maxDigits && hasOnly(member, isInInteger)
	case value.Real, value.Double:
		const maxRealDigits = 38
		return len(member) <= maxRealDigits && hasOnly(member, isInDecimal)
	}
	return false
}

func isInInteger(c byte) bool { return c-'0' <= 9 || c == '-' }
func isInDecimal(c byte) bool { return isInInteger(c) || c == '.' }

func hasOnly(s string, accepts func(byte) bool) bool {
	for i := range len(s) {
		if !accepts(s[i]) {
			return false
		}
	}
	return true
}

// maxDigits is the number of digits that always fit in an int64.
const maxDigits = 18

var powersOfTen = [maxDigits + 1]int64{1, 1e1, 1e2, 1e3, 1e4, 1e5, 1e6, 1e7, 1e8, 1e9, 1e10, 1e11, 1e12, 1e13, 1e14, 1e15, 1e16, 1e17, 1e18}

// parseDigits returns a negative number if s has another character than a digit, or exceeds an int64. It takes at most
// maxDigits + 1 characters, which cannot wrap around to a positive number.
func parseDigits(s string) int64 {
	var n int64
	for i := range len(s) {
		digit := s[i] - '0'
		if digit > 9 {
			return -1
		}
		n = n*10 + int64(digit)
	}
	return n
}

func parseInteger(s string, limit int64) (value.Value, bool) {
	digits, isNegative := strings.CutPrefix(s, "-")
	if digits == "" || len(digits) > maxDigits+1 {
		return value.Null, false
	}
	n := parseDigits(digits)
	if n < 0 || n > limit {
		return value.Null, false
	}
	if isNegative {
		n = -n
	}
	return value.Value{N: n}, true
}

func parseDecimal(t *value.Type, s string) (value.Value, bool) {
	digits, isNegative := strings.CutPrefix(s, "-")
	var n int64
	wholeDigits := len(digits)
	for i := range len(digits) {
		switch c := digits[i]; {
		case c-'0' <= 9:
			n = n*10 + int64(c-'0')
		case c == '.' && wholeDigits == len(digits):
			wholeDigits = i
		default:
			return value.Null, false
		}
	}

	// A type without a precision keeps the scale of each value.
	places := max(len(digits)-wholeDigits-1, 0)
	scale := places
	if t.Precision > 0 {
		scale = t.Scale
	}
	if wholeDigits == 0 || places > scale || wholeDigits+scale > maxDigits {
		return value.Null, false
	}
	n *= powersOfTen[scale-places]
	if t.Precision > 0 && (scale > t.Precision || n >= powersOfTen[min(t.Precision, maxDigits)]) {
		return value.Null, false
	}

	if isNegative {
		n = -n
	}
	return value.Value{N: n, Aux: int32(scale)}, true
}

func parseDate(s string) (value.Value, bool) {
	if len(s) != len("2026-01-02") || s[4] != '-' || s[7] != '-' {
		return value.Null, false
	}
	midnight, ok := value.MakeDate(parseDigits(s[:4]), parseDigits(s[5:7]), parseDigits(s[8:]))
	return value.Value{N: midnight}, ok
}

func parseTimestamp(s string) (value.Value, bool) {
	if len(s) < len("2026-01-02 03:04:05") || s[10] != ' ' && s[10] != 'T' || s[13] != ':' || s[16] != ':' {
		return value.Null, false
	}
	date, ok := parseDate(s[:10])
	hours := parseDigits(s[11:13])
	minutes := parseDigits(s[14:16])
	seconds := parseDigits(s[17:19])
	micros := parseMicros(s[19:])
	if !ok || min(hours, minutes, seconds, micros) < 0 || hours > 23 || minutes > 59 || seconds > 59 {
		return value.Null, false
	}
	return value.Value{N: date.N + hours*value.Hour + minutes*value.Minute + seconds*value.Second + micros}, true
}

// parseMicros parses the optional fraction of a second, with its point. It returns a negative number for any other text.
func parseMicros(s string) int64 {
	const maxPlaces = 6
	if s == "" {
		return 0
	}
	places := len(s) - 1
	if s[0] != '.' || places > maxPlaces {
		return -1
	}
	return parseDigits(s[1:]) * powersOfTen[maxPlaces-places]
}

// isCanonicalText reports whether s is valid for t, and is stored unchanged.
func isCanonicalText(t *value.Type, s string) bool {
	switch t.Subtype {
	case value.PlainText, value.Enum, value.Opaque:
		return fitsLength(t, s)
	case value.Char:
		return fitsLength(t, s) && !strings.HasSuffix(s, " ")
	case value.UUID:
		return isCanonicalUUID(s)
	case value.Bytea:
		digits, isHex := strings.CutPrefix(s, `\x`)
		return isHex && len(digits)%2 == 0 && isLowerHex(digits)
	}
	return false
}

func fitsLength(t *value.Type, s string) bool {
	return t.Precision == 0 || len(s) <= t.Precision || value.RuneOffset(s, int64(t.Precision)) == len(s)
}

func isCanonicalUUID(s string) bool {
	if len(s) != 36 || s[8] != '-' || s[13] != '-' || s[18] != '-' || s[23] != '-' {
		return false
	}
	return isLowerHex(s[:8]) && isLowerHex(s[9:13]) && isLowerHex(s[14:18]) && isLowerHex(s[19:23]) && isLowerHex(s[24:])
}

func isLowerHex(s string) bool {
	for i := range len(s) {
		if s[i]-'0' > 9 && s[i]-'a' > 'f'-'a' {
			return false
		}
	}
	return true
}
