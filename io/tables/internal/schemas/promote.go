package schemas

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"time"
	"unicode/utf8"

	"github.com/millrace/millrace/internal/sql/value"
	"github.com/millrace/millrace/io/tables/internal/logical"
)

// This file converts a field's type to that of its column.

// value resolves the value of the column with the given path.
func (r resolver) value(path string, c Column, writer *Shape, versions history) conversion {
	if c.Type.Kind == value.JSON {
		return nil
	}
	convert := r.nested(path, c, writer, versions)
	if convert == nil {
		convert = promotion(c.Type, writer, versions)
	}
	if err := checkSymbols(path, c, writer, versions); err != nil {
		return failing(err)
	}

	// If the type has never changed, and some of its values fit, then a value that does not is a fault of its row.
	hasChanged := slices.ContainsFunc(versions, func(v version) bool {
		return v.Kind != writer.Kind || v.Kind != Record && v.Name != writer.Name
	})
	if !hasChanged && canHold(c.Type, writer.Kind) {
		return convert
	}
	return r.checked(path, c, writer, convert, hadScale(c.Type, versions))
}

// nested resolves the parts of a struct or array.
func (r resolver) nested(path string, c Column, writer *Shape, versions history) conversion {
	var parts []Column
	for _, f := range c.Type.Fields {
		parts = append(parts, Column{Field: f, IsUsed: c.IsUsed, IsLenient: c.IsLenient})
	}
	switch k := c.Type.Kind; {
	case k == value.Struct && writer.Kind == Record:
		return r.record(path+".", parts, writer, versions.ofRecord(writer, false))
	case k == value.Struct && writer.Kind == Union:
		return r.branches(path+".", parts, writer, versions)
	case k == value.Struct && writer.Kind == Map:
		byKey := map[string]conversion{}
		for _, part := range parts {
			if convert := r.value(path+"."+part.Name, part, writer.Elem, versions.ofElements()); convert != nil {
				byKey[part.Name] = convert
			}
		}
		return eachMember(byKey)
	case k == value.Array && writer.Kind == Array:
		if convert := r.value(path, parts[0], writer.Elem, versions.ofElements()); convert != nil {
			return eachMember(map[string]conversion{"": convert})
		}
	}
	return nil
}

// eachMember converts the members of an object by their keys, or the elements of an array by the key "".
func eachMember(byKey map[string]conversion) conversion {
	if len(byKey) == 0 {
		return nil
	}
	return func(b []byte, collection string) (_ []byte, err error) {
		b = append(b, collection[0])
		for key, member := range value.Members(collection) {
			b = logical.Separate(b)
			if collection[0] == '{' {
				b = appendKey(b, key)
			}
			b, err = byKey[key].apply(b, member)
			if err != nil {
				return nil, err
			}
		}
		return append(b, collection[len(collection)-1]), nil
	}
}

func isText(t value.Type) bool { return t.Kind == value.Text && t.Subtype != value.Bytea }

// promotion returns the conversion between two types that a format regards as compatible, if their JSON differs. Text
// can hold the spelling of any value, so it is converted only if another version has the column's type.
func promotion(t value.Type, writer *Shape, versions history) conversion {
	switch k := writer.Kind; {
	case k == Float && t.Kind == value.Double:
		return widenFloat
	case k == Integer && t.Kind == value.Bool:
		return func(b []byte, member string) ([]byte, error) { return strconv.AppendBool(b, member != "0"), nil }
	case k == Boolean && t.Kind.IsNumber():
		return replace(map[string]string{"false": "0", "true": "1"})
	case k == Bytes && isText(t) && versions.has(String):
		return bytesAsText
	case k == String && t.Subtype == value.Bytea && versions.has(Bytes):
		return func(b []byte, member string) ([]byte, error) {
			return logical.AppendBytes(b, []byte(value.Unquote(member))), nil
		}
	case k == Enum && t.Kind.IsNumber():
		numbers := map[string]string{}
		for number, symbol := range writer.Symbols {
			numbers[symbol] = number
		}
		return replace(numbers)
	case k == Integer && isText(t):
		if i := slices.IndexFunc(versions, func(v version) bool { return v.Kind == Enum }); i >= 0 {
			return replace(versions[i].Symbols)
		}
	}
	return nil
}

