// Package plan compiles SQL queries to transforms. It has no runtime of its own.
//
// It runs the phases of the compiler, which are packages bind, rewrite and physical, and is itself the last phase: it
// builds the transforms of each physical operator. docs/internals/sql-compiler.md describes the phases. Filters and
// projections stay pending in a relation, and run as one FilterMap before the next stateful transform.
//
// Invariant: building decides nothing that depends on the properties of rows, and gives state only the names that package
// naming computes.
package plan

import (
	"errors"
	"slices"

	stages "github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/internal/sql/bind"
	"github.com/millrace/millrace/internal/sql/expr"
	"github.com/millrace/millrace/internal/sql/keylookup"
	"github.com/millrace/millrace/internal/sql/logical"
	"github.com/millrace/millrace/internal/sql/physical"
	"github.com/millrace/millrace/internal/sql/rewrite"
	"github.com/millrace/millrace/internal/sql/spill"
	"github.com/millrace/millrace/internal/sql/syntax"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/transforms"
)

// A Catalog has the names and settings with which queries are compiled. Like all methods of Catalog and Query, those of
// the embedded types report mistakes with [syntax.Pos.Fail].
type Catalog struct {
	bind.Catalog
	physical.Settings
	rewrite.Rewriter
	// Interrupt is set if a person waits for the queries. Their errors can then also be of type [RowFailure].
	Interrupt *Interrupt

	// Transient is set if the script runs in one process and stores no state, so that no later run depends on its plans.
	// Its pipeline may run only once, because operators keep their rows outside the state of the runner.
	Transient bool
	// Memory is the budget of those operators. Nil means the default.
	Memory *spill.Memory
	// Version selects among the plans that are not transient.
	Version *Version

	// SkipsFailingRows is set by SET on_error = 'skip'.
	SkipsFailingRows bool
	// ViewSources has the text of each CREATE VIEW so far, for the status page.
	ViewSources []string
	// RejectedTable is the name of the table of rejected rows, once the script has declared it.
	RejectedTable string

	pipelines map[*model.Pipeline]*sharedResults
}

// sharedResults holds the queries that the statements of one pipeline share.
type sharedResults struct {
	plans    map[physical.Sharing]*physical.Shared
	built    map[*physical.Shared]Input
	progress Progress
	rejected rejectedRows
	memory   *spill.Memory // nil until it is needed
	// shownViews is the number of Catalog.ViewSources that earlier statements have recorded.
	shownViews int
	// lookupUsage is shared by the lookups by key.
	lookupUsage keylookup.Usage
}

// A Query is a query whose logical plan is complete.
type Query struct {
	bind.Query
	source  string   // the text of the statement
	catalog *Catalog // with the settings at the query's position in its script
}

// Bind binds and rewrites a query; see [bind.Catalog.Bind].
func (c *Catalog) Bind(q *syntax.Query, targets ...*expr.Column) *Query {
	if c.pipelines == nil { // before c is copied, so that all queries share the map
		c.pipelines = map[*model.Pipeline]*sharedResults{}
	}
	c.Warnings = nil
	bound := c.Catalog.Bind(q, targets...)
	bound.Node = c.rewritten(bound)
	return &Query{Query: bound, source: q.Source, catalog: new(*c)}
}

func (c *Catalog) sharedIn(p *model.Pipeline) *sharedResults {
	if c.pipelines[p] == nil {
		c.pipelines[p] = &sharedResults{plans: map[physical.Sharing]*physical.Shared{}, built: map[*physical.Shared]Input{}}
	}
	return c.pipelines[p]
}

// A Result is a query that has been added to a pipeline.
type Result struct {
	// Updating is set if the rows can be retracted, and Unbounded if the result never ends.
	Updating, Unbounded bool
	// Shuffled is set if the rows have passed through a stateful transform, and so have lost the order of their input.
	Shuffled bool
	// Key has the columns that identify a row, if HasKey is set. Without columns, there is at most one row.
	Key    []int
	HasKey bool
	// Plan describes the operators and their state, for EXPLAIN.
	Plan string

	query    *Query
	planner  *physical.Planner
	root     *physical.Node
	builder  *builder
	relation *relation
	exprs    []*expr.Expr
	end      int                    // the number of the pipeline's transforms after the query was built
	shown    *stages.ShownStatement // nil until the rows are requested
}

// ErrReported is the error of a query that uses a transform whose construction error the pipeline has recorded.
var ErrReported = errors.New("an input has a construction error")

