package physical

import (
	"slices"

	"github.com/millrace/millrace/internal/sql/aggregate"
	"github.com/millrace/millrace/internal/sql/expr"
	"github.com/millrace/millrace/internal/sql/logical"
	"github.com/millrace/millrace/internal/util/lists"
)

// This file gives positions to the nodes whose order a result depends on; see logical/position.go. Other nodes get none,
// so that they cost nothing.
//
// A position passes through an operator that stores rows only if its input is static: bounded, and without retractions. A
// retraction with a position would not match a row that an earlier release has stored without one.

// An orderer sets the positions of one plan.
type orderer struct {
	*Planner
	// nodes has each node of the plan once.
	nodes []*logical.Node
	// hasPanes is set if a clause such as ALLOW LATENESS makes results updating.
	hasPanes        bool
	static, visited map[*logical.Node]bool
}

func (p *Planner) newOrderer(root *logical.Node) *orderer {
	o := &orderer{Planner: p, static: map[*logical.Node]bool{}, visited: map[*logical.Node]bool{}}
	seen := map[*logical.Node]bool{}
	var visit func(n *logical.Node)
	visit = func(n *logical.Node) {
		if seen[n] {
			return
		}
		seen[n] = true
		o.nodes = append(o.nodes, n)
		switch op := n.Op.(type) {
		case *logical.Emit:
			o.hasPanes = o.hasPanes || op.AddsPanes()
		case *logical.Reference:
			if op.Query.View == "" { // a materialized view is planned by itself
				visit(op.Query.Node)
			}
		}
		for _, input := range n.Inputs {
			visit(input)
		}
	}
	visit(root)
	return o
}

// addPositions serves the aggregates and window functions that depend on the order of their input.
func (o *orderer) addPositions() {
	for _, n := range o.nodes {
		switch op := n.Op.(type) {
		case *logical.Group:
			if slices.ContainsFunc(op.Calls, (*aggregate.Call).FollowsOrder) {
				o.position(n.Inputs[0])
			}
		case *logical.Over:
			if op.DependsOnTies() {
				o.position(n)
			}
		}
	}
}

// ResultPosition returns the position by which the result of a query is sorted last, or nil. Unless it is sorted anyway,
// it has one only if a window function or LIMIT would otherwise lose the order of the input.
func (p *Planner) ResultPosition(root *logical.Node, isSorted bool) *expr.Column {
	o := p.newOrderer(root)
	hasOver := slices.ContainsFunc(o.nodes, func(n *logical.Node) bool {
		_, isOver := n.Op.(*logical.Over)
		return isOver
	})
	if !isSorted && !hasOver || !o.isStatic(root) {
		return nil
	}
	return o.position(root)
}

// EndsInUnion reports whether the rows of n are those of a UNION ALL, in their order.
func EndsInUnion(n *logical.Node) bool {
	switch op := n.Op.(type) {
	case *logical.Union:
		return true
	case *logical.Reference:
		return op.Query.View == "" && EndsInUnion(op.Query.Node)
	case *logical.Filter, *logical.Project, *logical.Unnest:
		return EndsInUnion(n.Inputs[0])
	}
	return false
}

// position gives n a position if its rows have an order, and returns it.
func (o *orderer) position(n *logical.Node) *expr.Column {
	if n.Position == nil && !o.visited[n] {
		o.visited[n] = true
		n.Position = o.derive(n)
	}
	return n.Position
}

