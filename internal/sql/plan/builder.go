package plan

import (
	"reflect"

	stages "github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/internal/sql/logical"
	"github.com/millrace/millrace/internal/sql/naming"
	"github.com/millrace/millrace/internal/sql/physical"
	"github.com/millrace/millrace/internal/sql/syntax"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/transforms"
)

// A builder adds the transforms of one statement.
type builder struct {
	*Catalog
	pipeline     *model.Pipeline
	statement    Statement
	names        *naming.Scope
	recorded     int         // the number of the pipeline's transforms that record has visited
	late         []*lateRows // of the operator that is being built
	shuffles     bool        // a transform that reorders the rows has been added
	usesBatches  bool        // an operator runs on column batches
	hasLocalDays bool        // a window of local days has been built
	// filtered is the input of the latest filter, with that filter's conditions; see [builder.rangesOf].
	filtered filteredNode
	// copied is the result of [Query.copiedColumns].
	copied logical.ColumnSet
}

func newBuilder(c *Catalog, p *model.Pipeline, s Statement, prefix string) *builder {
	return &builder{Catalog: c, pipeline: p, statement: s, names: naming.NewScope(prefix), recorded: len(p.Nodes())}
}

// build adds the transforms of a node and its inputs. The relation has the node's needed columns.
//
// The order in which transforms are added is a stored format on Flink, and determines the serial numbers in names.
func (b *builder) build(n *physical.Node) *relation {
	first := len(b.pipeline.Nodes())
	b.hasLocalDays = b.hasLocalDays || n.HasLocalDays()
	r := b.buildOperator(n)
	r.mixed = n.Mixed
	b.usesBatches = b.usesBatches || r.input.flow != nil
	if !n.Auxiliary {
		b.describeOperator(first, n.Logical)
	}
	b.collectLateRows()

	// The algorithms above were chosen for these properties, and would be silently wrong for others.
	if kind := r.input.kind(); kind != n.InputKind {
		n.Logical.Fail("internal error: the plan expects rows of the kind %+v, but they are %+v", n.InputKind, kind)
	}
	return r
}

func (b *builder) buildOperator(n *physical.Node) *relation {
	switch op := n.Op.(type) {
	case *physical.Scan:
		return b.scan(n, op)
	case *physical.Values:
		return b.values(n, op)
	case *physical.Reference:
		return b.reference(n, op)
	case *physical.Filter:
		return b.filter(n, op)
	case *physical.TimeFilter:
		return b.timeFilter(n, op)
	case *physical.Project:
		return b.project(n, op)
	case *physical.Union:
		return b.union(n, op)
	case *physical.Tumble:
		return b.tumble(n, op)
	case *physical.Hop:
		return b.hop(n, op)
	case *physical.Unnest:
		return b.unnest(n, op)
	case *physical.Aggregate:
		return b.aggregate(n, op)
	case *physical.Over:
		return b.over(n, op)
	case *physical.Join:
		r := b.join(n, op)
		r.addJoinPosition(n)
		return r
	}
	panic("plan: unknown physical operator")
}

// checked returns c, or stops building if its transform has a construction error.
func checked[T any](c model.PCollection[T]) model.PCollection[T] {
	if c.Collection() == nil {
		syntax.Pos{}.Check(ErrReported)
	}
	return c
}

// ignoringMeta records that the function that produces c reads only the values of its elements, and returns c. An aggregate
// upstream may then emit once per checkpoint.
func ignoringMeta[T any](c model.PCollection[T]) model.PCollection[T] {
	stages.Annotate(checked(c).Collection().Producer, stages.IgnoresMeta{})
	return c
}

// inWindows returns c with the given windowing strategy.
func inWindows[T any](b *builder, c model.PCollection[T], s model.WindowingStrategy) model.PCollection[T] {
	current := checked(c).Collection().Windowing.Strategy
	isDefault := current == model.WindowingStrategy{}
	if reflect.DeepEqual(current, s) || isDefault && s == physical.WhenInputEnds {
		return c
	}
	return checked(transforms.Window(c, s, b.names.Named("window")))
}

// unwindowed returns c for a transform that ignores windows.
func unwindowed[T any](b *builder, c model.PCollection[T]) model.PCollection[T] {
	return inWindows(b, c, physical.WhenInputEnds)
}
