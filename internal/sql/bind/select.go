package bind

import (
	"slices"

	"github.com/millrace/millrace/internal/sql/aggregate"
	"github.com/millrace/millrace/internal/sql/expr"
	"github.com/millrace/millrace/internal/sql/logical"
	"github.com/millrace/millrace/internal/sql/naming"
	"github.com/millrace/millrace/internal/sql/syntax"
	"github.com/millrace/millrace/internal/util/lists"
)

// A selection collects the parts of a SELECT that its expressions refer to by a column: they are planned as nodes below
// the expressions.
type selection struct {
	*syntax.Select
	from
	scope *scope
	// early has the joins of the subqueries that precede the aggregation, and late has those that follow it.
	early, late []pendingJoin
	calls       []*aggregate.Call
	callColumns []*expr.Column
	// windows and generated add their columns to a node, after rewriting their expressions.
	windows   []*pendingWindow
	generated *pendingGenerator
	groupings []groupingCall
	// siblings has the other bound for each bound of a window in GROUP BY.
	siblings map[*expr.Column]*expr.Expr
	// bound has the expression of each item of the select list.
	bound map[*syntax.Expr]*expr.Expr
	// separateKeys has the values in bound that are columns of their own in grouping sets.
	separateKeys []*expr.Expr
}

type pendingGenerator struct {
	*syntax.Expr
	args   []*expr.Expr
	column *expr.Column
}

func (b *binder) selectQuery(q *syntax.Query, outer *scope, sub *subquery) boundQuery {
	s := &selection{Select: q.Select, from: oneRow(q.Pos), siblings: map[*expr.Column]*expr.Expr{}, bound: map[*syntax.Expr]*expr.Expr{}}
	if s.From != nil {
		s.from = b.from(s.From, outer)
	}
	s.scope = &scope{s.entries, outer}
	b.where(s, sub)
	late := &clause{name: "the select list", scope: s.scope, selection: s, joins: &s.late, aggregates: true, windows: true}
	r := b.items(s, late)
	keys := b.groupKeys(s, r)
	having := b.having(s)
	qualify := b.qualify(s)
	outputOrExpr := func(e *syntax.Expr) *expr.Expr { return b.outputOrExpr(e, r, late) }
	r.order = b.sortKeys(q.OrderBy, outputOrExpr)
	distinctOn := lists.Map(s.DistinctOn, outputOrExpr)

	isGrouped := keys != nil || s.GroupingSets != nil || s.calls != nil || s.groupings != nil || s.Having != nil
	n := attach(s.node, s.early, nil)
	rewrite := func(e *expr.Expr) *expr.Expr { return e }
	if isGrouped {
		n, rewrite = b.group(q, s, n, keys, sub)
	} else if r.order == nil && !s.Distinct {
		r.order = s.order
	}
	r.exprs, having, distinctOn = lists.Map(r.exprs, rewrite), lists.Map(having, rewrite), lists.Map(distinctOn, rewrite)
	r.order = rewriteOrder(r.order, rewrite)
	if sub != nil && sub.counts != nil {
		sub.having, having = having, nil
	}
	afterWindows, beforeWindows := lists.Partition(s.late, s.followsWindows)
	n = logical.Filtered(attach(n, beforeWindows, rewrite), having...)
	for _, w := range s.windows {
		n = b.over(w, n, sub.keys(n, "a window function"), rewrite)
	}
	n = logical.Filtered(attach(n, afterWindows, rewrite), lists.Map(qualify, rewrite)...)
	if g := s.generated; g != nil {
		n = b.generate(g.Pos, g.Text, lists.Map(g.args, rewrite), n, false)
		n = logical.Extend(g.Pos, &logical.Project{Exprs: logical.References(n.Defines[:1])}, n, g.column)
	}
	if s.DistinctOn != nil {
		n = b.limit(q.Pos, n, append(sub.keys(n, "DISTINCT ON"), distinctOn...), r.order, 0, 1)
	}
	r.node = n
	if s.Distinct && (sub == nil || sub.counts == nil) {
		r.exprs = lists.Map(r.exprs, b.Typed)
		g := b.newGrouper(n, append(sub.keys(n, "DISTINCT"), r.exprs...))
		g.mistake = "with DISTINCT, ORDER BY can use only the select list, which does not have %s"
		r.exprs, r.order, r.node = lists.Map(r.exprs, g.rewrite), rewriteOrder(r.order, g.rewrite), g.node(q.Pos, false)
		sub.regroup(g)
	}
	return r
}

func (b *binder) having(s *selection) []*expr.Expr {
	if s.Having == nil {
		return nil
	}
	defer b.allowAliases(s)()
	return b.condition(s.Having, &clause{name: "HAVING", scope: s.scope, selection: s, joins: &s.late, aggregates: true}).Conjuncts()
}