func (o *orderer) derive(n *logical.Node) *expr.Column {
	if storesRows(n) && !o.isStatic(n) {
		return nil
	}
	switch op := n.Op.(type) {
	case *logical.Group:
		return nil
	case *logical.Scan:
		return newPositionIf(op.Table.Schema().Ordered)
	case *logical.Values:
		return newPositionIf(len(op.Rows) > 1)
	case *logical.Reference:
		return newPositionIf(op.Query.View == "" && o.position(op.Query.Node) != nil)
	case *logical.Project:
		if op.Places != nil {
			return o.fillPlaces(n, op.Places)
		}
	}

	first := o.position(n.Inputs[0])
	switch op := n.Op.(type) {
	case *logical.Unnest:
		if !op.Copies {
			return logical.NewPosition()
		}
	case *logical.Union:
		second := o.position(n.Inputs[1])
		return newPositionIf(first != nil || second != nil || o.isStatic(n))
	case *logical.Join:
		if op.Kind.HasRightColumns() && o.position(n.Inputs[1]) != nil {
			return logical.NewPosition()
		}
	}
	return first
}

// fillPlaces returns the position of reordered joins; see [logical.OrderedByPlaces].
func (o *orderer) fillPlaces(n *logical.Node, tables []*logical.Node) (position *expr.Column) {
	for _, t := range tables {
		if own := o.position(t.Inputs[0]); own != nil {
			t.Op.(*logical.Project).Exprs[0] = expr.Of(own)
			position = n.Defines[0]
		}
	}
	return position
}

func newPositionIf(isOrdered bool) *expr.Column {
	if !isOrdered {
		return nil
	}
	return logical.NewPosition()
}

// storesRows reports whether the algorithm of n may store rows of its input.
func storesRows(n *logical.Node) bool {
	switch op := n.Op.(type) {
	case *logical.Join, *logical.Over:
		return true
	case *logical.Window:
		return op.IsSession()
	case *logical.Filter:
		return slices.ContainsFunc(op.Conditions, (*expr.Expr).ReadsClock)
	}
	return false
}

// isStatic reports whether n and all nodes below it are bounded and append-only.
func (o *orderer) isStatic(n *logical.Node) bool {
	if static, ok := o.static[n]; ok {
		return static
	}
	static := !o.hasPanes && !slices.Contains(lists.Map(n.Inputs, o.isStatic), false)
	switch op := n.Op.(type) {
	case *logical.Scan:
		static = static && op.Table.Schema().Key == nil && o.KindOf(n.Pos, op.Table) == InputKind{}
	case *logical.Reference:
		static = static && o.isStatic(op.Query.Node)
	case *logical.Join:
		static = static && op.AsOf == nil
	case *logical.Emit:
		static = static && !op.AddsPanes()
	}
	o.static[n] = static
	return static
}

// warnOfTies warns about the window functions whose rows are in an order that the user cannot expect.
func (p *Planner) warnOfTies(n *logical.Node, o *Over, input *Node) {
	if o.Position != nil || o.computesSessions || o.ordersUniquely(input) {
		return
	}
	collecting, others := lists.Partition(o.Calls, (*aggregate.WindowCall).Collects)
	if len(collecting) > 1 && o.Retracts() {
		p.warn("on input that changes, %s and %s each sort the values of tied rows separately; end the ORDER BY of their window with the key of a row",
			n.Defines[slices.Index(o.Calls, collecting[0])].Name, n.Defines[slices.Index(o.Calls, collecting[1])].Name)
	}
	if len(o.Order) > 0 || o.IsLimit {
		return
	}
	for _, call := range others {
		// A row_number without an order usually only tells rows apart.
		if call.DependsOnTies() && call.Name != "row_number" {
			p.warn("the input of %s has no order, so its rows are sorted by their content; add ORDER BY to its window", call.Name)
		} else if call.DependsOnTies() && o.Top == 0 && (input.Unbounded || input.Updating) {
			p.warn("row_number without ORDER BY numbers rows by their content, so a new row can renumber the others; add ORDER BY to its window")
		}
	}
}

// ordersUniquely reports whether no two rows of the input are tied.
func (o *Over) ordersUniquely(input *Node) bool {
	columns := logical.ColumnsOf(o.Partition)
	for _, key := range o.Order {
		columns = append(columns, key.Expr.Column)
	}
	return input.Keyed && !slices.ContainsFunc(input.Key, func(c *expr.Column) bool { return !slices.Contains(columns, c) })
}
