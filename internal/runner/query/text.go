package query

import (
	"encoding"
	"encoding/json"
	"errors"
	"fmt"
	"reflect"
	"strings"

	"github.com/millrace/millrace/internal/util/typename"
	"github.com/millrace/millrace/runners"
)

// This file converts keys to and from [runners.KeyText].

// textEncodable is implemented by pointers to types with their own text encoding.
type textEncodable interface {
	encoding.TextMarshaler
	encoding.TextUnmarshaler
}

// CheckKeyTextUnique returns an error if two keys of type t would have the same text.
func CheckKeyTextUnique(t reflect.Type) error {
	p := reflect.PointerTo(t)
	if p.Implements(reflect.TypeFor[textEncodable]()) || p.Implements(reflect.TypeFor[json.Unmarshaler]()) {
		return nil
	}
	switch t.Kind() {
	case reflect.Array:
		return CheckKeyTextUnique(t.Elem())
	case reflect.Struct:
		for f := range t.Fields() {
			isEmbeddedStruct := f.Anonymous && f.Type.Kind() == reflect.Struct
			if f.Name != "_" && (!f.IsExported() && !isEmbeddedStruct || f.Tag.Get("json") == "-") {
				return fmt.Errorf("JSON omits the field %s of the key %s, so queries could not identify a key; export the field, or give the type MarshalText and UnmarshalText", f.Name, typename.Of(t))
			}
			if err := CheckKeyTextUnique(f.Type); err != nil {
				return err
			}
		}
	}
	return nil
}

// formatKey returns the text of the key that p points to.
func formatKey(p any) (runners.KeyText, error) {
	if t, ok := p.(textEncodable); ok {
		b, err := t.MarshalText()
		return runners.KeyText(b), err
	}
	if v := reflect.ValueOf(p).Elem(); v.Kind() == reflect.String {
		return runners.KeyText(v.String()), nil
	}
	b, err := json.Marshal(p)
	return runners.KeyText(b), err
}

// convertKey converts a query's key to a pointer to a value of type t. It returns nil for nil.
func convertKey(t reflect.Type, queryKey any) (any, error) {
	if queryKey == nil {
		return nil, nil
	}
	p := reflect.New(t)
	text, isText := queryKey.(runners.KeyText)
	switch {
	case reflect.TypeOf(queryKey) == t:
		p.Elem().Set(reflect.ValueOf(queryKey))
	case !isText:
		return nil, fmt.Errorf("the table's keys are of type %s, but the query's key is of type %T", typename.Of(t), queryKey)
	default:
		if err := parseKeyText(string(text), p); err != nil {
			example, _ := formatKey(reflect.New(t).Interface())
			return nil, fmt.Errorf("%q is not a key of type %s: %w; a key looks like %s", text, typename.Of(t), err, example)
		}
	}
	return p.Interface(), nil
}

func parseKeyText(text string, p reflect.Value) error {
	if t, ok := p.Interface().(textEncodable); ok {
		return t.UnmarshalText([]byte(text))
	}
	if p.Elem().Kind() == reflect.String {
		p.Elem().SetString(text)
		return nil
	}
	if !json.Valid([]byte(text)) || strings.TrimSpace(text) == "null" { // check first, because json.Decoder would accept null and would read "1x" as 1
		return errors.New("invalid JSON value")
	}
	d := json.NewDecoder(strings.NewReader(text))
	d.DisallowUnknownFields()
	return d.Decode(p.Interface())
}

// keyPrefixExtractor returns a function that extracts the string at the start of a key of type t, for prefix queries: the
// key itself or its first field. It returns nil if such keys do not start with a string.
func keyPrefixExtractor(t reflect.Type) func(key any) string {
	var path []int
	for t.Kind() == reflect.Struct && t.NumField() > 0 {
		if _, byParts := keyComponentsOf(t); !byParts { // the struct is not sorted by field, so keys with a common prefix would not be adjacent
			return nil
		}
		t, path = t.Field(0).Type, append(path, 0)
	}
	if t.Kind() != reflect.String {
		return nil
	}
	return func(key any) string {
		v := reflect.ValueOf(key).Elem()
		for _, i := range path {
			v = v.Field(i)
		}
		return v.String()
	}
}
