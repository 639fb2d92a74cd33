package plan

import (
	"github.com/millrace/millrace/internal/sql/expr"
	"github.com/millrace/millrace/internal/sql/logical"
	"github.com/millrace/millrace/internal/sql/naming"
)

// KeyColumnsOutside returns the names of the columns that identify a row of the result, and that the given result columns
// do not use. It returns nil if the key of the result is unknown.
func (r *Result) KeyColumnsOutside(columns []int) (names []string) {
	if !r.root.Keyed {
		return nil
	}

	// An expression such as concat(shop, day) may keep the rows apart, so any use of a column counts.
	used := map[string]bool{}
	var visit func(c *expr.Column) bool
	visit = func(c *expr.Column) bool {
		used[naming.KeyIdentity(c)] = true
		if pending := r.relation.columns[c].pending; pending != nil {
			pending.Uses(visit)
		}
		return false
	}
	for _, i := range columns {
		r.exprs[i].Uses(visit)
	}

	// A column with only one value does not tell rows apart.
	for _, c := range fixedColumns(r.root.Logical) {
		used[naming.KeyIdentity(c)] = true
	}

	// The key of a join has the columns of one side, and the query may select their equals from the other.
	markEqualColumns(used, equalColumns(r.root.Logical))

	for _, c := range r.root.Key {
		if !used[naming.KeyIdentity(c)] {
			used[naming.KeyIdentity(c)] = true
			names = append(names, c.Name)
		}
	}
	return names
}

// equalColumns returns the pairs of columns that inner joins make equal in every row of n. An outer join above such a
// join sets both to NULL or neither.
func equalColumns(n *logical.Node) (pairs [][2]*expr.Column) {
	switch op := n.Op.(type) {
	case *logical.Filter, *logical.Project, *logical.Over:
		return equalColumns(n.Inputs[0])
	case *logical.Join:
		pairs = equalColumns(n.Inputs[0])
		if op.Kind.HasRightColumns() {
			pairs = append(pairs, equalColumns(n.Inputs[1])...)
		}
		if op.Kind != logical.InnerJoin {
			return pairs
		}
		for _, condition := range op.On {
			left, right, ok := logical.Equality(condition, n.Inputs[0], n.Inputs[1])
			if ok && left.Column != nil && right.Column != nil {
				pairs = append(pairs, [2]*expr.Column{left.Column, right.Column})
			}
		}
	}
	return pairs
}

// markEqualColumns marks each column as used that a chain of pairs connects to a used one.
func markEqualColumns(used map[string]bool, pairs [][2]*expr.Column) {
	// Each round follows at least one more link.
	for range pairs {
		for _, pair := range pairs {
			left := naming.KeyIdentity(pair[0])
			right := naming.KeyIdentity(pair[1])
			if used[left] || used[right] {
				used[left] = true
				used[right] = true
			}
		}
	}
}

// fixedColumns returns the columns that a filter at or below n equates with a constant. It does not look below a join or a
// union, where a filter covers only some of the rows.
func fixedColumns(n *logical.Node) (columns []*expr.Column) {
	if len(n.Inputs) == 1 {
		columns = fixedColumns(n.Inputs[0])
	}
	filter, ok := n.Op.(*logical.Filter)
	if !ok {
		return columns
	}
	for _, condition := range filter.Conditions {
		if condition.Op != "=" {
			continue
		}
		for i, operand := range condition.Args {
			if operand.Column != nil && condition.Args[1-i].IsConst() {
				columns = append(columns, operand.Column)
			}
		}
	}
	return columns
}
