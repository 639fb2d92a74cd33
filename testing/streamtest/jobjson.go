package streamtest

import (
	"encoding/json"
	"math/big"
	"reflect"
	"strings"
	"time"
)

// jsonSpellings makes the JSON objects in rows comparable as text. It maps each value to the first text that had it.
type jsonSpellings map[string]string

// unify returns the rows with one spelling for equal JSON objects. Those are the rows of a SQL table that are read as strings,
// and the values of Kafka records.
func (s jsonSpellings) unify(rows []any, isSQL bool) (unified []any) {
	for _, row := range rows {
		if text, isText := row.(string); isText && isSQL {
			row = s.spell(text)
		} else if isKafkaRecord(reflect.TypeOf(row)) {
			record := reflect.New(reflect.TypeOf(row)).Elem()
			record.Set(reflect.ValueOf(row))
			if value := record.FieldByName("Value"); value.Len() > 0 {
				value.SetBytes([]byte(s.spell(string(value.Bytes()))))
			}
			row = record.Interface()
		}
		unified = append(unified, row)
	}
	return unified
}

// isKafkaRecord avoids an import, which would link the Kafka client into every test.
func isKafkaRecord(t reflect.Type) bool {
	return t != nil && t.Name() == "Record" && strings.HasSuffix(t.PkgPath(), "millrace/io/kafkaio")
}

func (s jsonSpellings) spell(text string) string {
	decoder := json.NewDecoder(strings.NewReader(text))
	decoder.UseNumber()
	var object map[string]any
	if !json.Valid([]byte(text)) || decoder.Decode(&object) != nil {
		return text
	}

	value, _ := json.Marshal(normalizeJSON(object)) // sorts the keys, and cannot fail for decoded JSON
	if _, isKnown := s[string(value)]; !isKnown {
		s[string(value)] = text
	}
	return s[string(value)]
}

// normalizeJSON replaces each number, time and string within v by a text that identifies its type and value.
func normalizeJSON(v any) any {
	switch v := v.(type) {
	case map[string]any:
		for key, member := range v {
			v[key] = normalizeJSON(member)
		}
	case []any:
		for i, element := range v {
			v[i] = normalizeJSON(element)
		}
	case json.Number:
		if exact, ok := new(big.Rat).SetString(v.String()); ok {
			return "number " + exact.String()
		}
	case string:
		if at, err := time.Parse(time.RFC3339Nano, v); err == nil {
			return "time " + at.UTC().Format(time.RFC3339Nano)
		}
		return "string " + v
	}
	return v
}
