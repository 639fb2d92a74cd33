package plan

import (
	"slices"

	"github.com/millrace/millrace/internal/sql/bind"
	"github.com/millrace/millrace/internal/sql/logical"
	"github.com/millrace/millrace/internal/sql/physical"
	"github.com/millrace/millrace/internal/sql/rewrite"
	"github.com/millrace/millrace/internal/sql/syntax"
	"github.com/millrace/millrace/model"
)

// This file decides which plans may change from run to run; see [Catalog.Transient].

// rewritten returns the plan of q after the rules that apply to it.
func (c *Catalog) rewritten(q bind.Query) *logical.Node {
	inputs := reachOf(q.Node)
	inputs.markTables()
	results := slices.Clone(q.Exprs)
	for _, key := range q.Order {
		results = append(results, key.Expr)
	}

	// Moving or copying a condition would change which failing and late rows are skipped and reported.
	reportsRows := c.SkipsFailingRows || c.RejectedTable != ""
	hasStaticInput := func() bool { return isStatic(q.Node, map[*logical.Shared]bool{}) }

	// Below an operator that stores a stream, a condition would discard rows that a later edit needs.
	isOverTables := !inputs.dependsOnHistory && !inputs.limitsRules && !q.ReadsClock()

	rewriter := c.Rewriter
	rewriter.IsUnbounded = isUnbounded
	switch {
	case c.Transient && !c.SkipsFailingRows && hasStaticInput():
		return rewriter.RewriteTransient(q.Node, results)
	case reportsRows:
		rewriter.Disabled = append(slices.Clip(rewriter.Disabled), rewrite.ImplyKeyFilters)
	case inputs.tables != nil && (isOverTables || hasStaticInput()) && c.Version.StoresTablesOnce():
		return rewriter.RewriteWithoutStatistics(q.Node, results)
	}
	return rewriter.Rewrite(q.Node)
}

// isStatic reports whether the result of n depends only on the rows of bounded tables, and not on how they arrive. The map
// has the shared queries that have been checked.
func isStatic(n *logical.Node, checked map[*logical.Shared]bool) bool {
	switch op := n.Op.(type) {
	case *logical.Scan:
		return op.Table.(*Table).isStatic()
	case *logical.Reference:
		if checked[op.Query] {
			return true
		}
		checked[op.Query] = true
		return op.Query.View == "" && isStatic(op.Query.Node, checked)
	case *logical.Emit:
		return false
	case *logical.Join:
		if op.AsOf != nil {
			return false
		}
	case *logical.Window:
		if op.IsSession() { // a condition that enters SESSION changes the sessions
			return false
		}
	}
	return !slices.ContainsFunc(n.Inputs, func(input *logical.Node) bool { return !isStatic(input, checked) })
}

// isStatic reports whether t is bounded, and has neither changes nor late rows.
func (t *Table) isStatic() bool {
	if t.ReadsRejected || t.Key != nil || t.EventTime != "" {
		return false
	}
	var err error
	defer syntax.Catch(&err) // planning reports it, and DESCRIBE does not need the table
	return t.inputKind(syntax.Pos{}, new(model.Pipeline)) == physical.InputKind{}
}

// isUnbounded reports whether n reads a table that never ends.
func isUnbounded(n *logical.Node) bool {
	return slices.ContainsFunc(reachOf(n).tables, (*Table).isUnbounded)
}

func (t *Table) isUnbounded() bool {
	var err error
	defer syntax.Catch(&err) // planning reports it
	return t.ReadsRejected || t.inputKind(syntax.Pos{}, new(model.Pipeline)).Unbounded
}

// sharesSource reports whether all queries of a pipeline read t from one source, which must then have all columns.
func (c *Catalog) sharesSource(t *Table) bool {
	return t.Key != nil || t.Shared && !(c.Transient && t.Repeats && t.isStatic())
}

// decodesAllColumns reports whether the source of a table ignores which columns a query needs.
func (c *Catalog) decodesAllColumns(t logical.Table) bool {
	return t.(*Table).Decodes && c.sharesSource(t.(*Table))
}
