// Package physical chooses how a logical plan runs. From the tables upward, it derives the [Properties] of each
// operator's rows, and uses those to choose the algorithm of the next operator and the bound of its state. It rejects
// what cannot run on streams. EXPLAIN prints the result.
//
// Invariant: planning adds no transforms, so a plan can be examined without a pipeline.
package physical

import (
	"fmt"
	"slices"
	"time"

	"github.com/millrace/millrace/internal/sql/expr"
	"github.com/millrace/millrace/internal/sql/logical"
	"github.com/millrace/millrace/internal/sql/syntax"
)

// A Node is an operator with its algorithm, its inputs and the properties of its rows.
type Node struct {
	// Logical is the node that this one implements. It has the position and the columns.
	Logical *logical.Node
	Op      Operator
	Inputs  []*Node
	// Needed has the columns that are used above the node.
	Needed logical.ColumnSet
	Properties
	// Auxiliary is set if the node only prepares the input of its parent. Messages then name the parent.
	Auxiliary bool
}

// An Operator is the algorithm of a node.
type Operator interface {
	// explain returns the operator's line in EXPLAIN, or "" if it has none.
	explain(n *Node) string
}

// Settings affect which plans are accepted.
type Settings struct {
	// AllowUnboundedState permits operators that store an unbounded stream forever. UnboundedStateOption is how the user
	// sets it, and EventTimeOption how the user declares an event time.
	AllowUnboundedState                   bool
	UnboundedStateOption, EventTimeOption string
}

// A Planner plans the queries of one statement. Its methods report mistakes with [syntax.Pos.Fail].
type Planner struct {
	Settings
	// Zone is the time zone of the statement.
	Zone *time.Location
	// Explains is set if the plan is only printed. Unbounded state is then not an error.
	Explains bool
	// Warnings collects the likely mistakes that do not prevent the statement from running.
	Warnings []string
	// KindOf returns the kind of a table's input.
	KindOf func(syntax.Pos, logical.Table) InputKind
	// DecodesAll, if set, reports whether the source of a table also decodes the columns that a query does not need.
	DecodesAll func(logical.Table) bool
	// UsesExpiry reports whether the plan version has the plans of expiry.go. It is called only if a plan depends on that.
	UsesExpiry func() bool
	// Shared holds the plans of shared queries. The planners of one pipeline use the same map.
	Shared map[Sharing]*Shared

	emit       *emitClauses // of the enclosing query, or nil
	belowState bool         // the node that is being planned feeds a stateful operator, or is one
	// keepsTimes is set while an input is planned whose event times its parent needs, even if the input is bounded.
	keepsTimes bool
}

// Plan returns the plan that computes the given expressions on the rows of n.
func (p *Planner) Plan(n *logical.Node, exprs []*expr.Expr) *Node {
	p.newOrderer(n).addPositions()
	return p.plan(n, logical.UsedBy(exprs...))
}

func (p *Planner) plan(n *logical.Node, needed logical.ColumnSet) *Node {
	outer := p.belowState
	defer func() { p.belowState = outer }()

	switch op := n.Op.(type) {
	case *logical.Scan:
		return p.scan(n, op, needed)
	case *logical.Values:
		return planValues(n, op, needed)
	case *logical.Reference:
		return p.reference(n, op, needed)
	case *logical.Filter:
		input := p.input(n, 0, needed)
		boundDeduplication(input, op.Conditions, needed)
		return p.filter(input, n, op.Conditions)
	case *logical.Project:
		return p.project(n, op, needed)
	case *logical.Union:
		return p.union(n, op, needed)
	case *logical.Window:
		return planWindow(n, op, p.input(n, 0, needed), needed)
	case *logical.Unnest:
		return p.unnest(n, op, needed)
	case *logical.Emit:
		return p.withEmit(n, op, needed)
	case *logical.Join:
		p.belowState = true
		return p.join(n, op, needed)
	case *logical.Group:
		p.belowState = true
		return p.group(n, op, needed)
	case *logical.Over:
		p.belowState = true
		return p.over(n, &Over{Over: op}, p.input(n, 0, needed), needed, n.Pos)
	}
	panic("physical: unknown logical operator")
}

func (p *Planner) warn(format string, args ...any) {
	warning := fmt.Sprintf(format, args...)
	if !slices.Contains(p.Warnings, warning) {
		p.Warnings = append(p.Warnings, warning)
	}
}

// input plans the i'th input of n.
func (p *Planner) input(n *logical.Node, i int, needed logical.ColumnSet) *Node {
	return p.plan(n.Inputs[i], n.NeededFromInput(i, needed))
}
