package script

import (
	"encoding/json"
	"fmt"
	"os"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/millrace/millrace/internal/sql/expr"
	"github.com/millrace/millrace/internal/sql/plan"
	"github.com/millrace/millrace/internal/sql/syntax"
	"github.com/millrace/millrace/internal/sql/value"
	"github.com/millrace/millrace/model"
)

// A Connector reads and writes the tables whose option "connector" is its name. Read and Write only add transforms, and
// do no I/O, because EXPLAIN calls them too.
type Connector struct {
	Name string
	// Options and Secrets list the options that its tables may have. A secret must come from env or file.
	Options, Secrets []string
	// Metadata lists the properties of a message that a column may hold, with the kinds that the column may have.
	Metadata map[string][]value.Kind
	// Infer, if set, returns the columns of a table that declares none. It may also set the table's Key.
	Infer func(t *Table) ([]value.Field, error)
	// StoresSchema is set if Infer has no other effect, so that a job can keep the columns of its previous start.
	StoresSchema bool
	// SampleOptions is set if Infer takes the types from a sample, and lists the options on which they depend. A job keeps
	// the types while those options are unchanged; see [Table.StoredTypes].
	SampleOptions []string
	// IgnoresUnused, if set, reports whether Read tolerates an unused column that has another type. A connector that sets it
	// always tolerates a missing one.
	IgnoresUnused func(t *Table) bool
	// Read adds a source with the given transform name. Needed marks the columns that the queries use. If the table has an
	// event time, it must be the timestamp of each element, and the watermark must trail it by the table's Delay.
	Read func(p *model.Pipeline, t *Table, name string, needed []bool) (plan.Input, error)
	// ReadTable, if set, can replace Read for a table with a primary key, if IgnoresUnused holds. The table has only the stored
	// columns. The source must be able to read the whole table again, because an edit may need other columns.
	ReadTable func(p *model.Pipeline, t *Table, use StoredUse) (rows model.PCollection[plan.Pair], versions plan.Upserts, _ error)
	// Implicit, if set, returns the columns that a query reads only if it names them, and whether the rows have positions.
	// The input then provides both; see [plan.Input.Provide]. It is not called for a table with a primary key.
	Implicit func(t *Table) (columns []value.Field, ordered bool)
	// Reload, if set, adds a source with the given name that periodically emits all rows, for a lookup join.
	Reload func(p *model.Pipeline, t *Table, name string) model.PCollection[[]value.Row]
	// LooksUpByKey, if set, reports whether a lookup join calls QueryByKey instead of Reload. QueryByKey receives the positions
	// of the key's columns, and need not set the Columns of its result.
	LooksUpByKey func(t *Table) bool
	QueryByKey   func(t *Table, columns []int) plan.KeyQuery
	// Measure, if set, estimates the contents of a table, or returns nil. It may do I/O, and is not called for a job that
	// stores state.
	Measure func(t *Table) *plan.Statistics
	// Write adds a sink. It returns an error if the output is updating and the table cannot accept that.
	Write func(t *Table, out Output) error
	// StoresByKey is set if the sink of a table with a primary key stores each updating row until its window expires, and
	// windows have no other effect on it.
	StoresByKey bool
	// OmitsColumns is set if the destination has its own values for the columns that INSERT INTO does not list.
	OmitsColumns bool
	// GeneratesKeys is set if those columns may be in the primary key. Write then receives the table without its Key.
	GeneratesKeys bool
}

// A StoredUse describes how Connector.ReadTable reads a table; see [plan.StoredTable].
type StoredUse struct {
	// Name is the name for the source. Options are for the transform that stores the rows.
	Name    string
	Options []model.Option
	// IsWidened is set if an edit has appended columns. The source must read the table again whenever their number has grown.
	IsWidened     bool
	NeedsVersions bool
}

// FileConnector is the name of the connector that reads quoted paths and the functions read_csv, read_json and
// read_parquet. Such a table has the option "path", and for a function the option "format".
const FileConnector = "file"

