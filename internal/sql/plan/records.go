package plan

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	stages "github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/internal/sql/aggregate"
	"github.com/millrace/millrace/internal/sql/expr"
	"github.com/millrace/millrace/internal/sql/logical"
	"github.com/millrace/millrace/internal/sql/naming"
	"github.com/millrace/millrace/internal/sql/physical"
	"github.com/millrace/millrace/internal/util/lists"
	"github.com/millrace/millrace/model"
)

// This file attaches an Operator of internal/plan to each transform of a statement. A name (package naming) identifies only the
// layout of a transform's state, so the two counts of this query differ only in their serial numbers:
//
//	SELECT 'a', count(*) FROM a UNION ALL SELECT 'b', count(*) FROM b
//
// Their operators differ in Inputs, and an upgrade follows those when the branches are swapped.

// A Statement identifies the statement that a query belongs to.
type Statement struct {
	name     string // of the view, the target table or the Go query
	scope    string // the prefix of the names of all transforms of the query
	title    string
	inScript bool
}

// InsertStatement returns the statement that inserts into a table.
func InsertStatement(table string) Statement {
	return Statement{name: table, scope: naming.InsertPrefix(table), title: "INSERT INTO " + table, inScript: true}
}

// ViewStatement returns the statement that creates a materialized view.
func ViewStatement(view string) Statement {
	return Statement{name: view, scope: view, title: "materialized view " + view, inScript: true}
}

// operatorOf returns the operator of a transform that the statement has added.
func (b *builder) operatorOf(n *model.Node) *stages.Operator {
	b.record()
	return stages.OperatorOf(n)
}

// record attaches an operator to each transform that has been added since the last call.
func (b *builder) record() {
	nodes := b.pipeline.Nodes()
	for _, n := range nodes[b.recorded:] {
		if stages.OperatorOf(n) != nil { // it belongs to a materialized view
			continue
		}
		o := &stages.Operator{Statement: b.statement.name, InScript: b.statement.inScript, Generated: map[string]string{}}
		o.HasLocalDays = b.hasLocalDays
		b.splitName(o, n.Name)
		inherit(o, n)
		stages.Annotate(n, inheritSidedFilters(n))
		stages.Annotate(n, o)
		b.forbidLateRows(n)
		if len(b.Functions)+len(b.Aggregates) > 0 {
			stages.Annotate(n, goFunctions{})
		}
	}
	b.recorded = len(nodes)
}

// goFunctions annotates the transforms of a script that can call functions of the Go program.
type goFunctions struct{ stages.Annotation }

// MayCallGo implements describe.GoCaller.
func (goFunctions) MayCallGo() {}

// splitName sets the parts of a transform's name, if the name is in the statement's scope.
func (b *builder) splitName(o *stages.Operator, name string) {
	// A composite transform in Go may have added a prefix.
	prefix := b.statement.scope + "/"
	start := strings.Index("/"+name, "/"+prefix)
	if start < 0 {
		return
	}
	o.Scope = name[:start] + b.statement.scope
	own := name[start:]
	o.Base = strings.TrimPrefix(own, prefix)

	// The helpers of a transform extend its name.
	for end := len(own); end > 0; end = strings.LastIndexAny(own[:end], "/ ") {
		if base, ok := b.names.Base(own[:end]); ok {
			o.Base = strings.TrimPrefix(base, prefix)
			o.Part = own[end:]
			return
		}
	}
}

