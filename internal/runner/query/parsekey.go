package query

import "reflect"

// ParseKey parses text as a key of type t, in the format of a runners.KeyText, and returns a pointer to the key.
func ParseKey(text string, t reflect.Type) (reflect.Value, error) {
	p := reflect.New(t)
	return p, parseKeyText(text, p)
}
