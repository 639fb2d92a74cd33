package clickhouseio

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"math/big"
	"net/netip"
	"regexp"
	"strconv"
	"strings"
	"time"

	"github.com/millrace/millrace/io/internal/jsondecode"
)

// The server silently wraps integers and clamps times that are out of range, and old versions read NULL as 0. It
// reports other invalid values only after the checkpoint, when they block the job. This file therefore checks values
// when they are written.

// A converter checks a JSON value, and appends it in the form that its column accepts.
type converter func(dst, value []byte) ([]byte, error)

var errTruncatedKey = errors.New("the server would truncate the key, so different rows could replace each other; round the value, or use a type with more digits")

// converterFor returns the converter of a type. That of a key also rejects digits that the server would truncate.
func converterFor(typ string, isKey bool) converter {
	name, list, _ := strings.Cut(strings.TrimSuffix(typ, ")"), "(")
	arguments := splitList(list)
	number := func(i int) int { n, _ := strconv.Atoi(arguments[min(i, len(arguments)-1)]); return n }
	convert := func(dst, value []byte) ([]byte, error) { return append(dst, value...), nil }
	null := "" // the replacement for null, if the type has one
	switch bits, err := strconv.Atoi(strings.TrimPrefix(strings.TrimPrefix(name, "U"), "Int")); {
	case name == "LowCardinality" || name == "SimpleAggregateFunction":
		return converterFor(arguments[len(arguments)-1], isKey)
	case name == "Nullable":
		convert, null = converterFor(list, isKey), "null"
	case name == "Array":
		convert, null = arrayConverter(false, converterFor(list, isKey)), "[]"
	case name == "Map":
		convert, null = mapConverter(converterFor(arguments[0], true), converterFor(arguments[1], isKey)), "{}"
	case name == "Tuple":
		convert = tupleConverter(arguments, isKey)
	case name == "JSON":
		null = "{}"
	case name == "Variant" || name == "Dynamic":
		null = "null"
	case err == nil:
		convert = integerConverter(name[0] == 'U', bits)
	case name == "Decimal":
		convert = decimalConverter(number(0), number(1), isKey)
	case name == "Float32" || name == "Float64":
		bits, _ := strconv.Atoi(name[len("Float"):])
		convert = checking("the value is not a number in its range", func(text []byte) bool {
			_, err := strconv.ParseFloat(string(text), bits)
			return err == nil
		})
	case name == "Enum8" || name == "Enum16":
		convert = enumConverter(arguments)
	case name == "FixedString":
		size := number(0)
		convert = checking("the value is too long", func(text []byte) bool { return len(text) <= size })
	case name == "UUID":
		convert = checking("the value is not a UUID", uuidText.Match)
	case name == "IPv4" || name == "IPv6":
		convert = checking("the value is not such an address", func(text []byte) bool {
			a, err := netip.ParseAddr(string(text))
			return err == nil && a.Zone() == "" && (a.Is4() || name == "IPv6")
		})
	case yearsByType[name] != [2]int{}:
		convert = timeConverter(name, number(0), isKey)
	}
	return func(dst, value []byte) ([]byte, error) {
		if string(value) != "null" {
			return convert(dst, value)
		} else if null == "" {
			return nil, errors.New("the type is not Nullable; make it Nullable, or replace the value")
		}
		return append(dst, null...), nil
	}
}

// splitList splits SQL text at the commas outside parentheses and quotes. It returns at least one item.
func splitList(list string) (items []string) {
	start, depth, quote := 0, 0, byte(0)
	for i := 0; i < len(list); i++ {
		switch c := list[i]; {
		case c == '\\':
			i++
		case c == quote:
			quote = 0
		case quote != 0:
		case c == '\'' || c == '`':
			quote = c
		case c == '(':
			depth++
		case c == ')':
			depth--
		case c == ',' && depth == 0:
			items, start = append(items, strings.TrimSpace(list[start:i])), i+1
		}
	}
	return append(items, strings.TrimSpace(list[start:]))
}

