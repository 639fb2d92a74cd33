package logical

import (
	"slices"

	"github.com/millrace/millrace/internal/sql/aggregate"
	"github.com/millrace/millrace/internal/sql/expr"
	"github.com/millrace/millrace/internal/sql/value"
)

// Rows have no order while they are processed. If a result depends on the order of a file, of VALUES or of an array, each
// row therefore carries its position: a text that sorts like the rows. Package physical decides which nodes have one.
//
// Invariant: the position is the last column of a stored row, and is not part of any name or digest. A row that an earlier
// release has stored without it is thus still valid, and its position is NULL.

const positionOrigin = "position of the row"

// NewPosition returns a column for [Node.Position].
func NewPosition() *expr.Column {
	return &expr.Column{Name: "position", Type: value.Text.Type(), Origin: positionOrigin}
}

// IsPosition reports whether c, which may be nil, is a result of NewPosition.
func IsPosition(c *expr.Column) bool { return c != nil && c.Origin == positionOrigin }

// CutPosition removes the position from the end of a list of columns. The second result is nil if there is none.
func CutPosition(columns []*expr.Expr) (others []*expr.Expr, position *expr.Expr) {
	last := len(columns) - 1
	if last < 0 || !IsPosition(columns[last].Column) {
		return columns, nil
	}
	return slices.Clip(columns[:last]), columns[last]
}

// DependsOnTies reports whether a result of o depends on the order of its input.
func (o *Over) DependsOnTies() bool {
	return slices.ContainsFunc(o.Calls, (*aggregate.WindowCall).DependsOnTies)
}

// ReadsPositions reports whether n needs the positions of its inputs, given the columns that are needed above it.
func (n *Node) ReadsPositions(needed ColumnSet) bool {
	switch op := n.Op.(type) {
	case *Group:
		calls, _ := n.NeededCalls(needed)
		return slices.ContainsFunc(calls, (*aggregate.Call).FollowsOrder)
	case *Over:
		return n.Position != nil && (needed[n.Position] || op.DependsOnTies())
	}
	return needed[n.Position]
}

// WithPositions adds the positions that n reads from its inputs to a set of columns.
func (n *Node) WithPositions(columns, needed ColumnSet) ColumnSet {
	for _, input := range n.Inputs {
		if input.Position != nil && n.ReadsPositions(needed) {
			columns = columns.With(expr.Of(input.Position))
		}
	}
	return columns
}

// The position of a join's row is that of its left row followed by that of its right row. If joins are reordered, each
// table instead copies its position to an ordinary column, its place, and a projection concatenates the places in the
// original order. Like positions, these columns cost nothing unless they are needed.

// WithPlace returns n with a column for its place, which is empty until package physical gives n a position.
func WithPlace(n *Node) *Node {
	place := &expr.Column{Name: "place", Type: value.Text.Type(), Origin: "place of the row"}
	return Extend(n.Pos, &Project{Exprs: []*expr.Expr{expr.Const(place.Type, value.Value{})}, KeepsOrder: true}, n, place)
}

// OrderedByPlaces returns a tree of joins whose rows are ordered by the given results of [WithPlace].
func OrderedByPlaces(joins *Node, tables []*Node) *Node {
	var places []*expr.Expr
	for _, t := range tables {
		places = append(places, expr.Of(t.Defines[0]))
	}
	position := new(expr.Checker).Call(joins.Pos, "concat", places)
	n := Extend(joins.Pos, &Project{Exprs: []*expr.Expr{position}, KeepsOrder: true, Places: tables}, joins)
	n.Defines = []*expr.Column{NewPosition()}
	return n
}
