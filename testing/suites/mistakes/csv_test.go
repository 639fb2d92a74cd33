package mistakes_test

import (
	"time"

	"github.com/millrace/millrace/io/csvio"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/source"
	"github.com/millrace/millrace/transforms"
)

// A flight is a row of a CSV file.
type flight struct {
	From, To string
}

// wrong is a row type whose fields have invalid tags or types.
type wrong struct {
	Stops    []string
	Carrier  string    `csv:"carrier,omitempty"`
	Distance int       `csv:"distance,layout=2006"`
	Takeoff  time.Time `csv:"takeoff,layout="`
	Landing  time.Time `csv:"landing,layout=2006-01-02,optional"`
	gate     string    `csv:"gate"` //lint:ignore U1000 it is refused
	Code     string
	Number   string `csv:"Code"`
	In       onlyRead
}

// onlyRead implements UnmarshalText but not MarshalText.
type onlyRead struct{ text string }

func (r *onlyRead) UnmarshalText(b []byte) error { r.text = string(b); return nil }

type guest struct{ Name onlyRead }

// alike has column names that differ only in case.
type alike struct {
	Small string `csv:"ab,optional"`
	Big   string `csv:"AB,optional"`
}

type windy struct {
	Wind float64 `csv:"wind,m/s"`
}

// many has time fields with invalid layouts.
type many struct {
	A time.Time `csv:"a,layout=%Y-%m-%d"`
	B time.Time `csv:"b,layout=%s"`
	C time.Time `csv:"c,layout=RFC1123"`
	D time.Time `csv:"d,layout=whenever"`
	E time.Time `csv:"e,layout=2024-12-31"`
	F time.Time `csv:"f,layout=2006-01-02 03:04"`
	G time.Time `csv:"g,layout=2006-01-02 15:04 MST"`
	H time.Time `csv:"h,layout=Mon"`
}

func readRows(o csvio.Options[flight]) func(*model.Pipeline) {
	return func(p *model.Pipeline) { csvio.Read(p, "*.csv", o) }
}

// readWithoutInstantiating reads a source whose element type only one case uses. Wrapping it in a standIn avoids instantiating Read for
// that type.
func readWithoutInstantiating(src any) func(*model.Pipeline) {
	return func(p *model.Pipeline) { transforms.Read(p, standIn{src: src}) }
}

// A standIn is a source that reports the construction errors of src.
type standIn struct {
	source.Source[int]
	src any
}

func (s standIn) Unwrap() any { return s.src }

var rows = []mistake{
	{"a row type that is not a struct", readWithoutInstantiating(csvio.Source("*.csv", csvio.Options[int]{}))},
	{"rows without fields", readWithoutInstantiating(csvio.Source("*.csv", csvio.Options[struct{}]{}))},
	{"invalid field tags and types", readWithoutInstantiating(csvio.Source("*.csv", csvio.Options[wrong]{}))},
	{"Columns that do not match the fields", readRows(csvio.Options[flight]{Columns: []string{"from", "FROM", "airline"}})},
	{"duplicate Columns", readRows(csvio.Options[flight]{Columns: []string{"From", "From", "To"}})},
	{"a letter as Comma", readRows(csvio.Options[flight]{Comma: 'x'})},
	{"options out of range", readRows(csvio.Options[flight]{Comment: ',', SkipLines: -1, Null: []string{""}, OutOfOrderness: time.Second})},
	{"no column matches a field", readWithoutInstantiating(csvio.Source("*.csv", csvio.Options[alike]{Columns: []string{"x"}}))},
	{"a column matches two fields", readWithoutInstantiating(csvio.Source("*.csv", csvio.Options[alike]{Columns: []string{"Ab"}}))},
	{"conflicting quote options", readRows(csvio.Options[flight]{Quote: ',', Escape: 'x', NoQuotes: true, InlineComments: true})},
	{"an invalid decimal separator", readRows(csvio.Options[flight]{Decimal: ';'})},
	{"an invalid thousands separator", readRows(csvio.Options[flight]{Thousands: 'k'})},
	{"the same thousands and decimal separator", readRows(csvio.Options[flight]{Thousands: '.'})},
	{"a column name with a comma", readWithoutInstantiating(csvio.Source("*.csv", csvio.Options[windy]{}))},
	{"rows that cannot be written", func(p *model.Pipeline) { csvio.Write(transforms.Create[guest](p), "out", csvio.WriteOptions{}) }},
}

var times = []mistake{
	{"invalid time layouts", readWithoutInstantiating(csvio.Source("*.csv", csvio.Options[many]{}))},
	{"Zone without time fields", readRows(csvio.Options[flight]{Zone: time.UTC})},
	{"LastDay without a yearless layout", readRows(csvio.Options[flight]{LastDay: time.Unix(0, 0)})},
	{"time.Local as Zone", readRows(csvio.Options[flight]{Zone: time.Local})},
}
