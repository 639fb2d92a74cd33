package runners

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"unicode/utf8"

	"github.com/millrace/millrace/model"
)

// A Querier is a [Job] whose tables can be queried while it runs. Jobs of the direct runner and the Kafka runner
// implement it. Package queries publishes tables and provides typed access.
type Querier interface {
	// Query reads rows. While the job is starting or restarting, it blocks until the state is restored or ctx is
	// done.
	Query(ctx context.Context, q Query) (Answer, error)
}

// A Query selects rows of a table, in key order. Each key field is nil, a value of the table's key type, or a
// [KeyText].
type Query struct {
	Table string
	// Key selects a single row. If it is set, the fields below must be zero.
	Key any
	// From and To select the key range [From, To).
	From, To any
	// Prefix selects keys by prefix. The keys must be strings, or structs whose first field is a string.
	Prefix string
	// Limit is the maximum number of rows. 0 means DefaultRows; values above MaxRows are rejected.
	Limit int
}

// The limits of a query.
const (
	DefaultRows = 100
	MaxRows     = 10_000
)

// A KeyText is a key in text form: a string verbatim, the text of a type that implements UnmarshalText, or JSON for
// any other key.
type KeyText string

// MarshalJSON rejects invalid UTF-8, which JSON encoding would turn into a different key.
func (k KeyText) MarshalJSON() ([]byte, error) {
	if !utf8.ValidString(string(k)) {
		return nil, fmt.Errorf("the next key %q is not UTF-8 and cannot be encoded as JSON; use a different limit, or query from Go", string(k))
	}
	return json.Marshal(string(k))
}

// An Answer is the result of a [Query].
type Answer struct {
	Table string `json:"table"`
	// Watermark is the event time up to which the rows are complete: they reflect all on-time results before it.
	Watermark model.Timestamp `json:"watermark"`
	// Rows is empty if there is no such key.
	Rows []Row `json:"rows"`
	// Next is the From value for the next page of rows, or nil if there are no more.
	Next *KeyText `json:"next,omitempty"`
	// NextKey is Next as a value of the table's key type.
	NextKey any `json:"-"`
}

// A Row is the latest result of a key. Key and Value are copies.
type Row struct {
	Key, Value any
	Timestamp  model.Timestamp
	Window     model.Window
}

// MarshalJSON encodes the key, value and timestamp. It also encodes the window's start and end, except for the global
// window. A key or value that JSON cannot represent, such as NaN, is encoded as a string formatted with %+v.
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

// A TableReport describes a queryable table.
type TableReport struct {
	Name string `json:"name"`
	// Key and Value are type names.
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