// group returns the aggregation of s on the rows of input, and the function that rewrites expressions to use its results.
func (b *binder) group(q *syntax.Query, s *selection, input *logical.Node, keys []*expr.Expr, sub *subquery) (n *logical.Node, rewrite func(*expr.Expr) *expr.Expr) {
	input = sub.factorConditions(input)
	outerKeys := sub.keys(input, "an aggregate")
	g := b.newGrouper(input, slices.Concat(outerKeys, keys))
	g.calls = s.calls
	g.callColumns = s.callColumns

	if len(s.GroupingSets) > 1 {
		if sub.correlated() && slices.ContainsFunc(s.GroupingSets, func(set []int) bool { return len(set) == 0 }) {
			sub.pos.Fail("a correlated subquery cannot have an empty grouping set; rewrite it as a join")
		}
		n = b.groupBySets(q.Pos, g, g.setsOf(s, keys, lists.Map(outerKeys, b.Typed)))
	} else {
		n = g.node(q.Pos, len(g.keys) == 0)
	}
	for _, call := range s.groupings {
		g.groupings[call.column] = g.groupingResult(call)
	}

	sub.regroup(g)
	isTotal := keys == nil && g.sets == nil
	if isTotal && sub.correlated() {
		sub.absentGroup(q, s, g)
	} else if isTotal && sub != nil {
		sub.atMostOneRow = s.generated == nil
	}
	return n, g.rewrite
}

func rewriteOrder(order []aggregate.SortKey, rewrite func(*expr.Expr) *expr.Expr) []aggregate.SortKey {
	order = slices.Clone(order)
	for i := range order {
		order[i].Expr = rewrite(order[i].Expr)
	}
	return order
}

// where filters the input of s. If s is a subquery, the conditions that use the enclosing query are moved to sub.
func (b *binder) where(s *selection, sub *subquery) {
	if s.Where == nil {
		return
	}
	defer b.allowAliases(s)()
	var conditions []*expr.Expr
	var joins []pendingJoin
	var visit func(e *syntax.Expr)
	visit = func(e *syntax.Expr) {
		c := &clause{name: "WHERE", scope: s.scope, joins: &joins}
		if e.Kind == syntax.Operator && e.Text == "and" {
			visit(e.Args[0])
			visit(e.Args[1])
		} else if condition := b.filterBySubquery(e, c); condition != nil {
			conditions = append(conditions, condition.Conjuncts()...)
		}
	}
	visit(s.Where)
	s.node = attach(s.node, joins, nil)
	if sub != nil {
		conditions, sub.on = lists.Partition(conditions, s.node.Covers)
	}
	s.node = logical.Filtered(s.node, conditions...)
}

func (b *binder) items(s *selection, c *clause) (r boundQuery) {
	for _, item := range s.Items {
		if item.Expr.Kind != syntax.Star {
			name := item.Alias.Text
			e := b.top(item.Expr, c)
			s.bound[item.Expr] = e
			if name == "" {
				name = defaultName(item.Expr, s.scope)
			}
			r.names, r.exprs = append(r.names, name), append(r.exprs, e)
			continue
		}
		for _, e := range starEntries(item, s) {
			if t, ok := e.source.(interface{ NoteStar() }); ok {
				t.NoteStar()
			}
			r.names = append(r.names, e.name)
			r.exprs = append(r.exprs, e.expr.At(item.Expr.Pos))
		}
		b.spend(item.Expr.Pos, len(s.entries)*(1+len(item.Exclude)))
	}
	if first := s.Items[0]; r.exprs == nil && first.Exclude != nil {
		first.Expr.Fail("EXCLUDE leaves no column; keep at least one")
	}
	return r
}

// defaultName returns the name of a result column without an alias, as in PostgreSQL.
func defaultName(e *syntax.Expr, s *scope) string {
	switch e.Kind {
	case syntax.Column:
		if found := s.matches(e.Path); len(found) == 1 {
			return s.entries[found[0]].name
		}
		return e.Path[len(e.Path)-1].Text
	case syntax.Field:
		return e.Path[0].Text
	case syntax.Call:
		return e.Text
	case syntax.Cast:
		if name := defaultName(e.Args[0], s); name != "?column?" {
			return name
		}
		return e.Type.Name
	case syntax.Subquery:
		if e.Text == "scalar" && e.Query.Select != nil {
			if item := e.Query.Select.Items[0]; item.Alias.Text != "" {
				return item.Alias.Text
			} else {
				return defaultName(item.Expr, &scope{})
			}
		}
	}
	if e.Text == "case" && e.Kind == syntax.Operator {
		return e.Text
	}
	return "?column?"
}

// output returns the result column that e names or numbers, or nil.
func output(e *syntax.Expr, r boundQuery) *expr.Expr {
	switch {
	case e.Kind == syntax.Number:
		if n := expr.Number(e.Pos, e.Text); n.Type.Kind.IsInteger() && n.Value.N >= 1 && n.Value.N <= int64(len(r.exprs)) {
			return r.exprs[n.Value.N-1]
		}
		e.Fail("position %s is not in the select list, which has %d columns", e.Text, len(r.exprs))
	case e.Kind == syntax.String:
		e.Fail("%q in single quotes is a constant; write the name of a column in double quotes", e.Text)
	case e.Kind == syntax.Column && len(e.Path) == 1:
		s := scopeOf(r, "", nil)
		found := s.matches(e.Path)
		if len(found) > 0 && !slices.ContainsFunc(found, func(i int) bool { return !r.exprs[i].Equal(r.exprs[found[0]]) }) {
			return r.exprs[found[0]]
		}
		return s.lookUp(e.Path)
	}
	return nil
}

