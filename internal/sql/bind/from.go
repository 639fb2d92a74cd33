package bind

import (
	"maps"
	"path"
	"slices"
	"strings"

	"github.com/millrace/millrace/internal/sql/aggregate"
	"github.com/millrace/millrace/internal/sql/expr"
	"github.com/millrace/millrace/internal/sql/logical"
	"github.com/millrace/millrace/internal/sql/naming"
	"github.com/millrace/millrace/internal/sql/syntax"
	"github.com/millrace/millrace/internal/util/lists"
)

// A from is a bound item of FROM.
type from struct {
	node    *logical.Node
	entries []entry
	order   []aggregate.SortKey // of a subquery or view
}

// oneRow returns the input of a SELECT without FROM.
func oneRow(pos syntax.Pos) from {
	return from{node: logical.New(pos, &logical.Values{Rows: [][]*expr.Expr{nil}}, nil, nil)}
}

func (b *binder) from(t *syntax.Table, outer *scope) (f from) {
	if t.AsOf != nil {
		t.AsOf.Fail("FOR SYSTEM_TIME AS OF is supported only on the right of JOIN or LEFT JOIN")
	}
	return b.fromItem(t, outer)
}

func (b *binder) fromItem(t *syntax.Table, outer *scope) (f from) {
	if t.Options != nil && (t.Input != nil || slices.Contains(generators, t.Function)) {
		t.Options[0].Name.Fail("%s has no named arguments", t.Function)
	} else if t.Ordinal && !slices.Contains(generators, t.Function) {
		t.Fail("WITH ORDINALITY is supported only for %s", strings.Join(generators, ", "))
	}
	switch {
	case t.Join != nil:
		f = b.join(t, outer)
	case t.Query != nil:
		q := b.query(t.Query, outer, nil)
		b.materialize(&q)
		f = from{q.node, scopeOf(q, "", nil).entries, q.order}
	case t.Input != nil:
		f = b.window(t, outer)
	case slices.Contains(generators, t.Function):
		return b.lateral(t, oneRow(t.Pos), outer, false)
	case t.IsPath || t.Function != "":
		f = b.file(t)
	default:
		f = b.namedTable(t.Name)
	}
	b.spend(t.Pos, 100+len(f.node.Columns))
	return f.aliased(t)
}

func (f from) aliased(t *syntax.Table) from {
	if t.Alias.Text != "" {
		implicit, _ := lists.Partition(f.entries, func(e entry) bool { return e.implicit })
		f.entries, _ = lists.Partition(f.entries, func(e entry) bool { return !e.hidden })
		for i, name := range renamed(lists.Map(f.entries, func(e entry) string { return e.name }), t.Columns) {
			f.entries[i].table, f.entries[i].name = t.Alias.Text, name
			if c := f.entries[i].expr.Column; c != nil {
				c.Name = name
			}
		}
		for _, e := range implicit {
			e.table = t.Alias.Text
			f.entries = append(f.entries, e)
		}
	}
	return f
}

func (b *binder) namedTable(name syntax.Name) from {
	var known []*named
	for w := b.with; w != nil; w = w.outer {
		known = append(known, w.entry)
	}
	for _, key := range slices.Backward(slices.Sorted(maps.Keys(b.relations))) { // lower case first
		known = append(known, b.relations[key])
	}
	i := slices.IndexFunc(known, func(n *named) bool { return name.Matches(n.name) })
	_, unqualified, hasSchema := strings.Cut(name.Text, ".")
	switch {
	case i < 0 && hasSchema && slices.ContainsFunc(known, func(n *named) bool { return n.name == unqualified }):
		name.Fail("table %s does not exist; write %s without the schema", syntax.Quote(name.Text), syntax.Quote(unqualified))
	case i < 0 && b.Files != nil && (len(known) == 0 || strings.ContainsAny(name.Text, "./")):
		name.Fail("table %s does not exist; to read a file, put its path in single quotes", syntax.Quote(name.Text))
	case i < 0:
		name.Fail("table %s does not exist%s", syntax.Quote(name.Text), syntax.Suggest(name.Text, lists.Map(known, func(n *named) string { return n.name })))
	case known[i].table != nil:
		return scanOf(name.Pos, known[i].table, known[i].name)
	}
	q := b.refer(name.Pos, b.view(known[i]))
	return from{q.node, scopeOf(q, known[i].name, nil).entries, q.order}
}

func scanOf(pos syntax.Pos, t logical.Table, alias string) from {
	schema := t.Schema()
	columns := naming.TableColumns(schema)
	f := from{node: logical.New(pos, &logical.Scan{Table: t}, nil, columns)}
	for i, c := range columns {
		isImplicit := i >= schema.Explicit()
		f.entries = append(f.entries, entry{table: alias, name: c.Name, expr: expr.Of(c), hidden: isImplicit, implicit: isImplicit, source: t})
	}
	return f
}

func (b *binder) file(t *syntax.Table) from {
	var table logical.Table
	if b.Files != nil {
		var err error
		table, err = b.Files(t)
		t.Check(err)
	}
	if table == nil && t.IsPath {
		t.Fail("this program cannot read a path as a table; read the file in Go, and pass it with streamsql.From")
	} else if table == nil {
		t.Fail("table function %s is not supported%s", t.Function, syntax.Suggest(t.Function, append([]string{"tumble", "hop", "session", "read_csv", "read_json", "read_parquet"}, generators...)))
	}
	alias, _, _ := strings.Cut(path.Base(table.Schema().Name), ".")
	return scanOf(t.Pos, table, alias)
}
