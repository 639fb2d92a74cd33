package scripted

import (
	"context"
	"reflect"
	"time"

	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/source"
)

// A MessageSource takes raw records: its Splits and Open use the result of [FeedOf], if that is not nil.
type MessageSource interface {
	// HasPartitions reports whether the source can have several splits.
	HasPartitions() bool
}

// A FileSource takes raw records as the lines of files: its Open reads the result of [FileOf] once, if that is not nil.
type FileSource interface{ ScriptedFiles() Files }

// Files describes a [FileSource].
type Files struct {
	// IsLocal is set if reading needs neither a server nor standard input.
	IsLocal bool
	// IsText is set for a format with lines.
	IsText bool

	// EventTime is the func(T) model.Timestamp of followed files, or nil. Their watermark follows Watermarks, and stays at
	// least MinLag behind the clock.
	EventTime  any
	Watermarks source.Watermarks
	MinLag     time.Duration
}

// A File is a file in memory.
type File struct {
	Name    string
	Content []byte
}

type fileKey struct{}

// WithFile returns the context in which a [FileSource] opens f.
func WithFile(ctx context.Context, f *File) context.Context {
	return context.WithValue(ctx, fileKey{}, f)
}

// FileOf returns the file that replaces those of a source, or nil.
func FileOf(ctx context.Context) *File {
	f, _ := ctx.Value(fileKey{}).(*File)
	return f
}

// RowTag marks the field that has the user's value, in the element of a source that also emits invalid input.
const RowTag = `scripted:"row"`

// An Input describes the typed values that a source takes in place of its elements. A source has one for each of its tables.
type Input struct {
	plan.Annotation
	// Name identifies the input, in addition to the transform's name.
	Name string
	// Type is the type of the values. For a SQL table it is nil, and a value is a string with a JSON object of Columns.
	Type    reflect.Type
	Columns []string
	// Fields returns the columns that take the keys of raw JSON records. It may be nil.
	Fields func() []Field
	// Convert returns a pointer to the element for a pointer to a value.
	Convert func(ctx context.Context, value any, deletes bool) (any, error)
	// Lookup is a pointer that identifies the connector in [FetchOf], if the values are the rows of a table that it queries.
	// The connector then keeps running. Load replaces Convert, and returns a pointer to the rows after all changes so far.
	Lookup any
	Load   func(ctx context.Context, changes []Record) (any, error)
	// AllRowsType, if not nil, is a second type of values for Load. Such a value replaces all rows.
	AllRowsType reflect.Type
	// JSONLines replaces Convert for a table of files. It returns a source of the same elements from JSON lines.
	JSONLines func() FileSource
	// IsTable is set if the values are rows that can be deleted, and whose order must be kept.
	IsTable bool
	// FollowsClock is set if the watermark of a source without new input is the current time.
	FollowsClock bool
}

// An InputSource is a source that describes its own inputs.
type InputSource interface{ ScriptedInputs() []Input }

// A MappedTable is a database table whose columns a connector maps to the fields of a struct.
type MappedTable struct {
	Name string
	// CheckColumns returns the connector's error for a table that has only the named columns.
	CheckColumns func(names []string) error
}

// A TableMapper is a source or sink that may have a [MappedTable]. It returns the zero value if it has none.
type TableMapper interface{ ScriptedTable() MappedTable }

// DescribeInput attaches a description to the source at or upstream of c.
func DescribeInput(c *model.Collection, in Input) {
	if c != nil { // otherwise construction has failed
		plan.Annotate(SourceOf(c), in)
	}
}

// SourceOf returns the source that c derives from, through the first input of each transform.
func SourceOf(c *model.Collection) *model.Node {
	for c.Producer.Class != model.Source {
		c = c.Producer.Inputs[0]
	}
	return c.Producer
}

// An Output describes the rows that a sink's destination has. Without one, they are the sink's elements.
type Output struct {
	plan.Annotation
	// Name identifies the sink, in addition to the transform's name.
	Name string
	// Type is the type of a row. Rows returns pointers to the rows that an element removes and adds; either may be nil.
	Type reflect.Type
	Rows func(element any) (removed, added any)
	// Key identifies a row, by KeyColumns. If it is nil, the sink's own key for upserts applies, if any.
	Key        func(row any) (string, error)
	KeyColumns []string
	// SkipsCommits is set if a row is visible at once, and is written again after a crash.
	SkipsCommits bool
	// Encode may be nil. It, Log and FieldTag are taken only from an [OutputSink].
	Encode Encoder
	// Log is set if Encode returns messages.
	Log *Log
	// FieldTag is the key of the struct tag, such as "db", if the sink writes only the exported fields of a row.
	FieldTag string
	// JSON is set for a SQL table. It returns a row as an object of Columns.
	JSON    func(row any) string
	Columns []string
}

// An OutputSink is a sink that describes its own rows. An error is a mistake in its configuration.
type OutputSink interface{ ScriptedOutput() (Output, error) }

// DescribeOutput attaches a description to the sink that was just added to p. Its first description applies.
func DescribeOutput(p *model.Pipeline, out Output) {
	if nodes := p.Nodes(); len(nodes) > 0 {
		plan.Annotate(nodes[len(nodes)-1], out)
	}
}
