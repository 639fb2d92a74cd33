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

	for _, c := range r.root.Key {
		if !used[naming.KeyIdentity(c)] {
			used[naming.KeyIdentity(c)] = true
			names = append(names, c.Name)
		}
	}
	return names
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
