package plan

import (
	"cmp"
	"context"
	"time"
	"unsafe"

	"github.com/millrace/millrace/internal/sql/expr"
	"github.com/millrace/millrace/internal/sql/logical"
	"github.com/millrace/millrace/internal/sql/physical"
	"github.com/millrace/millrace/internal/sql/syntax"
	"github.com/millrace/millrace/internal/sql/value"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/transforms"
)

// A Pair is the only element type between the transforms of a query, so that each generic transform is compiled once.
// It holds a key and a row, or the two sides of a join.
type Pair = model.KV[value.Row, value.Row]

// Upserts is a stream of rows by primary key. A nil row deletes its key.
type Upserts = model.PCollection[model.KV[value.Row, *value.Row]]

// An Input is a collection of any element type whose elements have columns.
type Input struct {
	// Columns evaluates each column of the table on an element. Columns that are not needed may be nil.
	Columns []expr.Eval
	// Fields, if set, has the field of each column, or the zero Field. It is equivalent to the column's function.
	Fields []Field
	// Deleted, if set, reports whether an element deletes the row of its primary key. Such an element needs only the key
	// columns. Lateness is then how long a deletion is retained; see [transforms.UpsertTable].
	Deleted  expr.Eval
	Lateness time.Duration
	// Expected, if set, returns the row that the table must have for a deletion to apply, or "" if there is no condition. That
	// row has the first columns of the table. Those that are [value.Value.IsInvalid] match any value.
	Expected func(unsafe.Pointer) value.Row
	// KeysInOrder is set if a row that arrives after a deletion of its key is newer, whatever its timestamp.
	KeysInOrder bool
	// MayHaveInvalid is set if a column outside the key can be [value.Value.IsInvalid]. The table stores such a value, and
	// only a query that uses it fails. That error is withheld like any other, so correcting the row in the source is enough.
	MayHaveInvalid bool
	// HasValidKeys is set if the source guarantees that no column of the primary key is NULL.
	HasValidKeys bool
	// Rejected, if set, has a [RejectedRow] for each row that the source has skipped.
	Rejected model.PCollection[Pair]
	// HasNoWatermark is set if the input is unbounded, and its watermark never advances.
	HasNoWatermark bool
	// Locate, if set, returns the position of the first element that equals a row, or "". The elements must be rows.
	Locate func(context.Context, value.Row) string
	// Provide returns the function for an implicit column that Columns lacks, or for [PositionColumn]. The source computes
	// only those that are requested before the job runs.
	Provide func(column string) expr.Eval

	// stored is set if the connector stores the table. The elements are then its current rows and their retractions.
	stored *StoredTable
	// flow is set if the columns are evaluated on a [vector.Cursor]. The output of an operator then has no collection.
	flow flow
	// vectorOf returns the position in a batch of a column of a table, or -1. provideVector is that for Provide.
	vectorOf      func(column int) int
	provideVector func(column string) int
	// gate is that of [Use], for the input of a table.
	gate *Gate

	collection *model.Collection
	filterMap  func(fn func(unsafe.Pointer, *Pair) bool, opts ...model.Option) model.PCollection[Pair]
	// wrapsSelections is set if filterMap does more than call its function, which a [batchSelector] then cannot replace.
	wrapsSelections bool
}

func (in Input) kind() physical.InputKind {
	if in.flow != nil {
		return physical.InputKind{}
	}
	return physical.InputKind{Updating: in.collection.Windowing.TakenBack != nil, Unbounded: in.collection.Unbounded}
}

// InputOf returns c as an input. The columns are evaluated on a pointer to an element.
func InputOf[T any](c model.PCollection[T], columns []expr.Eval) Input {
	return Input{Columns: columns, collection: c.Collection(), filterMap: func(fn func(unsafe.Pointer, *Pair) bool, opts ...model.Option) model.PCollection[Pair] {
		return transforms.FilterMap(c, func(v *T, out *Pair) bool { return fn(unsafe.Pointer(v), out) }, opts...)
	}}
}

// RowInput returns a collection of rows with the given columns as an input.
func RowInput(c model.PCollection[value.Row], columns []value.Field) Input {
	evals := make([]expr.Eval, len(columns))
	for i, f := range columns {
		evals[i] = RowColumn(0, i, f.Type.Kind)
	}
	return InputOf(c, evals)
}

// RowColumn returns the function that reads column i of the [value.Row] at the given offset in an element.
func RowColumn(offset uintptr, i int, k value.Kind) expr.Eval {
	if k.IsWord() {
		return func(p unsafe.Pointer) value.Value { return (*value.Row)(unsafe.Add(p, offset)).Word(i) }
	}
	return func(p unsafe.Pointer) value.Value { return (*value.Row)(unsafe.Add(p, offset)).Get(i) }
}