var unescaper = strings.NewReplacer(`\\`, `\`, `\'`, "'", "\\`", "`", `\n`, "\n", `\t`, "\t", `\r`, "\r", `\b`, "\b", `\f`, "\f", `\0`, "\x00")

// unquoteSQL returns the text of a name or a string as the server prints it.
func unquoteSQL(s string) string {
	if len(s) < 2 || s[0] != '`' && s[0] != '\'' {
		return s
	}
	return unescaper.Replace(s[1 : len(s)-1])
}

// textOf returns the content of a JSON string, or any other value unchanged.
func textOf(value []byte) []byte {
	if value[0] != '"' {
		return value
	} else if bytes.IndexByte(value, '\\') < 0 {
		return value[1 : len(value)-1]
	}
	var text string
	_ = json.Unmarshal(value, &text) // the value is from encoding/json
	return []byte(text)
}

var uuidText = regexp.MustCompile(`^(?i:[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}|[0-9a-f]{32})$`)

// checking returns a converter that keeps valid values unchanged.
func checking(problem string, isValid func(text []byte) bool) converter {
	return func(dst, value []byte) ([]byte, error) {
		if !isValid(textOf(value)) {
			return nil, errors.New(problem + "; correct it, or change the type of the column")
		}
		return append(dst, value...), nil
	}
}

// enumConverter accepts the names and numbers of elements such as 'a' = 1.
func enumConverter(elements []string) converter {
	valid := map[string]bool{}
	for _, e := range elements {
		if i := strings.LastIndex(e, " = "); i >= 0 {
			valid[unquoteSQL(e[:i])], valid[e[i+len(" = "):]] = true, true
		}
	}
	return checking("the value is not in the enumeration", func(text []byte) bool { return valid[string(text)] })
}

// enclosing returns the converter of an array or an object. The converter of its content ends each member with a comma.
func enclosing(brackets, kind string, content converter) converter {
	return func(dst, value []byte) ([]byte, error) {
		if value[0] != brackets[0] {
			return nil, errors.New("the value is not " + kind + "; change the type of the column or the field")
		}
		dst, err := content(append(dst, brackets[0]), value)
		return append(bytes.TrimSuffix(dst, []byte(",")), brackets[1]), err
	}
}

// arrayConverter converts an array with one converter for each element of a tuple, or else with one for all elements.
func arrayConverter(isTuple bool, elements ...converter) converter {
	return enclosing("[]", "an array", func(dst, value []byte) (_ []byte, err error) {
		n := 0
		for _, v := range jsondecode.Members(value) {
			if dst, err = elements[n%len(elements)](dst, v); err != nil {
				return nil, err
			}
			dst, n = append(dst, ','), n+1
		}
		if isTuple && n != len(elements) {
			return nil, fmt.Errorf("the array does not have %d elements; change the type of the column or the field", len(elements))
		}
		return dst, nil
	})
}

func mapConverter(key, element converter) converter {
	return enclosing("{}", "a map or a struct", func(dst, value []byte) ([]byte, error) {
		for k, v := range jsondecode.Members(value) {
			quoted, _ := json.Marshal(string(k)) // cannot fail for a string
			withKey, err := key(dst, quoted)
			if err != nil {
				return nil, err
			} else if withKey[len(dst)] != '"' { // a JSON key must remain a string
				withKey = append(dst, quoted...)
			}
			if dst, err = element(append(withKey, ':'), v); err != nil {
				return nil, err
			}
			dst = append(dst, ',')
		}
		return dst, nil
	})
}

var namedElement = regexp.MustCompile("(?s)^(\\w+|`(?:[^`\\\\]|\\\\.)*`) (.+)$")

// tupleConverter converts an object for a tuple with names, and an array for any other.
func tupleConverter(elements []string, isKey bool) converter {
	var named []columnInfo
	var unnamed []converter
	for _, e := range elements {
		if m := namedElement.FindStringSubmatch(e); m != nil {
			named = append(named, columnInfo{Name: unquoteSQL(m[1]), Type: m[2]})
		} else {
			unnamed = append(unnamed, converterFor(e, isKey))
		}
	}
	if named == nil {
		return arrayConverter(elements[0] != "", unnamed...) // splitList returns one empty item for Tuple()
	}
	columns := indexColumns(named, func(string) bool { return isKey })
	return enclosing("{}", "a map or a struct", func(dst, value []byte) ([]byte, error) {
		return columns.appendMembers(dst, value)
	})
}

func integerConverter(unsigned bool, bits int) converter {
	return func(dst, value []byte) (_ []byte, err error) {
		switch value = bytes.Trim(value, `"`); {
		case string(value) == "true":
			value = []byte("1")
		case string(value) == "false":
			value = []byte("0")
		case bits > 64:
			n, ok := new(big.Int).SetString(string(value), 10)
			if ok && !unsigned && n.Sign() < 0 {
				n.Not(n) // needs as many bits as the negative number
			}
			if !ok || n.Sign() < 0 || n.BitLen() > bits || !unsigned && n.BitLen() == bits {
				err = strconv.ErrRange
			}
		case unsigned:
			_, err = strconv.ParseUint(string(value), 10, bits)
		default:
			_, err = strconv.ParseInt(string(value), 10, bits)
		}
		if err != nil {
			return nil, errors.New("the value is not an integer in its range; use a wider type")
		}
		return append(dst, value...), nil
	}
}

func decimalConverter(precision, scale int, isKey bool) converter {
	return func(dst, value []byte) ([]byte, error) {
		before, after, ok := countDigits(textOf(value))
		if !ok || before > precision-scale {
			return nil, errors.New("the value is not a number in its range; use a wider type")
		} else if isKey && after > scale {
			return nil, errTruncatedKey
		}
		return append(dst, value...), nil
	}
}

// countDigits returns how many digits a decimal number needs before and after its point.
func countDigits(text []byte) (before, after int, ok bool) {
	exponent := int64(0)
	if i := bytes.IndexAny(text, "eE"); i >= 0 {
		var err error
		if exponent, err = strconv.ParseInt(string(text[i+1:]), 10, 16); err != nil {
			return 0, 0, false
		}
		text = text[:i]
	}
	if len(text) > 0 && (text[0] == '-' || text[0] == '+') {
		text = text[1:]
	}
	whole, fraction, _ := bytes.Cut(text, []byte("."))
	position := len(whole) + int(exponent) // of the next digit: 1 for units, 0 for tenths
	for _, digits := range [2][]byte{whole, fraction} {
		for _, c := range digits {
			if c < '0' || c > '9' {
				return 0, 0, false
			} else if c != '0' {
				before, after = max(before, position), max(after, 1-position)
			}
			position--
		}
	}
	return before, after, len(whole)+len(fraction) > 0
}

// yearsByType has the first and last year that every supported server can store in each type, in any time zone.
var yearsByType = map[string][2]int{"Date": {1970, 2105}, "DateTime": {1970, 2105}, "Date32": {1900, 2299}, "DateTime64": {1900, 2299}}

// timeConverter accepts times and dates in ISO 8601, and Unix seconds for a DateTime. Whether a number for a DateTime64
// counts seconds or ticks depends on the version of the server.
func timeConverter(typ string, precision int, isKey bool) converter {
	years, isDate := yearsByType[typ], !strings.HasPrefix(typ, "DateTime")
	if precision == 9 {
		years[1] = 2261 // the limit of 64 bits
	}
	tick := int(time.Second)
	for range precision {
		tick /= 10
	}
	return func(dst, value []byte) ([]byte, error) {
		text := string(bytes.Trim(value, `"`))
		at, ok := parseTime(text)
		if !ok && typ == "DateTime" {
			if seconds, err := strconv.ParseUint(text, 10, 32); err == nil {
				return strconv.AppendUint(dst, seconds, 10), nil
			}
		}
		if !ok {
			return nil, errors.New("the value is not a date or time in ISO 8601; use a time.Time, or NULL for a missing time")
		}
		if !isDate {
			at = at.UTC()
		}
		if at.Year() < years[0] || at.Year() > years[1] {
			return nil, fmt.Errorf("the year is not between %d and %d; use a wider type, or NULL for a missing time", years[0], years[1])
		}
		if isDate {
			return strconv.AppendQuote(dst, text[:len(time.DateOnly)]), nil
		} else if isKey && at.Nanosecond()%tick != 0 {
			return nil, errTruncatedKey
		}
		return append(dst, value...), nil
	}
}

var timeLayouts = []string{
	time.RFC3339, time.DateOnly, "2006-01-02T15:04:05", time.DateTime,
	"2006-01-02 15:04:05Z07:00", "2006-01-02 15:04:05Z07", "2006-01-02T15:04:05Z07", "2006-01-02T15:04:05Z0700",
}

func parseTime(text string) (time.Time, bool) {
	for _, layout := range timeLayouts {
		if at, err := time.Parse(layout, text); err == nil {
			return at, true
		}
	}
	return time.Time{}, false
}
