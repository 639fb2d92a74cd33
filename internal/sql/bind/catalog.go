// Package bind turns the syntax of a query into a logical plan. It resolves names, checks types, and converts subqueries
// to joins.
//
// Invariant: binding does not depend on how the rows of a table arrive, so a query means the same on files and streams.
package bind

import (
	"maps"
	"time"

	"github.com/millrace/millrace/internal/sql/aggregate"
	"github.com/millrace/millrace/internal/sql/expr"
	"github.com/millrace/millrace/internal/sql/logical"
	"github.com/millrace/millrace/internal/sql/syntax"
)

// A Catalog has the names with which queries are bound. Its methods report mistakes with [syntax.Pos.Fail].
type Catalog struct {
	expr.Checker
	Aggregates map[string]*aggregate.Function
	// Files, if set, resolves a path or a table function such as read_csv. It returns nil for an unknown function.
	Files func(t *syntax.Table) (logical.Table, error)
	// Parameters has the constant for each $name, by its name in lower case.
	Parameters map[string]*expr.Expr
	// Now is the value of now() in all statements. It is zero if the job may be built again, as with stored state.
	Now time.Time
	// HasUTCDayWindows is set by SET day_windows = 'utc'.
	HasUTCDayWindows bool

	relations map[string]*named
}

// A named is a table, a view or an entry of WITH.
type named struct {
	name  string
	table logical.Table
	view  *syntax.CreateView
	// catalog and with are the context in which the view was defined.
	catalog *Catalog
	with    *withScope
	// materialized is set for a view that all statements share.
	materialized *sharedQuery
	clockUses    []*ClockUse // of a materialized view
}

func (c *Catalog) add(pos syntax.Pos, n *named) {
	if c.relations[n.name] != nil {
		pos.Fail("%s is already defined; choose another name", syntax.Quote(n.name))
	}
	c.relations = maps.Clone(c.relations) // a view keeps the names that were visible to it
	if c.relations == nil {
		c.relations = map[string]*named{}
	}
	c.relations[n.name] = n
}

// AddTable defines a table.
func (c *Catalog) AddTable(pos syntax.Pos, t logical.Table) {
	c.add(pos, &named{name: t.Schema().Name, table: t})
}

// AddView defines a view. A materialized view is computed once, however many statements use it.
func (c *Catalog) AddView(v *syntax.CreateView) {
	n := &named{name: v.Name.Text, view: v, catalog: new(*c)}
	b := newBinder(c)
	q := b.view(n) // reports mistakes now, even if no query uses the view
	if v.Materialized {
		n.materialized = q
		n.clockUses = b.clockUses
		q.plan.View = n.name
	}
	c.add(v.Name.Pos, n)
}

// Scalar binds an expression over the given columns.
func (c *Catalog) Scalar(e *syntax.Expr, columns []*expr.Column, clause string) *expr.Expr {
	s := &scope{}
	for _, column := range columns {
		s.entries = append(s.entries, entry{name: column.Name, expr: expr.Of(column)})
	}
	b := newBinder(c)
	bound := b.scalar(e, s, clause)
	use := firstConstant(b.clockUses)
	if use != nil && columns != nil {
		use.Fail("%s is not allowed in %s, because a table may be a stream; use it in the query", use.Name, clause)
	}
	c.CheckClock(use)
	return bound
}

// A Query is a query whose names and types are resolved.
type Query struct {
	syntax.Pos
	Node *logical.Node
	// Names and Exprs are the columns of the result. A caller may convert Exprs before it builds the query.
	Names []string
	Exprs []*expr.Expr
	// Order is the order of the result, which a collection does not have.
	Order []aggregate.SortKey

	clockUses []*ClockUse
}

// Bind resolves the names and types of q. A literal in the result has no type yet; see [expr.Checker.Typed]. If q is
// inserted into a table, targets has the columns that it fills, which give the entries of VALUES their types.
func (c *Catalog) Bind(q *syntax.Query, targets ...*expr.Column) Query {
	b := newBinder(c)
	if q.Values != nil && q.With == nil {
		b.targets = targets
	}
	r := b.query(q, nil, nil)
	return Query{Pos: q.Pos, Node: r.node, Names: r.names, Exprs: r.exprs, Order: r.order, clockUses: b.clockUses}
}
