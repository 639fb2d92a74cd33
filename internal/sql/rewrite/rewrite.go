// Package rewrite improves a logical plan by applying named rules. It visits the plan from the root, and carries along the
// conditions that are on their way down. At each node, the first rule that matches decides what happens to them. If no
// rule matches, the conditions stay above the node.
//
// Invariant: a rule does not change the rows of a query. The names of stored state depend on the rewritten plan, so a new
// rule must not change the plan of a job that has a state directory; see package naming. A new or changed rule therefore
// needs a new plan version, unless it applies only to transient plans, whose state no later run reads. RewriteWithoutStatistics
// must disable it until then.
package rewrite

import (
	"slices"

	"github.com/millrace/millrace/internal/sql/expr"
	"github.com/millrace/millrace/internal/sql/logical"
)

// A Rule is the name of a rewrite rule. Each constant's doc says why the rule is valid, and
// internal/sql/plan/testdata/rules has its plans.
type Rule string

// A rule returns the replacement for the node n under the given conditions, or nil if it does not match. It rewrites the
// inputs of the replacement itself.
type rule struct {
	name  Rule
	apply func(r *Rewriter, n *logical.Node, conditions []*expr.Expr) *logical.Node
	// onlyTransient is set if the rule would change the names of stored state.
	onlyTransient bool
}

// rules returns the rules in the order in which they are tried. It is a function, because rules call the rewriter.
func rules() []rule {
	return []rule{
		{name: MergeFilters, apply: mergeFilters},
		{name: InlineView, apply: inlineView},
		{name: CopySimpleView, apply: copySimpleView, onlyTransient: true},
		{name: PushFilterThroughProject, apply: pushFilterThroughProject},
		{name: PushFilterThroughExpansion, apply: pushFilterThroughExpansion},
		{name: PushFilterThroughUnion, apply: pushFilterThroughUnion, onlyTransient: true},
		{name: PushFilterThroughGroup, apply: pushFilterThroughGroup, onlyTransient: true},
		{name: PushFilterThroughPartition, apply: pushFilterThroughPartition, onlyTransient: true},
		{name: LimitPartitions, apply: limitPartitions},
		{name: MakeLeftJoinInner, apply: makeLeftJoinInner, onlyTransient: true},
		{name: SplitNotIn, apply: splitNotIn, onlyTransient: true},
		{name: OrderInnerJoins, apply: orderInnerJoins},
		{name: PushFilterIntoJoin, apply: pushFilterIntoJoin},
	}
}

// Rules returns the names of the rules that apply to all plans.
func Rules() []Rule {
	return appendNames([]Rule{ExtractCommonEqualities, ImplyKeyFilters}, false) // steps of OrderInnerJoins
}

// TransientRules returns the names of the rules that only [Rewriter.RewriteTransient] applies.
func TransientRules() []Rule {
	steps := []Rule{DeriveFiltersFromOr, TransferPredicates, OrderJoinsBySize, PushSemiJoinDown, PruneSharedColumns}
	return appendNames(steps, true)
}

func appendNames(names []Rule, onlyTransient bool) []Rule {
	for _, rule := range rules() {
		if rule.onlyTransient == onlyTransient {
			names = append(names, rule.name)
		}
	}
	return names
}

// A Rewriter applies the rules. The zero value applies all of them.
type Rewriter struct {
	// Disabled lists rules to omit. Tests use it to show that a rule does not change results.
	Disabled []Rule
	// IsUnbounded reports whether a plan reads a table that never ends. Nil means that none does.
	IsUnbounded func(*logical.Node) bool

	isTransient  bool
	totalColumns map[*expr.Column]bool // the results of isTotalColumn
}

// Rewrite returns the improved plan. It may modify the nodes of its argument.
func (r *Rewriter) Rewrite(root *logical.Node) *logical.Node { return r.visit(root, nil) }

// RewriteTransient is like Rewrite, for a plan that no later run depends on. It may read the statistics of tables. Those
// must be bounded and have no changes or event times, and the plan must not have sessions or materialized views. Only the
// given expressions may be evaluated on the result.
func (r *Rewriter) RewriteTransient(root *logical.Node, results []*expr.Expr) *logical.Node {
	transient := &Rewriter{Disabled: r.Disabled, isTransient: true, totalColumns: map[*expr.Column]bool{}}
	root = transient.visit(root, nil)
	if r.isEnabled(PruneSharedColumns) {
		pruneSharedColumns(root, results)
	}
	return root
}

// RewriteWithoutStatistics is like RewriteTransient, but its result depends only on the query, so a job can store its
// state. The tables may change, if they have primary keys.
func (r *Rewriter) RewriteWithoutStatistics(root *logical.Node, results []*expr.Expr) *logical.Node {
	stable := Rewriter{Disabled: append(slices.Clip(r.Disabled), OrderJoinsBySize, PushSemiJoinDown)}
	return stable.RewriteTransient(root, results)
}

func (r *Rewriter) isEnabled(name Rule) bool { return !slices.Contains(r.Disabled, name) }

func (r *Rewriter) isEnabledIfTransient(name Rule) bool { return r.isTransient && r.isEnabled(name) }

// visit returns n filtered by the conditions, after applying the rules to n and the nodes below it.
func (r *Rewriter) visit(n *logical.Node, conditions []*expr.Expr) *logical.Node {
	for _, rule := range rules() {
		if !r.isEnabled(rule.name) || rule.onlyTransient && !r.isTransient {
			continue
		}
		if replacement := rule.apply(r, n, conditions); replacement != nil {
			return replacement
		}
	}

	// The conditions of one reference must not filter the rows of the others.
	if ref, ok := n.Op.(*logical.Reference); ok && !ref.Query.Rewritten {
		ref.Query.Node = r.visit(ref.Query.Node, nil)
		ref.Query.Rewritten = true
	}
	return r.split(n, conditions, nil)
}

// split returns n with the conditions in above on top of it, and moves those in below into its inputs.
func (r *Rewriter) split(n *logical.Node, above, below []*expr.Expr) *logical.Node {
	for i, input := range n.Inputs {
		n.Inputs[i] = r.visit(input, below)
	}
	return logical.Filtered(n, above...)
}
