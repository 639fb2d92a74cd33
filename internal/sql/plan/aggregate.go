package plan

import (
	"fmt"
	"slices"
	"unsafe"

	"github.com/millrace/millrace/internal/sql/aggregate"
	"github.com/millrace/millrace/internal/sql/expr"
	"github.com/millrace/millrace/internal/sql/logical"
	"github.com/millrace/millrace/internal/sql/naming"
	"github.com/millrace/millrace/internal/sql/physical"
	"github.com/millrace/millrace/internal/sql/value"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/transforms"
)

func (b *builder) aggregate(n *physical.Node, a *physical.Aggregate) *relation {
	if b.runsOnBatches(a.Mode) {
		return b.aggregateBatches(n, a)
	}
	input := n.Inputs[0]
	combiner, args, optional := a.Combined.Combiner()
	arguments := layout{exprs: args, optional: optional, isNotRetained: !input.Updating && areWords(slices.Concat(args, optional)...)}
	rows := b.rows(b.build(input), layout{exprs: a.Keys, isKey: true}, arguments)
	rows = inWindows(b, rows, a.Strategy)
	if a.Group.Always {
		rows = transforms.Flatten(rows, inWindows(b, b.seed(input), a.Strategy))
	}
	if a.Group.EmptySets != nil {
		rows = transforms.Flatten(rows, inWindows(b, b.seedEmptySets(a.Group, input), a.Strategy))
	}

	b.shuffles = true
	opts := append(b.names.Aggregate(a, input), showing(a.Keys, logical.References(a.CallColumns)))
	if a.DropsLateRows() {
		opts = append(opts, b.lateRows(a.Keys, args)...)
	}
	results := transforms.CombinePerKey(rows, func() model.Combiner[value.Row, aggregate.Accumulator, value.Row] { return combiner }, opts...)
	r := relationOf(results, a.KeyColumns, a.CallColumns)
	b.recordAggregates(results.Collection().Producer, a.Calls)
	if naming.OmitsCalls(a) {
		describeArguments(results.Collection().Producer, slices.Concat(args, optional))
	}

	r.restoreKeys(a)
	if a.Windows != nil {
		b.addWindowBounds(r, results, a.Windows)
	}
	return r
}

// seed returns the row that gives an aggregation without keys a result even if its input is empty.
func (b *builder) seed(input *physical.Node) model.PCollection[Pair] {
	seed := transforms.CreateList(b.pipeline, []Pair{{Value: aggregate.Seed}}, b.names.EmptyInput(), naming.DerivedRevision(""))
	b.operatorOf(checked(seed).Collection().Producer).Constant = true
	if input.Updating { // only the consumers of tables can be rebuilt
		seed = transforms.Table(seed, b.names.EmptyTable(), naming.DerivedRevision(""))
	}
	return seed
}

// emptySetKeys returns the key of each grouping set without keys.
func emptySetKeys(g *logical.Group) (keys []value.Row) {
	kinds := slices.Repeat([]value.Kind{value.BigInt}, len(g.Keys))
	key := slices.Repeat([]value.Value{value.Null}, len(g.Keys))
	for _, number := range g.EmptySets {
		key[len(key)-1] = value.Value{N: number}
		keys = append(keys, value.RowOf(kinds, key...))
	}
	return keys
}

// seedEmptySets is like seed, for the grouping sets without keys.
func (b *builder) seedEmptySets(g *logical.Group, input *physical.Node) model.PCollection[Pair] {
	var rows []Pair
	for _, key := range emptySetKeys(g) {
		rows = append(rows, Pair{Key: key, Value: aggregate.Seed})
	}

	inputName, tableName := b.names.EmptySets(naming.Digest(fmt.Sprint(len(g.Keys), g.EmptySets)))
	seed := transforms.CreateList(b.pipeline, rows, inputName, naming.DerivedRevision(""))
	b.operatorOf(checked(seed).Collection().Producer).Constant = true
	if input.Updating {
		seed = transforms.Table(seed, tableName, naming.DerivedRevision(""))
	}
	return seed
}

// restoreKeys makes r read a value of the group instead of each key that is stored in a normalized form.
func (r *relation) restoreKeys(a *physical.Aggregate) {
	scale := len(a.Calls)
	for i, c := range a.KeyColumns {
		if c.Type.Kind == value.Numeric {
			r.restoreScale(c, scale)
		}
		if physical.NeedsScale(c.Type) {
			scale++
		}
		if spelled := slices.Index(a.Combined.Spelled, a.Keys[i]); spelled >= 0 {
			r.restoreSpelling(c, len(a.Combined.Calls)+spelled)
		}
	}
}

// restoreSpelling reads a key from the result at the given position. A group of an earlier release has no such result.
func (r *relation) restoreSpelling(c *expr.Column, position int) {
	column := r.columns[c]
	key := column.eval
	column.eval = func(p unsafe.Pointer) value.Value {
		if v := (*Pair)(p).Value.GetOptional(position); !v.Null {
			return v
		}
		return key(p)
	}
	r.columns[c] = column
}

// restoreScale gives a numeric key its trailing zeros. If its type has no scale, the result at the given position has it.
func (r *relation) restoreScale(c *expr.Column, position int) {
	key := r.columns[c].eval
	r.columns[c] = compiledColumn{eval: func(p unsafe.Pointer) value.Value {
		v := key(p)
		if v.Null {
			return v
		}
		scale := int64(c.Type.Scale)
		if c.Type.Precision == 0 {
			scale = (*Pair)(p).Value.Word(position).N
		}
		return value.Round(v, max(scale, int64(v.Aux)), value.HalfUp)
	}}
}

// A windowedPair starts with its Pair, so that the columns of the Pair can be read from it.
type windowedPair struct {
	Row    Pair
	Window model.Window
}

// addWindowBounds makes r read the columns of a window operator from the windows of the results.
func (b *builder) addWindowBounds(r *relation, results model.PCollection[Pair], window *logical.Node) {
	withWindow := func(e model.Element[Pair]) windowedPair { return windowedPair{e.Value, e.Window} }
	r.input = InputOf(checked(transforms.MapElement(results, withWindow, b.names.Named("window bounds"))), nil)
	r.columns[window.Defines[0]] = compiledColumn{eval: func(p unsafe.Pointer) value.Value {
		return value.Value{N: int64((*windowedPair)(p).Window.Start)}
	}}
	r.columns[window.Defines[1]] = compiledColumn{eval: func(p unsafe.Pointer) value.Value {
		return value.Value{N: int64((*windowedPair)(p).Window.End)}
	}}
}