// Build adds the transforms of q to p, and prefixes their names with the given name. The rows have the given columns,
// which are expressions of q. To explain a query, pass an empty pipeline; unbounded state is then not an error.
func (q *Query) Build(p *model.Pipeline, name string, columns []*expr.Expr, explain bool) *Result {
	return q.BuildStatement(p, Statement{name: name, scope: name, title: "query " + name}, columns, explain)
}

// BuildStatement is like Build, for the query of a statement in a script.
func (q *Query) BuildStatement(p *model.Pipeline, s Statement, columns []*expr.Expr, explain bool) *Result {
	rejected := &q.catalog.sharedIn(p).rejected
	rejected.isBeingRead = false
	kindOf := func(pos syntax.Pos, t logical.Table) physical.InputKind {
		if t.(*Table).ReadsRejected {
			return rejected.beginReading()
		}
		return t.(*Table).inputKind(pos, p)
	}
	planner := &physical.Planner{
		Settings: q.catalog.Settings,
		Zone:     q.catalog.Zone,
		Explains: explain,
		KindOf:   kindOf,
		Shared:   q.catalog.sharedIn(p).plans,
		Warnings: slices.Clone(q.catalog.Warnings),
	}
	planner.DecodesAll = q.catalog.decodesAllColumns
	planner.UsesExpiry = q.catalog.Version.releasesWindows
	root := planner.Plan(q.Node, columns)

	b := newBuilder(q.catalog, p, s, s.scope)
	if q.catalog.Transient { // a job with state needs a settled type for each column that it uses
		b.copied = q.copiedColumns(columns)
	}
	first := len(p.Nodes())
	r := b.build(root)
	q.checkConstantClock(root)
	result := &Result{
		Updating: root.Updating, Unbounded: root.Unbounded, Shuffled: b.shuffles, Plan: root.Explain(),
		query: q, planner: planner, root: root, builder: b, relation: r, exprs: columns, end: len(p.Nodes()),
	}
	for _, warning := range planner.Warnings {
		result.Plan += "warning: " + warning + "\n"
	}
	b.recordCautions(first, planner.Warnings)
	result.Key, result.HasKey = keyPositions(root, columns)
	return result
}

// checkConstantClock rejects the uses of the current time that are not compared with processing time.
func (q *Query) checkConstantClock(root *physical.Node) {
	use := q.ConstantClock()
	if use != nil && root.Unbounded {
		use.Fail("in a query that never ends, %s is supported only in a condition on the rows of a stream or a changing table, as in WHERE ts > now() - INTERVAL '7' DAY, "+
			"because a result must be the same when it is computed again; elsewhere, use a column or a constant", use.Name)
	}
	q.catalog.CheckClock(use)
}

// keyPositions returns the position of each key column of n among the given columns, if all of them are there.
func keyPositions(n *physical.Node, columns []*expr.Expr) (positions []int, ok bool) {
	if !n.Keyed {
		return nil, false
	}
	for _, c := range n.Key {
		i := slices.IndexFunc(columns, func(e *expr.Expr) bool { return e.Column == c })
		if i < 0 {
			return nil, false
		}
		positions = append(positions, i)
	}
	return positions, true
}

// Rows returns the rows of the result as values, with the given columns as their keys.
func (r *Result) Rows(key []int) model.PCollection[Pair] {
	var keys []*expr.Expr
	for _, i := range key {
		keys = append(keys, r.exprs[i])
	}
	rows := r.builder.rows(r.relation, layout{exprs: keys, isKey: true}, layout{exprs: r.exprs})
	r.recordStatement(rows.Collection().Producer)
	r.builder.Version.record(r.builder.pipeline, rows.Collection().Producer)
	return r.asResult(rows)
}

// RowsToConvert is like Rows without a key, for a consumer that copies each word and keeps only parts of other values.
func (r *Result) RowsToConvert() model.PCollection[Pair] {
	rows := r.builder.rows(r.relation, layout{isKey: true}, layout{exprs: r.exprs, isNotRetained: areWords(r.exprs...)})
	r.recordStatement(rows.Collection().Producer)
	r.builder.Version.record(r.builder.pipeline, rows.Collection().Producer)
	return r.asResult(rows)
}

// Keep rejects a result that a consumer would store forever. The consumer and the remedy are for the error.
func (r *Result) Keep(consumer, remedy string) {
	r.planner.CheckStorable(r.query.Pos, r.root, consumer, remedy)
}

// AsTable makes an aggregation of c emit each change of its result.
func AsTable[T any](c model.PCollection[T], name string) model.PCollection[T] {
	return transforms.Window(c, physical.AsTable, model.Name(name))
}