// A Table is a table of a connector.
type Table struct {
	Name string
	// Columns has the stored columns, which excludes generated ones. NotNull marks those that must have a value.
	Columns []value.Field
	NotNull []bool
	// Metadata has the METADATA columns.
	Metadata []MetadataColumn
	// Key has the columns of the primary key, or is nil.
	Key []int
	// Inferred is set if the connector has inferred Columns.
	Inferred bool
	// CaseInsensitive names the inferred text columns that the database compares ignoring case. Infer may set it. A script
	// can write them, but not read them.
	CaseInsensitive []string
	// FormerColumns is set during Infer to the names of the columns that the job has stored, if any.
	FormerColumns []string
	// StoredTypes is set during Infer to the types that the job has sampled before. LacksStoredTypes is set instead if
	// the job may have read the table in a release that did not store them.
	StoredTypes      map[string]value.Type
	LacksStoredTypes bool
	// Undecided names the columns whose types the job must not store, because no query can use them yet. Infer may set it.
	Undecided []string
	// IsExpanded is set if * stands for the columns in some query. Like Used, it is complete only once the job runs.
	IsExpanded bool
	// InOrder is set during Read if the rows may be printed in the order of the input.
	InOrder bool
	// CollectsRejected is set during Read if the script wants the rows that the source skips; see [plan.Input.Rejected].
	CollectsRejected bool
	// Used marks the key, the event time, and the columns that some query evaluates. It is complete only once the job runs.
	Used []bool
	// Interpreted marks the used columns that some query may do more with than copy them to its result.
	Interpreted []bool
	// AcceptsBatches, Ranges and Gate are set during Read; see [plan.Use]. A range may be that of a generated or implicit column.
	AcceptsBatches bool
	Ranges         []plan.Range
	Gate           *plan.Gate
	// EventTime, if not nil, returns the function that computes the event time from the given functions of the columns.
	// That function calls [value.Fail] instead of returning NULL.
	EventTime func(columns []expr.Eval) expr.Eval
	Delay     time.Duration
	// HasLocalEventTime is set if the event time is a timestamp without a zone. EventTimeMetadata is the name of its
	// metadata, if it is a METADATA column.
	HasLocalEventTime bool
	EventTimeMetadata string
	// Zone is the time zone of a timestamptz without an offset.
	Zone *time.Location

	options   map[string]option
	signature string // of the stored rows, if the table has a primary key
	asQueried *plan.Table

	// IsScripted is set in a test of the whole script, which must not contact a server.
	IsScripted bool
}

// SourceName returns the transform name for a source that can be read again. The stored rows of a table with a primary
// key are dropped when its columns change, so its position must be dropped with them. Other sources keep their position.
func (t *Table) SourceName(name string) model.Option {
	return model.Name(strings.TrimSpace(name + " " + t.signature))
}

// IsJoinedAsOf reports whether a temporal join reads the table. The result is final only once the job runs.
func (t *Table) IsJoinedAsOf() bool { return t.asQueried != nil && t.asQueried.JoinedAsOf != nil }

type option struct {
	syntax.Pos
	text string
}

// An Output is the result that is inserted into a table.
type Output struct {
	// Rows has the table's columns in its values. Its keys have the primary key in a normalized form, or are empty.
	Rows model.PCollection[plan.Pair]
	// Updating is set if Rows has retractions. Convert the rows to the sink's type before [transforms.Changes].
	Updating bool
	// IsCopy is set for COPY, whose rows end, and whose columns have the types of a query instead of declared ones.
	IsCopy bool
	// Name is the name for the sink, and the prefix for other transforms.
	Name string
	// Omitted has the columns that the connector must not write; see Connector.OmitsColumns. They are NULL in Rows.
	Omitted []string
	// HasUniqueKeys is [plan.Result.IsUniqueAtCheckpoints] for the primary key.
	HasUniqueKeys bool
}

// Has reports whether the table has an option.
func (t *Table) Has(name string) bool { _, ok := t.options[name]; return ok }

// Text returns an option, or the given default.
func (t *Table) Text(name, otherwise string) string {
	if o, ok := t.options[name]; ok {
		return o.text
	}
	return otherwise
}

// Required returns an option that the table must have. Like the other methods for options, it reports a mistake with
// [syntax.Pos.Fail], so it may be called only during a call of the connector.
func (t *Table) Required(name string) string {
	if !t.Has(name) {
		t.Fail("connector", "table %s needs the option %s; add it to WITH (...)", t.Name, name)
	}
	return t.options[name].text
}

