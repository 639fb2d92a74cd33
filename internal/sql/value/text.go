package value

import (
	"encoding/json"
	"fmt"
	"math"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"
)

// Parse converts text to a value of type t, as a cast does. A timestamptz without an offset is in the given zone. The
// value may share memory with s.
func Parse(t Type, s string, zone *time.Location) (Value, error) {
	return parse(t, s, zone, anySpelling)
}

// ParseUnambiguous is [Parse] for try_cast. It rejects a date such as 1/8/1999, whose form does not show which number is
// the month. It rejects 1/13/1999 too, because a column of such dates would otherwise lose only some days of each month.
func ParseUnambiguous(t Type, s string, zone *time.Location) (Value, error) {
	return parse(t, s, zone, unambiguousSpelling)
}

// ParseInput is [Parse] for external data. It does not discard part of a value, as a cast does with the offset of a
// timestamp, the time of a date or the end of a long text. It does not guess the meaning of a date such as 1/8/1999.
func ParseInput(t Type, s string, zone *time.Location) (Value, error) {
	return parse(t, s, zone, exactSpelling)
}

// A strictness selects the rules of Parse, ParseUnambiguous or ParseInput.
type strictness uint8

const (
	anySpelling strictness = iota
	unambiguousSpelling
	exactSpelling
)

func parse(t Type, s string, zone *time.Location, rules strictness) (v Value, err error) {
	exact := rules == exactSpelling
	if t.Kind == Text || t.Kind == Unknown {
		return parseText(t, s, exact)
	}
	if s != "" && (s[0] <= ' ' || s[len(s)-1] <= ' ') {
		s = strings.TrimSpace(s)
	}
	ok := false
	switch k := t.Kind; k {
	case Bool:
		v, ok = boolWords[strings.ToLower(s)]
	case SmallInt, Int, BigInt:
		v.N, ok = parseInt(s, 16<<(k-SmallInt))
	case Real, Double:
		f, err := strconv.ParseFloat(s, 32<<(k-Real))
		v, ok = OfFloat(f), err == nil && !strings.ContainsAny(s, "xX_")
	case Date, Timestamp, TimestampTZ:
		local, offset, form := ParseTime(s)
		if form == Unknown && !exact {
			local, offset, form = parseSpelledTime(s, rules)
		}
		switch ok = form != Unknown && (!exact || form <= k); {
		case k == Date:
			v.N = FloorTo(local, Day)
		case k == Timestamp:
			v.N = local
		case form == TimestampTZ:
			v.N = local - offset
		default:
			v.N = FromLocal(local, zone)
		}
	default:
		return parseCompound(t, s, zone, rules)
	}
	if !ok {
		return v, invalidText(t, s)
	}
	return v, nil
}

// parseCompound is the part of parse that can call [Fail].
func parseCompound(t Type, s string, zone *time.Location, rules strictness) (v Value, err error) {
	defer Catch(&err)
	ok := false
	switch t.Kind {
	case Numeric:
		if v, ok = parseNumeric(s); ok {
			v = FitNumeric(t, v)
		}
	case Interval:
		v, ok = parseInterval(s)
	default:
		if t.Kind == Array && strings.HasPrefix(s, "{") {
			return parseArray(t, s, zone, rules)
		}
		if ok = json.Valid([]byte(s)); ok && t.Kind != JSON {
			return FromJSON(t, s, zone)
		}
		v.S = s
	}
	if !ok {
		return v, invalidText(t, s)
	}
	return v, nil
}

var boolWords = map[string]Value{"t": {N: 1}, "true": {N: 1}, "y": {N: 1}, "yes": {N: 1}, "on": {N: 1}, "1": {N: 1}, "f": {}, "false": {}, "n": {}, "no": {}, "off": {}, "0": {}}

func parseInt(s string, bits int) (int64, bool) {
	if len(s) > 0 && len(s) < bits/4 { // too short to overflow
		if n := digitsAt(s, 0, len(s)); n >= 0 && bits == 64 {
			return n, true
		}
	}
	n, err := strconv.ParseInt(s, 10, bits)
	return n, err == nil
}

func invalidText(t Type, s string) error {
	if len(s) > 80 {
		s = strings.ToValidUTF8(s[:80], "") + "…"
	}
	return Error(fmt.Sprintf("%q is not a valid %v", strings.Clone(s), t))
}

