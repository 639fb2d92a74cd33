package logical

import (
	"fmt"
	"strings"

	"github.com/millrace/millrace/internal/sql/aggregate"
	"github.com/millrace/millrace/internal/sql/expr"
	"github.com/millrace/millrace/internal/util/lists"
)

// String returns the tree of n, with a line for each node. It is for tests and debugging; EXPLAIN shows the physical plan.
func (n *Node) String() string {
	var b strings.Builder
	n.format(&b, "")
	return b.String()
}

func (n *Node) format(b *strings.Builder, indent string) {
	if p, ok := n.Op.(*Project); ok && p.KeepsOrder {
		n.Inputs[0].format(b, indent)
		return
	}
	b.WriteString(indent + n.describe() + "\n")
	if ref, ok := n.Op.(*Reference); ok {
		ref.Query.Node.format(b, indent+"  ")
	}
	for _, input := range n.Inputs {
		input.format(b, indent+"  ")
	}
}

func (n *Node) describe() string {
	switch op := n.Op.(type) {
	case *Scan:
		return "scan " + op.Table.Schema().Name
	case *Values:
		return fmt.Sprintf("values (%d rows)", len(op.Rows))
	case *Reference:
		return "shared query (" + lists.Join(References(n.Defines)) + ")"
	case *Filter:
		return "filter " + Conjunction(op.Conditions)
	case *Project:
		return "project " + lists.Join(op.Exprs)
	case *Union:
		return "union"
	case *Join:
		return op.describe()
	case *Group:
		return fmt.Sprintf("aggregate (%s) by (%s)", lists.Join(op.Calls), lists.Join(op.Keys))
	case *Over:
		return op.Describe()
	case *Window:
		return "windows of " + op.Time.String()
	case *Unnest:
		return op.Describe()
	}
	return "emit"
}

// Conjunction returns the text of a list of conditions.
func Conjunction(conditions []*expr.Expr) string {
	return strings.Join(lists.Map(conditions, (*expr.Expr).String), " and ")
}

func (j *Join) describe() string {
	text := string(j.Kind)
	if j.AsOf != nil {
		text += " as of " + j.AsOf.String()
	}
	if len(j.On) > 0 {
		text += " on " + Conjunction(j.On)
	}
	return text + DescribeImplied(j.Implied[0], j.Implied[1])
}

// DescribeImplied returns the text for the implied conditions of the inputs of a join, or "".
func DescribeImplied(left, right []*expr.Expr) (text string) {
	if len(left) > 0 {
		text += ", implying " + Conjunction(left) + " on the left"
	}
	if len(right) > 0 {
		text += ", implying " + Conjunction(right) + " on the right"
	}
	return text
}

// Functions names what o computes, as in "lag, lead" or "top 10".
func (o *Over) Functions() string {
	if o.Top > 0 {
		return fmt.Sprint("top ", o.Top)
	}
	return strings.Join(lists.Map(o.Calls, func(c *aggregate.WindowCall) string { return c.Name }), ", ")
}

// Describe returns the functions of o with their partition and order.
func (o *Over) Describe() string {
	order := lists.Map(o.Order, func(k aggregate.SortKey) string { return k.Expr.String() + k.Direction() })
	return fmt.Sprintf("%s by (%s) ordered by (%s)", o.Functions(), lists.Join(o.Partition), strings.Join(order, ", "))
}

// Describe returns the call of the function.
func (u *Unnest) Describe() string { return u.Name + "(" + lists.Join(u.Args) + ")" }
