package rewrite

import (
	"slices"

	"github.com/millrace/millrace/internal/sql/expr"
	"github.com/millrace/millrace/internal/sql/logical"
)

// ImplyKeyFilters is the counterpart of [TransferPredicates] for plans that are not transient. It records at an inner
// join the conditions on a key that the filters of the other input imply.
//
//	join on a.k = b.k          join on a.k = b.k, implying b.k < 5
//	  filter a.k < 5             filter a.k < 5
//	    scan a            =>       scan a
//	  scan b                     scan b
//
// It is valid for the same conditions and types as TransferPredicates. It adds no filter to the plan, because filters are
// part of the stored description of a job. Physical planning decides whether the join may drop the rows that fail.
const ImplyKeyFilters Rule = "ImplyKeyFilters"

// implyKeyFilters sets the implied conditions of an inner join whose inputs have been rewritten.
func implyKeyFilters(n *logical.Node, j *logical.Join) {
	for _, c := range j.On {
		left, right, ok := logical.Equality(c, n.Inputs[0], n.Inputs[1])
		if !ok || !makesIdentical(c) {
			continue
		}
		keys := [2]*expr.Expr{left, right}
		for side, key := range keys {
			own := conditionsOnKey(n.Inputs[side], key, key)
			implied := conditionsOnKey(n.Inputs[1-side], keys[1-side], key)
			implied = slices.DeleteFunc(implied, func(e *expr.Expr) bool { return slices.ContainsFunc(own, e.Equal) })
			j.Implied[side] = appendNew(j.Implied[side], implied)
		}
	}
}

// conditionsOnKey returns the conditions that depend only on a key, cannot fail, and hold for all rows of n. They have the
// substitute in place of the key.
//
// It does not look below a stateful operator, whose stored rows may have passed the filters of an earlier version.
func conditionsOnKey(n *logical.Node, key, substitute *expr.Expr) (conditions []*expr.Expr) {
	switch op := n.Op.(type) {
	case *logical.Filter:
		for _, c := range op.Conditions {
			if isTotalFunctionOf(c, key) {
				conditions = append(conditions, replaced(c, key, substitute))
			}
		}
	case *logical.Project:
		if !isCheapToInline(key, n.Defines, op.Exprs) {
			return nil
		}
		key = inlined([]*expr.Expr{key}, n.Defines, op.Exprs)[0]
	case *logical.Window:
		if op.IsSession() {
			return nil
		}
	case *logical.Unnest:
	default:
		return nil
	}
	return append(conditionsOnKey(n.Inputs[0], key, substitute), conditions...)
}

// isTotalFunctionOf reports whether c uses columns only through a key, and has a result for each value of that key.
func isTotalFunctionOf(c, key *expr.Expr) bool {
	if key.IsConst() {
		return false
	}
	parameter := &expr.Column{Type: key.Type}
	function := replaced(c, key, expr.Of(parameter))
	used := logical.UsedBy(function)
	return len(used) == 1 && used[parameter] && !mayFail(function)
}

// replaced returns e with a substitute for each occurrence of a subexpression.
func replaced(e, old, substitute *expr.Expr) *expr.Expr {
	return e.Replace(func(part *expr.Expr) *expr.Expr {
		if part.Equal(old) {
			return substitute
		}
		return nil
	})
}