// FitText cuts s to the length of t, if t has one.
func FitText(t Type, s string) Value {
	if t.Precision > 0 {
		s = s[:RuneOffset(s, int64(t.Precision))]
	}
	return Value{S: s}
}

// RuneOffset returns the offset in s after n characters, which is 0 for a negative n and at most len(s).
func RuneOffset(s string, n int64) (i int) {
	for ; n > 0 && i < len(s); n-- {
		_, size := utf8.DecodeRuneInString(s[i:])
		i += size
	}
	return i
}

// parseArray parses a one-dimensional array in PostgreSQL's form, such as {1,NULL,"a b"}.
func parseArray(t Type, s string, zone *time.Location, rules strictness) (Value, error) {
	rest, ok := strings.CutSuffix(s[1:], "}")
	var elements []Value
	for rest = strings.TrimSpace(rest); ok && rest != ""; {
		var text []byte
		quoted, wasQuoted, i := false, false, 0
		for ; i < len(rest) && (quoted || rest[i] != ','); i++ {
			switch c := rest[i]; {
			case c == '"':
				quoted, wasQuoted = !quoted, true
			case c == '\\' && i+1 < len(rest):
				text, i = append(text, rest[i+1]), i+1
			default:
				text = append(text, c)
				ok = ok && (quoted || c != '{' && c != '}')
			}
		}
		element, v := string(text), Null
		if !wasQuoted {
			element = strings.TrimSpace(element)
		}
		if wasQuoted || !strings.EqualFold(element, "null") {
			var err error
			if v, err = parse(t.Elem(), element, zone, min(rules, unambiguousSpelling)); err != nil {
				return v, err
			}
		}
		elements, rest, ok = append(elements, v), strings.TrimSpace(rest[min(i+1, len(rest)):]), ok && !quoted
	}
	if !ok {
		return Null, invalidText(t, s)
	}
	return OfArray(t.Elem(), elements), nil
}

// Format returns the text of v, which must not be NULL. A timestamptz is shown in the given zone.
func Format(t Type, v Value, zone *time.Location) string {
	if t.Kind == Text {
		return v.S
	}
	return string(Append(nil, t, v, zone))
}

// Append appends the result of [Format] to b.
func Append(b []byte, t Type, v Value, zone *time.Location) []byte {
	switch k := t.Kind; k {
	case Bool:
		return strconv.AppendBool(b, v.N != 0)
	case SmallInt, Int, BigInt:
		return strconv.AppendInt(b, v.N, 10)
	case Numeric:
		return appendNumeric(b, v)
	case Real, Double:
		return appendFloat(b, k, v.Float())
	case Date, Timestamp, TimestampTZ:
		return appendTime(b, k, v, zone, false)
	case Interval:
		return appendInterval(b, v)
	case JSON, Struct:
		return AppendJSON(b, t, v, zone)
	case Array:
		return appendArray(b, t, v, zone)
	}
	return append(b, v.S...)
}

func appendFloat(b []byte, k Kind, f float64) []byte {
	if math.IsInf(f, 0) {
		return append(b, strings.TrimPrefix(fmt.Sprint(f), "+")+"inity"...)
	}
	format, limit := byte('f'), 1e15
	if k == Real {
		limit = 1e6
	}
	if size := math.Abs(f); size >= limit || size != 0 && size < 1e-4 {
		format = 'e'
	}
	return strconv.AppendFloat(b, f, format, -1, 32<<(k-Real))
}

var arrayEscaper = strings.NewReplacer(`\`, `\\`, `"`, `\"`)

func appendArray(b []byte, t Type, v Value, zone *time.Location) []byte {
	b = append(b, '{')
	for i, e := range Elements(t, v) {
		if i > 0 {
			b = append(b, ',')
		}
		if e.Null {
			b = append(b, "NULL"...)
		} else if s := Format(t.Elem(), e, zone); t.Elem().Kind == Bool {
			b = append(b, s[0])
		} else if t.Elem().Kind != Array && (s == "" || strings.EqualFold(s, "null") || strings.ContainsAny(s, "{},\"\\ \t\r\n")) {
			b = append(b, `"`+arrayEscaper.Replace(s)+`"`...)
		} else {
			b = append(b, s...)
		}
	}
	return append(b, '}')
}
