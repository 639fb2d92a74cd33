package command

import (
	"encoding/json"
	"regexp"

	"github.com/millrace/millrace/internal/sql/value"
	"github.com/millrace/millrace/internal/state/inspect"
)

// storedString matches a Go string in the JSON of stored state, which has base64 for bytes that are not UTF-8.
var storedString = regexp.MustCompile(`\{"base64": ?"[^"]*"\}|"(?:[^"\\]|\\.)*"`)

// readableRows replaces the encoded SQL rows in the JSON of a state with their values.
func readableRows(s *inspect.State, text json.RawMessage) json.RawMessage {
	if s.Transform.Columns == nil || text == nil {
		return text
	}
	return storedString.ReplaceAllFunc(text, func(match []byte) []byte {
		var row string
		var binary struct{ Base64 []byte }
		if json.Unmarshal(match, &row) != nil && json.Unmarshal(match, &binary) == nil {
			row = string(binary.Base64)
		}
		if !value.IsRow(row) {
			return match
		}
		readable, _ := inspect.Text(value.Row(row).String()).MarshalJSON() // encoding a string cannot fail
		return readable
	})
}

func readableRecord(s *inspect.State, r *inspect.Record) *inspect.Record {
	r.Columns, r.Key, r.Value = s.Transform.Columns, readableRows(s, r.Key), readableRows(s, r.Value)
	for _, list := range [][]json.RawMessage{r.PartialValues, r.Emitted} {
		for i := range list {
			list[i] = readableRows(s, list[i])
		}
	}
	for i := range r.Parts {
		r.Parts[i].Value = readableRows(s, r.Parts[i].Value)
	}
	for name, cell := range r.Cells {
		r.Cells[name] = readableRows(s, cell)
	}
	return r
}