func (b *binder) outputOrExpr(e *syntax.Expr, r boundQuery, c *clause) *expr.Expr {
	if found := output(e, r); found != nil {
		return b.Typed(found)
	}
	return b.Typed(b.top(e, c))
}

func (b *binder) sortKeys(order []syntax.Order, bind func(*syntax.Expr) *expr.Expr) (keys []aggregate.SortKey) {
	for _, o := range order {
		keys = append(keys, aggregate.SortKey{Expr: expr.Ordered(b.Typed(bind(o.Expr)).At(o.Expr.Pos)), Desc: o.Desc, NullsFirst: o.NullsFirst})
	}
	return keys
}

// groupKeys binds GROUP BY, in which a name refers to an input column rather than to a result column.
func (b *binder) groupKeys(s *selection, r boundQuery) (keys []*expr.Expr) {
	isLate := func(e *expr.Expr) bool { return e.Uses(s.isComputed) }
	if s.GroupByAll {
		_, keys = lists.Partition(r.exprs, isLate)
	}
	for _, e := range s.GroupBy {
		var key *expr.Expr
		if e.Kind != syntax.Column || s.scope.matches(e.Path) == nil {
			key = output(e, r)
		}
		if key == nil {
			key = b.top(e, &clause{name: "GROUP BY", scope: s.scope, joins: &s.early})
		} else if isLate(key) {
			e.Fail("GROUP BY cannot use an aggregate, a window function or a subquery of the select list; compute it in a subquery")
		}
		if key.IsConst() && len(s.GroupingSets) > 1 {
			key = b.separateKey(s, r, key)
		}
		keys = append(keys, key)
	}
	if len(s.GroupingSets) > 1 {
		b.separateRepeatedKeys(s, r, keys)
	}
	for _, k := range keys { // one bound of a window determines the other
		if other := b.siblings[k.Column]; other != nil && s.node.Has(other) {
			keys = append(keys, expr.Of(other))
			s.siblings[k.Column] = expr.Of(other)
		}
	}
	return keys
}

// isComputed reports whether c stands for an aggregate, a window function or a subquery of s.
func (s *selection) isComputed(c *expr.Column) bool {
	return slices.Contains(s.callColumns, c) || s.generated != nil && s.generated.column == c ||
		s.isWindowResult(c) || slices.ContainsFunc(s.groupings, func(g groupingCall) bool { return g.column == c }) ||
		slices.ContainsFunc(s.late, func(j pendingJoin) bool { return j.right.Has(c) })
}

// A grouper plans an aggregation, and rewrites expressions to use its results.
type grouper struct {
	input                   *logical.Node
	keys                    []*expr.Expr
	calls                   []*aggregate.Call
	keyColumns, callColumns []*expr.Column
	mistake                 string // the format of the error for a column that is not a key

	// sets and setNumber are set if there are several grouping sets.
	sets      []groupingSet
	setNumber *expr.Expr
	// groupings has the result for the column of each groupingCall.
	groupings map[*expr.Column]*expr.Expr
}

func (b *binder) newGrouper(input *logical.Node, keys []*expr.Expr) *grouper {
	g := &grouper{input: input, groupings: map[*expr.Column]*expr.Expr{}, mistake: "column %s must be in GROUP BY or inside an aggregate function"}
	for _, k := range keys {
		if b.sessions[k.Column] {
			delete(b.siblings, k.Column)
		}
		k = b.Typed(k)
		if !slices.ContainsFunc(g.keys, k.Equal) {
			column := k.Column // a column keeps its identity, and with it what is known about it
			if column == nil || !input.Has(column) {
				column = naming.ComputedColumn(k.String(), k)
			}
			g.keys, g.keyColumns = append(g.keys, k), append(g.keyColumns, column)
		}
	}
	return g
}

func (g *grouper) node(pos syntax.Pos, always bool) *logical.Node {
	return logical.New(pos, &logical.Group{Keys: g.keys, Calls: g.calls, Always: always}, []*logical.Node{g.input}, slices.Concat(g.keyColumns, g.callColumns))
}

func (g *grouper) rewrite(e *expr.Expr) *expr.Expr {
	return e.Replace(func(e *expr.Expr) *expr.Expr {
		if i := slices.IndexFunc(g.keys, e.Equal); i >= 0 && !e.IsConst() {
			return expr.Of(g.keyColumns[i]).At(e.Pos)
		} else if e.Column != nil && g.input.Has(e.Column) {
			e.Fail(g.mistake, syntax.Quote(e.Column.Name))
		}
		return g.groupings[e.Column]
	})
}
