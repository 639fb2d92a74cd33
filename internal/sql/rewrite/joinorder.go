package rewrite

import (
	"math"
	"math/bits"
	"slices"

	"github.com/millrace/millrace/internal/sql/expr"
	"github.com/millrace/millrace/internal/sql/logical"
	"github.com/millrace/millrace/internal/util/lists"
)

// OrderJoinsBySize replaces the order of [OrderInnerJoins] in a transient plan. It repeatedly joins the two inputs that
// have an equality and the smallest estimated result. That equality may follow from others. A written order without cross
// products changes only on evidence; see joinevidence.go.
//
//	join on b.k = c.k              join on a.k = b.k
//	  join on a.k = b.k              scan a
//	    scan a              =>       join on b.k = c.k
//	    scan b                         scan b
//	  filter c.x = 1                   filter c.x = 1
//	    scan c                           scan c
//
// It is valid because inner joins are associative and commutative. The rows keep the positions that they have in the
// original order, so ties do not depend on sizes. It is not valid to apply a condition that can fail to more rows. Such a
// condition therefore waits for all tables that preceded it, and if it is a key, those tables keep their order.
const OrderJoinsBySize Rule = "OrderJoinsBySize"

// A joinOrderer orders one tree of inner joins.
type joinOrderer struct {
	tables     []*logical.Node // in the original order
	conditions []joinCondition // those that no join has yet
	classes    [][]classMember
	// fixed is the number of tables that keep their order.
	fixed int
}

type joinCondition struct {
	*expr.Expr
	// needs has the tables that must be joined before the condition is applied.
	needs logical.InputSet
	// sides has the tables of each operand of an equality.
	sides [2]logical.InputSet
}

type classMember struct {
	*expr.Expr
	tables logical.InputSet
}

// A joinTree is a table, or the join of two trees.
type joinTree struct {
	tables      logical.InputSet
	left, right *joinTree
}

func joinTrees(left, right *joinTree) *joinTree {
	return &joinTree{left.tables | right.tables, left, right}
}

// orderBySize joins the tables, which must have all columns of the conditions.
func orderBySize(root *logical.Node, tables []*logical.Node, conditions []*expr.Expr) *logical.Node {
	o := &joinOrderer{tables: tables}
	for _, c := range conditions {
		o.addCondition(c)
	}
	for _, class := range classesOf(conditions) {
		o.classes = append(o.classes, lists.Map(class, func(e *expr.Expr) classMember { return classMember{e, logical.InputsOf(e, tables)} }))
	}

	tree := o.choose(conditions)
	if slices.IsSorted(tree.leaves()) {
		return o.build(root, tree)
	}
	o.tables = lists.Map(tables, logical.WithPlace)
	return logical.OrderedByPlaces(o.build(root, tree), o.tables)
}

func (o *joinOrderer) addCondition(e *expr.Expr) {
	c := joinCondition{Expr: e, needs: logical.InputsOf(e, o.tables)}
	if e.Op == "=" || e.Op == "is not distinct from" {
		c.sides = [2]logical.InputSet{logical.InputsOf(e.Args[0], o.tables), logical.InputsOf(e.Args[1], o.tables)}
	}

	// In the original order, the key of the last table is computed for all of its rows.
	count := bits.Len64(uint64(c.needs))
	last := logical.InputSet(1) << (count - 1)
	isKey := c.sides[0] != 0 && c.sides[1] != 0 && c.sides[0]&c.sides[1] == 0
	lastSide := slices.Index(c.sides[:], last)
	switch {
	case !mayFail(e), isKey && lastSide >= 0 && !mayFail(e.Args[1-lastSide]):
	case isKey:
		o.fixed = max(o.fixed, count)
	default:
		c.needs = last | (last - 1)
	}
	o.conditions = append(o.conditions, c)
}