// Choice returns an option that has one of the given values. The first is the default.
func (t *Table) Choice(name string, choices ...string) string {
	choice := strings.ToLower(t.Text(name, choices[0]))
	if !slices.Contains(choices, choice) {
		t.Fail(name, "option %s must be one of '%s'", name, strings.Join(choices, "', '"))
	}
	return choice
}

func (t *Table) typed(name string, k value.Kind, otherwise string) value.Value {
	v, err := value.Parse(k.Type(), t.Text(name, otherwise), t.Zone)
	if err != nil || v.S != "" {
		t.Fail(name, "option %s must be a valid %v", name, k)
	}
	return v
}

// Bool returns a boolean option, whose default is false.
func (t *Table) Bool(name string) bool { return t.typed(name, value.Bool, "false").IsTrue() }

// Int returns an integer option, or the given default.
func (t *Table) Int(name string, otherwise int) int {
	return int(t.typed(name, value.Int, fmt.Sprint(otherwise)).N)
}

// Duration returns an interval option, whose default is 0.
func (t *Table) Duration(name string) time.Duration {
	v := t.typed(name, value.Interval, "0")
	return time.Duration(v.N+int64(v.Aux)*value.Day) * time.Microsecond
}

// Fail reports a mistake at an option of the table, or at its connector if it lacks that option.
func (t *Table) Fail(name, format string, args ...any) {
	if !t.Has(name) {
		name = "connector"
	}
	t.options[name].Fail(format, args...)
}

// optionText evaluates the value of an option: a constant, a word, env('NAME') or file('path').
func (s *Session) optionText(o syntax.Option, secret bool) string {
	switch e := o.Value; {
	case e.Kind == syntax.Call && len(e.Args) == 1 && e.Args[0].Kind == syntax.String && e.Text == "env":
		text, ok := os.LookupEnv(e.Args[0].Text)
		if !ok {
			e.Fail("the environment variable %s is not set", e.Args[0].Text)
		}
		return text
	case e.Kind == syntax.Call && len(e.Args) == 1 && e.Args[0].Kind == syntax.String && e.Text == "file":
		path := e.Args[0].Text
		if _, wasRead := s.optionFiles[path]; !wasRead {
			text, err := os.ReadFile(path)
			e.Check(err)
			s.optionFiles[path] = strings.TrimRight(string(text), "\r\n")
		}
		return s.optionFiles[path]
	case secret: // without a position, which would show the secret
		syntax.Pos{}.Fail("option %s is a secret, which must not be in the script; write %[1]s = env('NAME') or %[1]s = file('path')", o.Name.Text)
	case e.Kind == syntax.Column && len(e.Path) == 1:
		return e.Path[0].Text
	}
	e := s.Typed(s.Scalar(o.Value, nil, "an option"))
	v := e.Constant("an option")
	if v.Null {
		e.Fail("option %s is NULL; remove it", o.Name.Text)
	}
	return value.Format(e.Type, v, s.Zone)
}

// A Record is a row as a JSON object.
type Record string

// MarshalJSON implements [json.Marshaler].
func (r Record) MarshalJSON() ([]byte, error) { return json.RawMessage(r).MarshalJSON() }

// UnmarshalJSON implements [json.Unmarshaler].
func (r *Record) UnmarshalJSON(b []byte) error {
	*r = Record(b)
	return nil
}

// recordBuffers lets an encoder allocate only its result, in the exact size.
var recordBuffers = sync.Pool{New: func() any { return new([]byte) }}

// Encoder returns the function that converts the first columns of a row to a JSON object. A name that is repeated gets
// a number.
func Encoder(columns []value.Field, zone *time.Location) func(value.Row) Record {
	keys, used := make([]string, len(columns)), map[string]bool{}
	for i, c := range columns {
		name := c.Name
		for n := 1; used[name]; n++ {
			name = fmt.Sprint(c.Name, "_", n)
		}
		keys[i], used[name] = ","+string(value.AppendQuoted(nil, name))+":", true
	}
	if len(keys) > 0 {
		keys[0] = keys[0][1:]
	}
	return func(r value.Row) Record {
		buffer := recordBuffers.Get().(*[]byte)
		b := append((*buffer)[:0], '{')
		for i := range columns {
			b = value.AppendJSON(append(b, keys[i]...), columns[i].Type, r.Get(i), zone)
		}
		*buffer = append(b, '}')
		record := Record(*buffer)
		recordBuffers.Put(buffer)
		return record
	}
}
