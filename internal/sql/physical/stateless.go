package physical

import (
	"fmt"
	"slices"

	"github.com/millrace/millrace/internal/sql/expr"
	"github.com/millrace/millrace/internal/sql/logical"
	"github.com/millrace/millrace/internal/util/lists"
)

// This file plans the inputs of a query, and the operators that keep no state.

// A Scan reads a table.
type Scan struct {
	Table logical.Table
	// StoresRows is set if the input is a stream of upserts, whose current rows must be stored.
	StoresRows bool
	// InOrder is set if the order of the rows may be the order in which the result is printed.
	InOrder bool

	decodesAll bool
}

func (p *Planner) scan(n *logical.Node, op *logical.Scan, needed logical.ColumnSet) *Node {
	kind := p.KindOf(n.Pos, op.Table)
	s := &Scan{Table: op.Table, InOrder: !p.belowState, decodesAll: p.DecodesAll != nil && p.DecodesAll(op.Table)}
	if op.Table.Schema().Key != nil && !kind.Updating {
		s.StoresRows = true
		kind.Updating = true
	}
	return &Node{Logical: n, Op: s, Needed: needed, Properties: tableProperties(n, op.Table.Schema(), kind)}
}

func tableProperties(n *logical.Node, t logical.Schema, kind InputKind) Properties {
	p := combined()
	p.InputKind = kind
	p.Grows = kind.Unbounded && !kind.Updating
	if kind.Unbounded || t.EventTime != "" {
		p.sources = []source{{table: t.Name, eventTime: t.EventTime}}
	}

	// A retraction has the time of the row's old version.
	for i, c := range n.Defines {
		if t.EventTime != "" && t.Columns[i].Name == t.EventTime && !kind.Updating {
			p.times[c] = 0
		}
	}

	p.Keyed = t.Key != nil
	for _, i := range t.Key {
		p.Key = append(p.Key, n.Defines[i])
	}
	return p
}

func (s *Scan) explain(n *Node) string {
	columns, position := logical.CutPosition(n.Logical.Needed(n.Needed))
	text := fmt.Sprintf("read %s (%s)", s.Table.Schema().Name, lists.Join(columns))
	explicit := n.Logical.Defines[:s.Table.Schema().Explicit()]
	if s.decodesAll && slices.ContainsFunc(explicit, func(c *expr.Column) bool { return !n.Needed[c] }) {
		text += " and its other columns"
	}
	if position != nil {
		text += " with the positions of its rows"
	}
	if s.StoresRows {
		text += "; state: " + stateBound{kind: perKey}.String()
	}
	return text
}

// Values emits constant rows.
type Values struct{ *logical.Values }

func planValues(n *logical.Node, op *logical.Values, needed logical.ColumnSet) *Node {
	p := combined()
	p.Keyed = len(op.Rows) == 1
	return &Node{Logical: n, Op: &Values{op}, Needed: needed, Properties: p}
}

func (v *Values) explain(*Node) string { return fmt.Sprintf("values (%d rows)", len(v.Rows)) }

// A Shared is the plan of a query that several references read.
type Shared struct {
	Query *logical.Shared
	Root  *Node
}

// A Sharing identifies the uses of a shared query that have the same result. EMIT and ALLOW LATENESS change that result.
type Sharing struct {
	query *logical.Shared
	emit  *logical.Emit
	// keepsTimes is that of the planner.
	keepsTimes bool
}

// A Reference reads the result of a shared query.
type Reference struct{ *Shared }

func (p *Planner) reference(n *logical.Node, op *logical.Reference, needed logical.ColumnSet) *Node {
	shared := p.shared(op.Query)
	properties := shared.Root.clone()
	for i, c := range n.Defines {
		properties.alias(c, op.Query.Exprs[i].Column)
		properties.growths[c] = shared.Root.growthOf(op.Query.Exprs[i])
	}
	return &Node{Logical: n, Op: &Reference{shared}, Needed: needed, Properties: properties}
}

