package plan

import (
	"slices"

	"github.com/millrace/millrace/internal/sql/expr"
)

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
	return r.determinesKey(columns) && c.Version.AtLeast(UniqueKeysVersion)
}

// determinesKey reports whether rows with different keys differ in the given columns. Unlike [Result.KeyColumnsOutside],
// it is false in case of doubt.
func (r *Result) determinesKey(columns []int) bool {
	isKnown := map[*expr.Column]bool{}
	for _, i := range columns {
		isKnown[copiedColumn(r.exprs[i])] = true
	}

	// Each round follows at least one more equality of a join.
	pairs := equalColumns(r.root.Logical)
	for range pairs {
		for _, pair := range pairs {
			if isKnown[pair[0]] || isKnown[pair[1]] {
				isKnown[pair[0]] = true
				isKnown[pair[1]] = true
			}
		}
	}
	return r.root.Keyed && !slices.ContainsFunc(r.root.Key, func(c *expr.Column) bool { return !isKnown[c] })
}

// copiedColumn returns the column whose different values stay different in e, or nil.
func copiedColumn(e *expr.Expr) *expr.Column {
	// A cast between integers fails rather than rounds.
	if e.Op == NotNullOp || e.IsCast() && e.Type.Kind.IsInteger() && e.Args[0].Type.Kind.IsInteger() {
		return copiedColumn(e.Args[0])
	}
	return e.Column
}