func replace(replacements map[string]string) conversion {
	return func(b []byte, member string) ([]byte, error) {
		return append(b, cmp.Or(replacements[member], member)...), nil
	}
}

func widenFloat(b []byte, member string) ([]byte, error) {
	f, err := strconv.ParseFloat(logical.Text(member), 32)
	return logical.AppendFloat(b, f, 64), err
}

// bytesAsText keeps the form \x01ff for data that is not text.
func bytesAsText(b []byte, member string) ([]byte, error) {
	data, err := logical.ParseBytes(value.Unquote(member))
	if err != nil || !utf8.Valid(data) {
		return append(b, member...), nil
	}
	return value.AppendQuoted(b, value.View(data)), nil
}

// canHold reports whether a column can hold some values of a kind without a promotion.
func canHold(t value.Type, k Kind) bool {
	switch {
	case t.Kind == value.Text || k == Document || k == Union:
		return true
	case k == Record || k == Map:
		return t.Kind == value.Struct
	case k == Array:
		return t.Kind == value.Array
	case k == String:
		return !t.Kind.IsJSON()
	case k == Boolean:
		return t.Kind == value.Bool
	case k == Time:
		return t.Kind.IsTime() || t.Kind == value.Interval
	}
	return k != Enum && k != Bytes && t.Kind.IsNumber()
}

func hasScale(t value.Type) bool { return t.Kind == value.Numeric && t.Precision > 0 }

// hadScale reports whether a column has the scale for another version, which shows that it is not meant to round.
func hadScale(t value.Type, versions history) bool {
	return hasScale(t) && slices.ContainsFunc(versions, func(v version) bool {
		return v.Kind == Integer || v.Kind == Decimal && v.Scale <= t.Scale
	})
}

// checked returns a conversion that fails for a value that the column cannot hold, so that on_error does not skip it.
func (r resolver) checked(path string, c Column, writer *Shape, convert conversion, isExact bool) conversion {
	return func(b []byte, member string) ([]byte, error) {
		start := len(b)
		b, err := convert.apply(b, member)
		if err != nil {
			return nil, err
		}
		err = checkValue(c.Type, value.View(b[start:]), isExact)
		switch {
		case err == nil:
			return b, nil
		case c.IsUsed:
			return nil, fmt.Errorf("column %s is declared as %v, but its field is %s: %v; declare the column with a type that holds the field", path, c.Type, writer.Name, err)
		}
		return append(b[:start], "null"...), nil
	}
}

func checkValue(t value.Type, member string, isExact bool) (err error) {
	defer value.Catch(&err)
	v, err := value.FromJSON(t, member, time.UTC)
	if err != nil || !isExact {
		return err
	}
	unlimited := value.Numeric.Type()
	exact, err := value.FromJSON(unlimited, member, time.UTC)
	if err == nil && value.Normalize(unlimited, exact) != value.Normalize(unlimited, v) {
		return fmt.Errorf("%.40s would be rounded", member)
	}
	return err
}

// checkSymbols returns an error if a text column would have two names for one enum value.
func checkSymbols(path string, c Column, writer *Shape, versions history) error {
	if !c.isStrict() || !isText(c.Type) {
		return nil
	}
	for _, v := range versions {
		for number, symbol := range writer.Symbols {
			if other, ok := v.Symbols[number]; ok && other != symbol {
				return mismatch(path, "an enum value is named "+symbol+" or "+other+", depending on the version of the schema", "declare the column as int")
			}
		}
	}
	return nil
}
