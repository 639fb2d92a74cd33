package runners

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"unicode/utf8"

	"github.com/millrace/millrace/model"
)

// A Querier is a [Job] whose tables can be read while it runs. The jobs of the direct runner and of the runner on
// Kafka are Queriers. Package queries gives tables their names, and reads them with their types.
type Querier interface {
	// Query reads rows. While the job starts, or waits for a restart, it waits until the state is restored or ctx is done.
	Query(ctx context.Context, q Query) (Answer, error)
}

// A Query asks for rows of a table, in the order of their keys. Each of its keys is nil, of the table's key type, or a
// [KeyText].
type Query struct {
	Table string
	// Key asks for one row. The fields below it must be zero then.
	Key any
	// From is the lowest key that is wanted, and To the lowest that is not.
	From, To any
	// Prefix is what keys begin with. They must be strings, or structs that begin with one.
	Prefix string
	// Limit is the most rows that are wanted. 0 is DefaultRows, and more than MaxRows is refused.
	Limit int
}

// The limits of a query.
const (
	DefaultRows = 100
	MaxRows     = 10_000
)

// A KeyText is a key as a person types it: a string as it is, the text of a type that has UnmarshalText, and any other key as JSON.
type KeyText string

// MarshalJSON refuses a text that is not UTF-8. JSON would change it, and it would name another key.
func (k KeyText) MarshalJSON() ([]byte, error) {
	if !utf8.ValidString(string(k)) {
		return nil, fmt.Errorf("the key %q is not UTF-8, so JSON cannot say that the next rows begin there; ask with another limit, or from Go", string(k))
	}
	return json.Marshal(string(k))
}

// An Answer has the rows that a query has found.
type Answer struct {
	Table string `json:"table"`
	// Watermark says how complete the rows are: they reflect all results that were on time before it.
	Watermark model.Timestamp `json:"watermark"`
	// Rows is empty if there is no such key.
	Rows []Row `json:"rows"`
	// Next is the From of a query for the rows that were beyond the limit. It is nil if there are none.
	Next *KeyText `json:"next,omitempty"`
	// NextKey is the same as a key of the table's type.
	NextKey any `json:"-"`
}

// A Row is the latest result of a key. Key and Value are copies.
type Row struct {
	Key, Value any
	Timestamp  model.Timestamp
	Window     model.Window
}

// MarshalJSON writes key, value, timestamp and, unless it is the global one, the window with its start and end. A key or
// value that JSON cannot hold, such as NaN, is written as a string in the form of %+v.
func (r Row) MarshalJSON() ([]byte, error) {
	type window struct {
		Start model.Timestamp `json:"start"`
		End   model.Timestamp `json:"end"`
	}
	out := struct {
		Key       json.RawMessage `json:"key"`
		Value     json.RawMessage `json:"value"`
		Timestamp model.Timestamp `json:"timestamp"`
		Window    *window         `json:"window,omitempty"`
	}{Key: jsonOrText(r.Key), Value: jsonOrText(r.Value), Timestamp: r.Timestamp}
	if r.Window != model.GlobalWindow {
		out.Window = &window{r.Window.Start, r.Window.End}
	}
	return json.Marshal(out)
}

func jsonOrText(v any) json.RawMessage {
	b, err := json.Marshal(v)
	if err != nil {
		b, _ = json.Marshal(fmt.Sprintf("%+v", v))
	}
	return b
}

// A TableReport is about a table that can be queried.
type TableReport struct {
	Name string `json:"name"`
	// Key and Value are the names of their types.
	Key       string          `json:"key"`
	Value     string          `json:"value"`
	Rows      int64           `json:"rows"`
	Watermark model.Timestamp `json:"watermark"`
}

// Errors of queries, for [errors.Is].
var (
	ErrNoTable  = errors.New("no such table")
	ErrBadQuery = errors.New("wrong query")
)