// greedyTree returns a tree of all tables, or nil if the allowed joins do not complete it. A cross product is the last resort.
func (o *joinOrderer) greedyTree(sizes *logical.JoinSizes, allows func(a, b logical.InputSet) bool) *joinTree {
	var trees []*joinTree
	for i := range o.tables {
		trees = append(trees, &joinTree{tables: 1 << i})
	}
	for len(trees) > 1 {
		left, right := 0, 1
		if trees[0].tables.Len() >= o.fixed {
			left, right = o.bestPair(trees, sizes, allows)
		}
		if right == 0 {
			return nil
		}
		trees[left] = joinTrees(trees[left], trees[right])
		trees = slices.Delete(trees, right, right+1)
	}
	return trees[0]
}

// bestPair returns the indexes of the trees to join next, or zeros if no pair is allowed.
func (o *joinOrderer) bestPair(trees []*joinTree, sizes *logical.JoinSizes, allows func(a, b logical.InputSet) bool) (left, right int) {
	fewest := math.Inf(1)
	foundKey := false
	for second, b := range trees {
		for first, a := range trees[:second] {
			hasKey := o.hasKey(a.tables, b.tables)
			if foundKey && !hasKey || !allows(a.tables, b.tables) {
				continue
			}
			rows := sizes.Rows(a.tables | b.tables)
			if rows < fewest || hasKey != foundKey || right == 0 {
				left, right = first, second
				fewest = rows
				foundKey = hasKey
			}
		}
	}
	return left, right
}

// hasKey reports whether two sets of tables have an equality.
func (o *joinOrderer) hasKey(a, b logical.InputSet) bool {
	for _, c := range o.conditions {
		if c.equates(a, b) || c.equates(b, a) {
			return true
		}
	}
	return slices.ContainsFunc(o.classes, func(class []classMember) bool { return memberIn(class, a) != nil && memberIn(class, b) != nil })
}

func (c joinCondition) equates(a, b logical.InputSet) bool {
	return c.sides[0] != 0 && c.sides[1] != 0 && a.Contains(c.sides[0]) && b.Contains(c.sides[1])
}

// memberIn returns a member of a class that uses only the given tables, or nil.
func memberIn(class []classMember, tables logical.InputSet) *expr.Expr {
	for _, m := range class {
		if tables.Contains(m.tables) {
			return m.Expr
		}
	}
	return nil
}

// leaves returns the tables from left to right.
func (t *joinTree) leaves() []logical.InputSet {
	if t.left == nil {
		return []logical.InputSet{t.tables}
	}
	return append(t.left.leaves(), t.right.leaves()...)
}

func (o *joinOrderer) build(root *logical.Node, t *joinTree) *logical.Node {
	if t.left == nil {
		return o.tables[t.tables.First()]
	}
	left := o.build(root, t.left)
	right := o.build(root, t.right)

	var own []joinCondition
	own, o.conditions = lists.Partition(o.conditions, func(c joinCondition) bool { return t.tables.Contains(c.needs) })
	on := lists.Map(own, func(c joinCondition) *expr.Expr { return c.Expr })

	for _, class := range o.classes {
		l := memberIn(class, t.left.tables)
		r := memberIn(class, t.right.tables)
		if l == nil || r == nil {
			continue
		}

		// Each join equates a member of both sides, so those within a side are already equal.
		isImplied := func(c *expr.Expr) bool {
			return c.Op == "=" && isMember(class, c.Args[0]) && isMember(class, c.Args[1])
		}
		if hasOneMemberPerTable(class) {
			on = slices.DeleteFunc(on, isImplied)
		}
		on = appendNew(on, []*expr.Expr{call("=", l, r)})
	}
	return logical.Joined(root.Pos, &logical.Join{Kind: logical.InnerJoin, On: on}, left, right)
}

func isMember(class []classMember, e *expr.Expr) bool {
	return slices.ContainsFunc(class, func(m classMember) bool { return m.Equal(e) })
}

func hasOneMemberPerTable(class []classMember) bool {
	var seen logical.InputSet
	for _, m := range class {
		if m.tables.Len() != 1 || seen.Contains(m.tables) {
			return false
		}
		seen |= m.tables
	}
	return true
}

// call returns an operation that does not depend on the settings of a script.
func call(name string, args ...*expr.Expr) *expr.Expr {
	return new(expr.Checker).Call(args[0].Pos, name, args)
}
