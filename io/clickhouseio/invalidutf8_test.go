package clickhouseio

import (
	"bytes"
	"encoding/json"
	"reflect"
	"strings"
	"testing"
)

type textValue struct{ text []byte }

func (v textValue) MarshalText() ([]byte, error) { return v.text, nil }

type nullableText struct{ text *string }

func (v nullableText) MarshalJSON() ([]byte, error) { return json.Marshal(v.text) }

func TestOnlyAReplacedByteIsEscaped(t *testing.T) {
	type named struct {
		Text string `json:"text"`
	}
	rowsWith := func(s string) []any {
		return []any{
			named{s},
			&struct{ *named }{&named{s}},
			map[string]any{"text": s, "other": "\ufffd"},
			struct{ List []named }{[]named{{"a"}, {s}}},
			struct{ Counts map[string]int }{map[string]int{s: 1}},
			struct{ Value textValue }{textValue{[]byte(s)}},
			struct{ Value nullableText }{nullableText{&s}},
			struct {
				Text, Valid string
				Omitted     string `json:"-"`
				Binary      []byte
			}{s, "\ufffd", "\xff", []byte("\xff")},
		}
	}
	for text, want := range map[string]int{"a\xff": 1, "a\ufffd": 0} {
		for _, row := range rowsWith(text) {
			object, err := marshalObject(row)
			if err != nil {
				t.Fatal(err)
			}
			unescaped := bytes.ReplaceAll(object, escapedReplacement, replacement)
			for _, input := range [][]byte{object, unescaped} {
				got := string(escapeReplacedBytes(input, reflect.ValueOf(row)))
				if strings.Count(got, `\ufffd`) != want || strings.ReplaceAll(got, `\ufffd`, "\ufffd") != string(unescaped) {
					t.Errorf("%T with %q: got %s from %s, want %d escapes", row, text, got, input, want)
				}
			}
		}
	}
}
