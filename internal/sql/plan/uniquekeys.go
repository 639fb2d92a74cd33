package plan

import (
	"slices"

	stages "github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/internal/sql/expr"
	"github.com/millrace/millrace/internal/sql/logical"
	"github.com/millrace/millrace/internal/sql/value"
	"github.com/millrace/millrace/internal/util/lists"
	"github.com/millrace/millrace/model"
)

// This file proves that the primary key of a sink is unique. An upgrade adds or removes the stage that depends on the answer.

// NotNullOp is the operation that returns its operand, or fails on NULL.
const NotNullOp = "not null"

// IsUniqueAtCheckpoints reports whether it is certain that, at each checkpoint, the given columns identify a row of the
// result, and that each retraction equals its row. A sink with that key then needs no transform that stores its rows.
func (r *Result) IsUniqueAtCheckpoints(columns []int) bool {
	c := r.query.catalog
	if !r.Updating || c.Version == nil || !c.Version.HasBarriers {
		return false
	}

	// An operator that waits for a time may release an insertion before a barrier, and hold the matching retraction.
	inputs := reachOf(r.query.Node)
	if inputs.dependsOnHistory || inputs.limitsRules || r.query.ReadsClock() {
		return false
	}

	// A function of the Go program may not be deterministic, and nothing enforces the key of an input with retractions.
	if len(c.Functions)+len(c.Aggregates) > 0 || slices.ContainsFunc(inputs.tables, func(t *Table) bool { return t.kind == nil || t.kind.Updating }) {
		return false
	}
	return r.determinesKey(columns)
}

// RowsForKey is like [Result.Rows], for a table whose primary key has the given columns, which may be nil. The sink checks
// the keys of a bounded result, unless the plan proves that they are distinct.
func (r *Result) RowsForKey(columns []int) model.PCollection[Pair] {
	rows := r.Rows(columns)
	if columns != nil && !r.Updating {
		stages.Annotate(rows.Collection().Producer, stages.Result{HasDistinctKeys: r.determinesKey(columns)})
	}
	return rows
}

// determinesKey reports whether rows with different keys differ in the given columns. Unlike [Result.KeyColumnsOutside],
// it is false in case of doubt.
func (r *Result) determinesKey(columns []int) bool {
	isKnown := map[*expr.Column]bool{}
	for _, i := range columns {
		isKnown[copiedColumn(r.exprs[i])] = true
	}

	areKnown := func(columns []*expr.Column) bool {
		return !slices.ContainsFunc(columns, func(c *expr.Column) bool { return !isKnown[c] })
	}

	dependencies := dependenciesOf(r.root.Logical)
	for before := -1; before < len(isKnown); {
		before = len(isKnown)
		for _, d := range dependencies {
			if !areKnown(d.from) {
				continue
			}
			for _, c := range d.to {
				isKnown[c] = true
			}
		}
	}
	return r.root.Keyed && areKnown(r.root.Key)
}

// A dependency states that rows that agree in the columns from also agree in the columns to. NULL agrees with NULL.
type dependency struct{ from, to []*expr.Column }

// dependenciesOf returns dependencies among the columns of n and of the nodes below it. For a group, the latter are those
// of any one of its rows.
//
// Each dependency still holds after an outer join has added a row of NULLs, because its columns from are NULL only if its
// columns to are. That is not true of a column that a filter equates with a constant.
func dependenciesOf(n *logical.Node) (all []dependency) {
	switch op := n.Op.(type) {
	case *logical.Scan:
		if key := op.Table.Schema().Key; key != nil {
			all = append(all, dependency{lists.Map(key, func(i int) *expr.Column { return n.Defines[i] }), n.Defines})
		}
	case *logical.Project:
		for i, e := range op.Exprs {
			all = append(all, equivalence(n.Defines[i], copiedColumn(e))...)
		}
	case *logical.Group:
		for i, e := range op.Keys {
			all = append(all, equivalence(n.Defines[i], copiedColumn(e))...)
		}
	case *logical.Join:
		for _, condition := range op.On {
			left, right, ok := logical.Equality(condition, n.Inputs[0], n.Inputs[1])
			if ok && op.Kind == logical.InnerJoin {
				all = append(all, equivalence(copiedColumn(left), copiedColumn(right))...)
			}
		}
	case *logical.Filter, *logical.Over, *logical.Unnest:
	default: // a union mixes its inputs, and the references to a shared query have the same columns below them
		return nil
	}

	for _, input := range n.Inputs {
		all = append(all, dependenciesOf(input)...)
	}
	return all
}

// equivalence returns the dependencies of two columns that determine each other, unless one is nil.
func equivalence(a, b *expr.Column) []dependency {
	if a == nil || b == nil {
		return nil
	}
	both := []*expr.Column{a, b}
	return []dependency{{both[:1], both}, {both[1:], both}}
}

// copiedColumn returns the column whose values e maps one-to-one, or nil.
func copiedColumn(e *expr.Expr) *expr.Column {
	switch {
	case e.Op == NotNullOp:
		return copiedColumn(e.Args[0])
	case e.IsCast() && isLossless(e.Args[0].Type, e.Type):
		return copiedColumn(e.Args[0])
	case e.IsFit():
		// The operand has been cast to text, which hides its own limit.
		operand := e.Args[0]
		if operand.IsCast() && isLossless(operand.Args[0].Type, e.Type) {
			return copiedColumn(operand.Args[0])
		}
	}
	return e.Column
}

// isLossless reports whether a conversion maps values one-to-one, unless it fails.
func isLossless(from, to value.Type) bool {
	isText := to.Equal(value.Text.Type())
	switch {
	case from.Kind.IsInteger():
		return to.Kind.IsInteger() || to.Kind == value.Numeric && to.Scale >= 0 || isText
	case from.Kind != value.Text || to.Kind != value.Text:
		return false
	}

	// Even an assignment cuts trailing spaces, so 'a' and 'a ' are the same varchar(1).
	fits := to.Precision == 0 || from.Precision > 0 && from.Precision <= to.Precision
	return isText || from.Subtype == to.Subtype && fits
}