// shared returns the plan of a shared query, which has all columns of its result.
func (p *Planner) shared(q *logical.Shared) *Shared {
	use := Sharing{query: q}
	planner := p
	switch {
	case q.View != "": // a materialized view does not depend on the statement that reads it
		planner = &Planner{Settings: p.Settings, Zone: p.Zone, Explains: p.Explains, KindOf: p.KindOf, DecodesAll: p.DecodesAll, UsesExpiry: p.UsesExpiry, Shared: p.Shared}
		defer func() { p.Warnings = append(p.Warnings, planner.Warnings...) }()
	case p.emit != nil && p.emit.AddsPanes():
		use.emit = p.emit.Emit
	}
	use.keepsTimes = planner.keepsTimes
	if p.Shared[use] == nil {
		p.Shared[use] = &Shared{Query: q, Root: planner.planShared(q)}
	}
	return p.Shared[use]
}

func (p *Planner) planShared(q *logical.Shared) *Node {
	if q.View != "" {
		return p.Plan(q.Node, q.Exprs)
	}
	return p.plan(q.Node, logical.UsedBy(q.Columns()...))
}

func (*Reference) explain(*Node) string { return "" }

// A Filter keeps the rows for which all conditions are true.
type Filter struct{ Conditions []*expr.Expr }

// filtered returns the rows of input that satisfy the conditions of the logical node n.
func filtered(input *Node, n *logical.Node, conditions []*expr.Expr) *Node {
	if len(conditions) == 0 {
		return input
	}
	return &Node{Logical: n, Op: &Filter{conditions}, Inputs: []*Node{input}, Needed: input.Needed, Properties: input.Properties}
}

func (f *Filter) explain(*Node) string { return "filter " + logical.Conjunction(f.Conditions) }

// A Project computes the needed columns of a [logical.Project].
type Project struct{ *logical.Project }

func (p *Planner) project(n *logical.Node, op *logical.Project, needed logical.ColumnSet) *Node {
	input := p.input(n, 0, needed)
	properties := input.clone()
	for i, c := range n.Defines {
		if needed[c] {
			properties.alias(c, op.Exprs[i].Column)
			properties.growths[c] = input.growthOf(op.Exprs[i])
		}
	}
	return &Node{Logical: n, Op: &Project{op}, Inputs: []*Node{input}, Needed: needed, Properties: properties}
}

func (*Project) explain(*Node) string { return "" }

// A Union has the rows of both inputs.
type Union struct{ *logical.Union }

func (p *Planner) union(n *logical.Node, op *logical.Union, needed logical.ColumnSet) *Node {
	left := p.input(n, 0, needed)
	right := p.input(n, 1, needed)
	properties := combined(left, right)
	properties.Mixed = properties.Updating && (left.ReadOnce() || right.ReadOnce())
	properties.expiry = expiryOf(left, right)

	// A column keeps a property that it has in both inputs.
	for i, c := range n.Defines {
		l, r := op.Exprs[0][i].Column, op.Exprs[1][i].Column
		offset, isLeftTime := left.times[l]
		other, isRightTime := right.times[r]
		if isLeftTime && isRightTime && offset == other {
			properties.times[c] = offset
		}
		leftLag, isLeftLagging := left.lagOf(op.Exprs[0][i])
		rightLag, isRightLagging := right.lagOf(op.Exprs[1][i])
		if isLeftLagging && isRightLagging {
			properties.lags[c] = max(leftLag, rightLag)
		}
		if bound, ok := left.bounds[l]; ok && bound == right.bounds[r] {
			properties.bounds[c] = bound
		}
	}
	return &Node{Logical: n, Op: &Union{op}, Inputs: []*Node{left, right}, Needed: needed, Properties: properties}
}

func (*Union) explain(*Node) string { return "union" }

// An Unnest repeats each row for each value that a function generates.
type Unnest struct{ *logical.Unnest }

func (p *Planner) unnest(n *logical.Node, op *logical.Unnest, needed logical.ColumnSet) *Node {
	input := p.input(n, 0, needed)
	properties := input.clone()
	position := n.Defines[1]
	properties.Key = append(slices.Clip(properties.Key), position)
	return &Node{Logical: n, Op: &Unnest{op}, Inputs: []*Node{input}, Needed: needed, Properties: properties}
}

func (u *Unnest) explain(*Node) string { return u.Describe() }
