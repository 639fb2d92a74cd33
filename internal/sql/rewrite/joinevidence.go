package rewrite

import (
	"slices"

	"github.com/millrace/millrace/internal/sql/expr"
	"github.com/millrace/millrace/internal/sql/logical"
)

// This file decides when [OrderJoinsBySize] may leave the written order. A wrong guess can make a join quadratic, whereas a
// right one usually saves a small factor, so guesses choose only among joins that are known to be of moderate size.

// sizeTolerance is the factor by which a size from sampled counts may be too high.
const sizeTolerance = 3

// choose returns the tree of all tables.
func (o *joinOrderer) choose(conditions []*expr.Expr) *joinTree {
	logical.SampleKeys(o.tables, conditions)
	sizes := new(logical.Estimator).JoinSizes(o.tables, conditions)

	written := &joinTree{tables: 1}
	for i := 1; i < len(o.tables); i++ {
		next := &joinTree{tables: 1 << i}
		if !o.hasKey(written.tables, next.tables) { // a cross product is not worth keeping
			return o.greedyTree(sizes, func(a, b logical.InputSet) bool { return true })
		}
		written = joinTrees(written, next)
	}

	tree := o.greedyTree(sizes, o.safeJoins(written, conditions))
	if tree == nil || tree.cost(sizes) >= written.cost(sizes) {
		return written
	}
	return tree
}

// safeJoins returns the test of whether two sets of tables may be joined. Their result must be one that the written order
// has too, or else be at most about as large as its largest. That must hold even if filters remove nothing, and if every
// key that has not been counted has one value.
func (o *joinOrderer) safeJoins(written *joinTree, conditions []*expr.Expr) func(a, b logical.InputSet) bool {
	unfiltered := logical.Estimator{IgnoresFilters: true}
	sizes := unfiltered.JoinSizes(o.tables, conditions)
	results := written.results()
	largest := 0.0
	for _, set := range slices.Concat(results, written.leaves()) {
		largest = max(largest, sizes.Rows(set))
	}

	pessimistic := logical.Estimator{IgnoresFilters: true, IgnoresGuessedKeys: true}
	bounds := pessimistic.JoinSizes(o.tables, conditions)
	return func(a, b logical.InputSet) bool {
		return o.hasKey(a, b) && (slices.Contains(results, a|b) || bounds.Rows(a|b) <= sizeTolerance*largest)
	}
}

// results returns the tables of each join in t.
func (t *joinTree) results() []logical.InputSet {
	if t.left == nil {
		return nil
	}
	return append(slices.Concat(t.left.results(), t.right.results()), t.tables)
}

// cost returns the number of rows that the joins in t produce.
func (t *joinTree) cost(sizes *logical.JoinSizes) (rows float64) {
	for _, set := range t.results() {
		rows += sizes.Rows(set)
	}
	return rows
}