// inherit sets the fields of an operator that follow from its inputs.
func inherit(o *stages.Operator, n *model.Node) {
	var tables, filters, rows []string
	o.Constant = len(n.Inputs) > 0
	for _, c := range n.Inputs {
		from := stages.OperatorOf(c.Producer)
		o.Constant = o.Constant && from != nil && from.Constant
		if from == nil { // a collection of the Go program
			continue
		}
		o.HasLocalDays = o.HasLocalDays || from.HasLocalDays
		o.Tables = append(o.Tables, from.Tables...)
		maps.Copy(o.Generated, from.Generated)
		tables = append(tables, naming.Digest(from.Tables...))
		filters = append(filters, from.Filters)
		rows = append(rows, from.Rows)
	}
	slices.Sort(o.Tables)
	o.Tables = slices.Compact(o.Tables)

	// The order of a union's branches does not affect its rows.
	if n.Class == model.Fused {
		slices.Sort(rows)
	}
	o.Inputs = naming.Digest(tables...)
	o.Rows = naming.Digest(append(rows, n.Kind, o.Base, o.Part)...)
	if stages.IsCheck(n) && len(rows) == 1 { // so that a job which lacked the check does not seem edited
		o.Rows = rows[0]
	}
	o.Filters = mergeFilters(n, filters)
}

// mergeFilters returns the Filters of n, given those of its inputs.
func mergeFilters(n *model.Node, filters []string) string {
	if len(filters) == 1 {
		return filters[0]
	}
	if n.Class == model.Fused {
		slices.Sort(filters)
	}
	return naming.Digest(filters...)
}

// addConditions returns the Filters after a selection with the given canonical conditions.
func addConditions(filters string, conditions []string) string {
	if len(conditions) == 0 {
		return filters
	}
	return naming.Digest(append(slices.Sorted(slices.Values(conditions)), filters)...)
}

// sidedFilters has the Filters that a transform would have on each of the first sides of a self-join. They differ if a
// condition uses a column that the side returns.
type sidedFilters struct {
	stages.Annotation
	bySide [4]string
}

// FiltersBySide implements describe.SidedFilters.
func (f *sidedFilters) FiltersBySide() []string { return f.bySide[:] }

func sidedFiltersOf(n *model.Node) *sidedFilters {
	for _, annotation := range n.Functions {
		if f, ok := annotation.(*sidedFilters); ok {
			return f
		}
	}
	return new(sidedFilters)
}

func inheritSidedFilters(n *model.Node) *sidedFilters {
	f := new(sidedFilters)
	for side := range f.bySide {
		f.bySide[side] = mergeFilters(n, lists.Map(n.Inputs, func(c *model.Collection) string { return sidedFiltersOf(c.Producer).bySide[side] }))
	}
	return f
}

// recordSelection completes the operator of the transform n, which applies the pending filters and projections of r. The
// label is a digest of both, and columns is a digest of the projections.
func (b *builder) recordSelection(n *model.Node, r *relation, label, columns string) {
	o := b.operatorOf(n)
	if t := r.table; t != nil {
		// The transforms that read a table belong to whichever statement used the table first, so they must not count.
		o.Tables = []string{t.Name}
		o.Rows = naming.Digest(t.Name, t.Signature, fmt.Sprint(r.generated))
		o.Filters = naming.Digest(t.Name)
		o.Generated = maps.Clone(r.generated)
	}
	o.Rows = naming.Digest(o.Rows, label)

	conditions := lists.Map(r.where, (*expr.Expr).Canonical)
	sided := sidedFiltersOf(n)
	for side, upstream := range sided.bySide {
		if r.table != nil {
			upstream = o.Filters
		}
		sided.bySide[side] = addConditions(upstream, lists.Map(conditions, func(c string) string { return naming.OnSide(c, side) }))
	}
	o.Filters = addConditions(o.Filters, conditions)

	// A selection has a Use itself, so that the walk of the next selection ends there.
	o.Use = columns
	for up := n.Inputs[0].Producer; ; up = up.Inputs[0].Producer {
		used := stages.OperatorOf(up)
		if used == nil || used.Use != "" || len(up.Inputs) == 0 {
			return
		}
		used.Use = columns
	}
}

// recordAggregates completes the operator of an aggregation. The name of one in windows does not depend on its calls.
func (b *builder) recordAggregates(n *model.Node, calls []*aggregate.Call) {
	o := b.operatorOf(n)
	o.Aggregates = map[string]string{}
	for _, call := range calls {
		o.Aggregates[call.Canonical()] = call.String()
	}
	o.Rows = naming.Digest(append(slices.Sorted(maps.Keys(o.Aggregates)), o.Rows)...)
}

