package bind

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"github.com/millrace/millrace/internal/sql/expr"
	"github.com/millrace/millrace/internal/sql/logical"
	"github.com/millrace/millrace/internal/sql/naming"
	"github.com/millrace/millrace/internal/sql/syntax"
	"github.com/millrace/millrace/internal/sql/value"
	"github.com/millrace/millrace/internal/util/lists"
)

// generators lists the functions that return several rows.
var generators = slices.Concat([]string{"unnest", "generate_series"}, elementFunctions, expr.SetFunctionNames())

// elementFunctions lists the generators for the elements of a JSON array.
var elementFunctions = []string{"jsonb_array_elements", "jsonb_array_elements_text", "json_array_elements", "json_array_elements_text"}

// generate returns the node that repeats the rows of n for each value of a function.
func (b *binder) generate(pos syntax.Pos, name string, args []*expr.Expr, n *logical.Node, outer bool) *logical.Node {
	u := &logical.Unnest{Name: name, Args: args, Outer: outer}
	if slices.Contains(elementFunctions, name) {
		u.Args = b.Arguments(pos, name, []value.Type{value.JSON.Type()}, args)
	} else if rows := b.Rows(pos, name, args); rows != nil {
		u.Args = []*expr.Expr{rows}
	}

	var t value.Type
	if name == "generate_series" {
		t = b.series(pos, u)
	} else {
		t = elements(pos, u)
	}
	return logical.Extend(pos, u, n, naming.GeneratedColumns(u, t)...)
}

// elements makes u generate the elements of its argument, and returns their type.
func elements(pos syntax.Pos, u *logical.Unnest) value.Type {
	if len(u.Args) != 1 || u.Args[0].Type.Kind != value.Array && u.Args[0].Type.Kind != value.JSON {
		pos.Fail("%s takes one array or jsonb", u.Name)
	}
	t := value.JSON.Type()
	convert := func(s string) value.Value { return value.Value{S: s} }
	switch {
	case u.Args[0].Type.Kind == value.Array:
		t = u.Args[0].Type.Elem()
		convert = func(s string) value.Value { return value.Nested(t, s) }
	case strings.HasSuffix(u.Name, "_text"):
		t = value.Text.Type()
		convert = expr.JSONText
	}
	u.Generate = func(args value.Row, emit func(value.Value)) {
		if array := args.Get(0); !array.Null {
			for _, s := range value.Members(expr.RequireArray(array.S)) {
				emit(convert(s))
			}
		}
	}
	return t
}

func failZeroStep() {
	value.Fail("the step of generate_series is zero, so it would never end; use another step")
}

func (b *binder) series(pos syntax.Pos, u *logical.Unnest) value.Type {
	if len(u.Args) < 2 || len(u.Args) > 3 {
		pos.Fail("write generate_series(first, last [, step])")
	}
	args := append(b.Common(pos, u.Name, u.Args[:2]...), append(u.Args[2:], expr.Int(1))[0])
	if slices.ContainsFunc(args, func(a *expr.Expr) bool { return a.Type.Kind == value.Numeric }) {
		return b.numericSeries(pos, u, args)
	}
	kind, zone := args[0].Type.Kind, time.UTC
	if kind.IsTime() {
		if kind != value.Timestamp {
			kind, zone = value.TimestampTZ, b.Zone
		}
		u.Args = b.Arguments(pos, u.Name, []value.Type{kind.Type(), kind.Type(), value.Interval.Type()}, args)
	} else {
		u.Args = b.Arguments(pos, u.Name, slices.Repeat([]value.Type{value.BigInt.Type()}, 3), args)
	}
	u.Generate = func(args value.Row, emit func(value.Value)) {
		v, last, step := args.Get(0), args.Get(1), args.Get(2)
		direction := value.Comparer(u.Args[2].Type)(step, value.Value{})
		for more := !v.Null && !last.Null && !step.Null; more && cmp.Compare(v.N, last.N) != direction; {
			if direction == 0 {
				failZeroStep()
			}
			emit(v)
			if kind.IsTime() {
				v = value.AddInterval(v.N, step, zone)
			} else {
				v.N, more = value.AddInts(v.N, step.N)
			}
		}
	}
	return kind.Type()
}

func (b *binder) numericSeries(pos syntax.Pos, u *logical.Unnest, args []*expr.Expr) value.Type {
	t := value.Numeric.Type()
	compare := value.Comparer(t)
	u.Args = b.Arguments(pos, u.Name, []value.Type{t, t, t}, args)
	u.Generate = func(args value.Row, emit func(value.Value)) {
		v := args.Get(0)
		last := args.Get(1)
		step := args.Get(2)
		if v.Null || last.Null || step.Null {
			return
		}
		if value.Sign(step) == 0 {
			failZeroStep()
		}
		for compare(v, last) != value.Sign(step) {
			emit(v)
			v = value.AddNumeric(v, step)
		}
	}
	return t
}

// lateral joins the left side with a function whose arguments may use its columns.
func (b *binder) lateral(t *syntax.Table, left from, outer *scope, keepEmpty bool) from {
	s := &scope{left.entries, outer}
	n := b.generate(t.Pos, t.Function, lists.Map(t.Args, func(e *syntax.Expr) *expr.Expr { return b.scalar(e, s, t.Function) }), left.node, keepEmpty)
	name := cmp.Or(t.Alias.Text, t.Function)
	if slices.Contains(elementFunctions, t.Function) {
		name = "value"
	}
	f := from{entries: []entry{{table: t.Function, name: name, expr: expr.Of(n.Defines[0])}}}
	if expr.ReturnsPairs(t.Function) {
		key, val := b.Pair(t.Pos, t.Function, f.entries[0].expr)
		f.entries = []entry{{table: t.Function, name: "key", expr: key}, {table: t.Function, name: "value", expr: val}}
	}
	if t.Ordinal {
		f.entries = append(f.entries, entry{table: t.Function, name: "ordinality", expr: expr.Of(n.Defines[1])})
	}
	entries := f.aliased(t).entries
	if slices.Contains(elementFunctions, t.Function) && t.Alias.Text != "" && t.Columns == nil { // the alias also names the value
		entries = append(entries, entry{name: t.Alias.Text, expr: entries[0].expr, onlyByName: true})
	}
	return from{node: n, entries: slices.Concat(left.entries, entries)}
}
