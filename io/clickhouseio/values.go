package clickhouseio

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"math/big"
	"net/netip"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/millrace/millrace/internal/util/columnname"
	"github.com/millrace/millrace/io/internal/jsondecode"
)

// The server silently wraps integers and clamps times that are out of range, and old versions read NULL as 0. It
// reports other invalid values only after the checkpoint, when they block the job. This file therefore checks values
// when they are written.

// A converter checks a JSON value, and appends it in the form that its column accepts.
type converter func(dst, value []byte) ([]byte, error)

var errTruncatedKey = errors.New("the server would truncate the key, so different rows could replace each other; round the value, or use a type with more digits")

// valueRules has the facts beyond its type that decide how a value is converted.
type valueRules struct {
	// isKey rejects values that the server would truncate or round.
	isKey bool
	// hasSQLNulls rejects null for a type that would store it as an empty value.
	hasSQLNulls bool
	// zone is the time zone of a column that names none.
	zone   string
	ranges map[string]timeRange
	// documents has the paths from the value to the JSON documents in it; see SetJSONPaths.
	documents [][]string
}

// inside returns the rules for a field of a value, or for the elements of an array if the name is empty.
func (r valueRules) inside(name string) valueRules {
	paths := r.documents
	r.documents = nil
	for _, path := range paths {
		if len(path) > 0 && columnname.Fold(path[0]) == columnname.Fold(name) {
			r.documents = append(r.documents, path[1:])
		}
	}
	return r
}

func (r valueRules) isDocument() bool {
	return slices.ContainsFunc(r.documents, func(path []string) bool { return len(path) == 0 })
}

var textType = regexp.MustCompile(`^((LowCardinality|Nullable)\(|SimpleAggregateFunction\(\w+, )*(Fixed)?String\b`)

// columnConverter returns the converter of a whole column. A JSON document arrives there as its text, so that the
// document null differs from NULL.
func columnConverter(typ string, rules valueRules) converter {
	if !rules.isDocument() {
		return converterFor(typ, rules)
	}
	rules.documents = nil
	convert := converterFor(typ, rules)
	if textType.MatchString(typ) {
		return convert
	}
	return func(dst, value []byte) ([]byte, error) {
		if document := textOf(value); json.Valid(document) {
			value = document
		}
		return convert(dst, value)
	}
}

// quoting returns a converter that passes the text of a JSON document to convert. The server would remove the quotes of
// a document that is a string.
func quoting(convert converter) converter {
	return func(dst, value []byte) ([]byte, error) {
		quoted, _ := json.Marshal(string(value)) // cannot fail for a string
		return convert(dst, quoted)
	}
}

// converterFor returns the converter of a type.
func converterFor(typ string, rules valueRules) converter {
	name, list, _ := strings.Cut(strings.TrimSuffix(typ, ")"), "(")
	arguments := splitList(list)
	number := func(i int) int { n, _ := strconv.Atoi(arguments[min(i, len(arguments)-1)]); return n }
	convert := func(dst, value []byte) ([]byte, error) { return append(dst, value...), nil }
	null := "" // the replacement for null, if the type has one
	switch bits, err := strconv.Atoi(strings.TrimPrefix(strings.TrimPrefix(name, "U"), "Int")); {
	case name == "LowCardinality" || name == "SimpleAggregateFunction":
		return converterFor(arguments[len(arguments)-1], rules)
	case name == "Nullable":
		convert, null = converterFor(list, rules), "null"
	case name == "Array":
		convert, null = arrayConverter(false, converterFor(list, rules.inside(""))), "[]"
	case name == "Map":
		rules.documents = nil
		keyRules := rules
		keyRules.isKey = true
		convert, null = mapConverter(converterFor(arguments[0], keyRules), converterFor(arguments[1], rules)), "{}"
	case name == "Tuple":
		convert = tupleConverter(arguments, rules)
	case name == "JSON":
		null = "{}"
	case name == "Variant" || name == "Dynamic":
		null = "null"
	case err == nil:
		convert = integerConverter(name[0] == 'U', bits)
	case name == "Decimal":
		convert = decimalConverter(number(0), number(1), rules)
	case name == "Float32" || name == "Float64" || name == "BFloat16":
		convert = floatConverter(name, rules)
	case name == "Enum8" || name == "Enum16":
		convert = enumConverter(arguments)
	case name == "FixedString":
		convert = fixedStringConverter(number(0), rules.isKey)
	case name == "UUID":
		convert = checking("the value is not a UUID", uuidText.Match)
	case name == "IPv4" || name == "IPv6":
		convert = checking("the value is not such an address", func(text []byte) bool {
			a, err := netip.ParseAddr(string(text))
			return err == nil && a.Zone() == "" && (a.Is4() || name == "IPv6")
		})
	case name == "Date" || name == "Date32":
		convert = dateConverter(rules.ranges[name])
	case name == "DateTime" || name == "DateTime64":
		convert = timeConverter(name, arguments, rules)
	}
	if name == "String" || name == "FixedString" {
		convert = validText(convert)
	}
	if rules.isDocument() && (name == "String" || name == "FixedString") {
		convert = quoting(convert)
	}
	return func(dst, value []byte) ([]byte, error) {
		if string(value) != "null" {
			return convert(dst, value)
		} else if null == "" {
			return nil, errors.New("the type is not Nullable; make it Nullable, or replace the value")
		}
		if null != "null" && rules.hasSQLNulls {
			return nil, errors.New("the type has no NULL; use coalesce to write an empty value instead")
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
func tupleConverter(elements []string, rules valueRules) converter {
	var named []columnInfo
	var unnamed []converter
	for _, e := range elements {
		if m := namedElement.FindStringSubmatch(e); m != nil {
			named = append(named, columnInfo{Name: unquoteSQL(m[1]), Type: m[2]})
		} else {
			unnamed = append(unnamed, converterFor(e, rules.inside("")))
		}
	}
	if named == nil {
		return arrayConverter(elements[0] != "", unnamed...) // splitList returns one empty item for Tuple()
	}
	columns := indexColumns(named, func(c columnInfo) converter { return converterFor(c.Type, rules.inside(c.Name)) })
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

func decimalConverter(precision, scale int, rules valueRules) converter {
	return func(dst, value []byte) ([]byte, error) {
		before, after, ok := countDigits(textOf(value))
		if !ok || before > precision-scale {
			return nil, errors.New("the value is not a number in its range; use a wider type")
		} else if rules.isKey && after > scale {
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