// PositionColumn is the name by which [Input.Provide] is asked for the position of a row: a text that sorts like the rows
// of an ordered table. No position may be a prefix of another.
const PositionColumn = ""

// A Table is a named input of queries.
type Table struct {
	Name    string
	Columns []value.Field
	// Key has the columns of the primary key, if any. An input without retractions is then a stream of upserts.
	Key []int
	// EventTime is the name of the column that equals the timestamps of the elements, or "".
	EventTime string
	// Open adds the transforms that read the table. It is called for each use of the table, unless Shared or Key is set.
	// Then it is called once per pipeline. It must have no other effect, because some pipelines never run.
	Open   func(p *model.Pipeline, use Use) (Input, error)
	Shared bool
	// Repeats is set if reading a bounded table again is cheap, and gives the same rows. A transient script then ignores
	// Shared, so that each use reads only its own columns.
	Repeats bool
	// Decodes is set if the source does work for each column that it is asked for, unlike a collection of Go values.
	Decodes bool
	// Reload, if set, adds a source with the given name that periodically emits all rows. It also returns the function for
	// each column, which is evaluated on a pointer to a row.
	Reload func(p *model.Pipeline, name string) (model.PCollection[[]value.Row], []expr.Eval)
	// QueryByKey, if set, replaces Reload. Its argument has positions among the first QueryableColumns columns.
	QueryByKey       func(columns []int) KeyQuery
	QueryableColumns int
	// Measure, if set, returns the estimated contents, or nil. It may do I/O, so only transient plans call it.
	Measure func() *Statistics
	// Signature is anything besides Columns and Key that determines the stored rows of a table with a key.
	Signature string
	// Generated maps the name of each generated column to the canonical text of its expression.
	Generated map[string]string
	// Ordered and Implicit are as in [logical.Schema].
	Ordered  bool
	Implicit int
	// Ambiguous has the columns that stand for two implicit ones.
	Ambiguous []Ambiguity

	// ReadsRejected is set for the table of rejected rows, which has no Open function.
	ReadsRejected bool

	// NeedsHistory is set once a query reads the table whose state could not be computed again from current rows.
	NeedsHistory bool
	// JoinedAsOf marks the columns that temporal joins use. It is nil without such a join.
	JoinedAsOf []bool
	// OnUse, if set, is called with the columns that each scan evaluates, even if it shares its source. Those
	// that the query does more with than copy them are also marked as interpreted.
	OnUse func(needed, interpreted []bool)
	// OnStar, if set, is called if * stands for the columns.
	OnStar func()

	opened map[*model.Pipeline]*openTable
	kind   *physical.InputKind // nil until a query needs it
}

// Schema implements [logical.Table].
func (t *Table) Schema() logical.Schema {
	s := logical.Schema{Name: t.Name, Columns: t.Columns, Key: t.Key, EventTime: t.EventTime, CanReload: t.Reload != nil, Ordered: t.Ordered, Implicit: t.Implicit}
	s.QueryableColumns = t.QueryableColumns
	s.Synonyms = map[string]string{}
	for _, a := range t.Ambiguous {
		s.Synonyms[t.Columns[a.First].Name] = t.Columns[a.Column].Name
	}
	return s
}

// NoteStar records that * stands for the columns of t.
func (t *Table) NoteStar() {
	if t.OnStar != nil {
		t.OnStar()
	}
}

// inputKind returns how the rows of t arrive. Only its transforms show that, but a query must be planned before it adds any
// to p. The table is therefore opened once in a pipeline that never runs.
func (t *Table) inputKind(pos syntax.Pos, p *model.Pipeline) physical.InputKind {
	if t.kind != nil {
		return *t.kind
	}
	use := Use{Name: t.Name, Needed: make([]bool, len(t.Columns)), InOrder: true}
	input, err := t.Open(new(model.Pipeline), use)
	pos.Check(err)
	if input.collection == nil { // repeat the construction error where the user sees it
		_, err = t.Open(p, use)
		pos.Check(cmp.Or(err, ErrReported))
	}
	t.kind = new(input.kind())
	if input.stored != nil { // the plan does not depend on who stores the rows
		t.kind.Updating = false
	}
	return *t.kind
}

// A Use describes how a table is read.
type Use struct {
	// Name is the name for the source.
	Name string
	// Needed marks the columns that are evaluated.
	Needed []bool
	// InOrder is set if the order of the rows may affect the result, or the order in which it is printed.
	InOrder bool
	// CollectsRejected is set if the input should have the rows that the source skips.
	CollectsRejected bool
	// AcceptsBatches is set if the elements of the source are never stored, so that it may return a [BatchInput].
	AcceptsBatches bool
	// Gate, if not nil, tells the source when to start reading.
	Gate *Gate
	// Ranges are conditions that the query requires of each row. The source may omit the rows that fail one.
	Ranges []Range
}