// generatedIn returns the definitions of the needed generated columns. For a table with a primary key, Signature covers them.
func (t *Table) generatedIn(n *physical.Node) map[string]string {
	definitions := map[string]string{}
	for i, c := range n.Logical.Defines {
		name := t.Columns[i].Name
		if text, ok := t.Generated[name]; ok && n.Needed[c] && t.Key == nil {
			definitions[t.Name+"."+name] = text
		}
	}
	return definitions
}

// describeNew gives a title to the transforms from the given index on that have none.
func (b *builder) describeNew(first int, title string) {
	for _, n := range b.pipeline.Nodes()[first:] {
		if o := b.operatorOf(n); o.Title == "" {
			o.Title = title
		}
	}
}

// describeOperator gives a title to the transforms of a node, which start at the given index.
func (b *builder) describeOperator(first int, n *logical.Node) {
	nodes := b.pipeline.Nodes()
	if first == len(nodes) {
		return
	}
	clause := "the query"
	switch op := n.Op.(type) {
	case *logical.Scan:
		b.describeNew(first, "table "+op.Table.Schema().Name)
		return
	case *logical.Values:
		clause = "VALUES"
	case *logical.Filter: // only a condition on the current time has transforms of its own
		clause = "the time filter"
	case *logical.Join:
		clause = strings.ToUpper(string(op.Kind))
		if op.AsOf != nil {
			clause += " FOR SYSTEM_TIME AS OF"
		}
	case *logical.Over:
		clause = overClause(op)
	case *logical.Group:
		clause = groupClause(op)
	}
	if tables := b.operatorOf(nodes[len(nodes)-1]).Tables; len(tables) > 0 {
		clause += " of " + strings.Join(tables, " and ")
	}
	b.describeNew(first, expr.Shorten(clause)+" in "+b.statement.title)
}

func groupClause(g *logical.Group) string {
	if len(g.Keys) == 0 {
		return lists.Join(g.Calls)
	}
	return strings.TrimSpace(lists.Join(g.Calls) + " GROUP BY " + lists.Join(g.Keys))
}

func overClause(o *logical.Over) string {
	if len(o.Partition) == 0 {
		return o.Functions()
	}
	return o.Functions() + " PARTITION BY " + lists.Join(o.Partition)
}

// DescribeOutput gives a title to the transforms that consume the result, and a warning, which may be "", to the last.
func (r *Result) DescribeOutput(title, warning string) {
	b, nodes := r.builder, r.builder.pipeline.Nodes()
	b.describeNew(r.end, title)
	if len(nodes) > r.end {
		b.operatorOf(nodes[len(nodes)-1]).Warning = warning
	}

	// The status page finds the statement's counts, commits and stages through its last transform without outputs.
	for _, n := range nodes[r.end:] {
		if r.shown != nil && len(n.Outputs) == 0 {
			r.shown.Output = n.Name
		}
	}
}

// recordCautions attaches the warnings of the planner to the last of the statement's transforms, which start at the given
// index. A statement that adds none only reads a shared query, whose first reader has the warnings.
func (b *builder) recordCautions(first int, warnings []string) {
	nodes := b.pipeline.Nodes()
	if len(nodes) > first {
		o := b.operatorOf(nodes[len(nodes)-1])
		o.Cautions = append(o.Cautions, warnings...)
	}
}

// recordStatement attaches the text and the plan of the statement to its last transform. The text starts with the views that
// were created since the previous statement.
func (r *Result) recordStatement(last *model.Node) {
	b := r.builder
	shared := b.sharedIn(b.pipeline)
	views := b.ViewSources[min(shared.shownViews, len(b.ViewSources)):]
	shared.shownViews = len(b.ViewSources)
	text := strings.Join(append(slices.Clip(views), r.query.source), ";\n\n")
	r.shown = &stages.ShownStatement{Title: b.statement.title, Text: text, Plan: r.Plan, Target: b.statement.name}
	b.operatorOf(last).Shown = r.shown
}
