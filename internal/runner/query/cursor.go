package query

import (
	"encoding/base64"
	"reflect"
	"strings"
	"unicode/utf8"

	"github.com/millrace/millrace/runners"
)

// A cursor is a textual form for a key that JSON cannot represent exactly, such as a string with invalid UTF-8. It
// consists of cursorPrefix followed by the key's encoding in base64.
const cursorPrefix = "key64:"

// formatRangeBound returns a valid UTF-8 text that resolveRangeBound resolves to the same key.
func (l *Lookup) formatRangeBound(key any) (runners.KeyText, error) {
	if text, err := formatKey(key); err == nil && utf8.ValidString(string(text)) {
		if parsed, err := l.resolveRangeBound(text); err == nil && l.table.Compare(key, parsed) == 0 {
			return text, nil
		}
	}
	b, err := l.table.Keys.Append(nil, key)
	return runners.KeyText(cursorPrefix + base64.RawURLEncoding.EncodeToString(b)), err
}

// resolveRangeBound converts a bound of a query's key range like convertKey, but also accepts a cursor (see
// cursorPrefix). Text that is not a valid cursor is an ordinary key.
func (l *Lookup) resolveRangeBound(bound any) (any, error) {
	t := l.table.Keys.Type()
	text, _ := bound.(runners.KeyText)
	if encoded, ok := strings.CutPrefix(string(text), cursorPrefix); ok {
		if b, err := base64.RawURLEncoding.DecodeString(encoded); err == nil {
			key := reflect.New(t).Interface()
			if rest, err := l.table.Keys.Decode(b, key); err == nil && len(rest) == 0 {
				return key, nil
			}
		}
	}
	return convertKey(t, bound)
}
