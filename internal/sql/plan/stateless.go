package plan

import (
	"context"
	"fmt"
	"slices"
	"unsafe"

	"github.com/millrace/millrace/internal/sql/expr"
	"github.com/millrace/millrace/internal/sql/logical"
	"github.com/millrace/millrace/internal/sql/naming"
	"github.com/millrace/millrace/internal/sql/physical"
	"github.com/millrace/millrace/internal/sql/value"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/transforms"
)

// This file builds the operators that keep no state.

func (b *builder) filter(n *physical.Node, f *physical.Filter) *relation {
	b.filtered = filteredNode{n.Inputs[0], f.Conditions}
	r := b.build(n.Inputs[0])
	for _, c := range f.Conditions {
		r.eval(c) // reports mistakes
	}
	r.where = append(slices.Clip(r.where), f.Conditions...)
	return r
}

func (b *builder) project(n *physical.Node, p *physical.Project) *relation {
	r := b.build(n.Inputs[0])

	// Each use of a pending column evaluates it again, so expensive ones are computed before others build on them.
	isExpensive := func(e *expr.Expr) bool { return r.cost(e)-e.Size() > logical.MaxInlinedCost }
	if slices.ContainsFunc(n.Logical.NeededExprs(p.Exprs, n.Needed), isExpensive) {
		stored := n.Logical.Inputs[0].Needed(n.Logical.NeededFromInput(0, n.Needed))
		r = b.computed(r, stored)
	}

	for i, c := range n.Logical.Defines {
		if e := p.Exprs[i]; n.Needed[c] {
			r.columns[c] = compiledColumn{eval: r.eval(e), cost: r.cost(e), pending: e}
		}
	}
	return r
}

// computed returns a relation that reads the given columns of r, and has nothing pending.
func (b *builder) computed(r *relation, columns []*expr.Expr) *relation {
	if r.input.flow != nil && !b.skipsFailingRows() {
		return relationOfVectors(b.vectors(r, columns), logical.ColumnsOf(columns))
	}
	return relationOf(b.rows(r, layout{}, layout{exprs: columns}), nil, logical.ColumnsOf(columns))
}

// reference reads a shared query, which the first reference builds.
func (b *builder) reference(n *physical.Node, ref *physical.Reference) *relation {
	built := b.sharedIn(b.pipeline).built
	if _, ok := built[ref.Shared]; !ok {
		owner := b
		if view := ref.Query.View; view != "" {
			owner = newBuilder(b.Catalog, b.pipeline, ViewStatement(view), naming.ViewPrefix(view))
		}
		rows := owner.rows(owner.build(ref.Root), layout{}, layout{exprs: ref.Query.Columns()})
		built[ref.Shared] = InputOf(rows, nil)
	}
	r := newRelation(built[ref.Shared])
	r.bind(nil, append(slices.Clip(n.Logical.Defines), n.Logical.Position))
	return r
}

func (b *builder) union(n *physical.Node, u *physical.Union) *relation {
	var rows [2]model.PCollection[Pair]
	var flows flow
	onBatches := b.Transient && !b.skipsFailingRows() && n.IsStatic()
	for side, input := range n.Inputs {
		exprs := n.Logical.NeededExprs(u.Exprs[side], n.Needed)
		r := b.build(input)
		if n.Needed[n.Logical.Position] {
			r.addUnionPosition(n, side)
			exprs = append(exprs, expr.Of(n.Logical.Position))
		}
		if onBatches {
			flows = append(flows, b.vectors(r, exprs)...)
		} else {
			rows[side] = b.rows(r, layout{}, layout{exprs: exprs})
		}
	}
	if onBatches {
		return relationOfVectors(flows, logical.ColumnsOf(n.Logical.Needed(n.Needed)))
	}

	// The inputs of a Flatten must have the same strategy.
	strategy := physical.WhenInputEnds
	if n.Updating {
		strategy = physical.AsTable
	}
	all := transforms.Flatten(inWindows(b, rows[0], strategy), inWindows(b, rows[1], strategy))
	r := relationOf(all, nil, logical.ColumnsOf(n.Logical.Needed(n.Needed)))
	for c, compiled := range r.columns {
		compiled.isOfUnion = true
		r.columns[c] = compiled
	}
	return r
}

func (b *builder) tumble(n *physical.Node, w *physical.Tumble) *relation {
	r := b.build(n.Inputs[0])
	timeOf := r.eval(w.Time)
	spec := w.WindowSpec
	r.columns[n.Logical.Defines[0]] = compiledColumn{cost: r.cost(w.Time), eval: func(p unsafe.Pointer) value.Value {
		t := timeOf(p)
		if !t.Null {
			t.N = spec.LastStart(t.N)
		}
		return t
	}}
	r.addWindowEnd(n.Logical, spec)
	return r
}

func (b *builder) hop(n *physical.Node, w *physical.Hop) *relation {
	input := b.build(n.Inputs[0])
	stored := n.Logical.Inputs[0].Needed(n.Needed)
	start := n.Logical.Defines[0]
	spec := w.WindowSpec
	rows := b.expand(input, stored, []*expr.Expr{w.Time}, func(args value.Row, emit func(value.Row)) {
		t := args.Word(0)
		for s := spec.LastStart(t.N); !t.Null && spec.End(s) > t.N; s = spec.LastStart(s - 1) {
			emit(value.RowOf([]value.Kind{start.Type.Kind}, value.Value{N: s}))
		}
	})
	logic := fmt.Sprint(spec.Size, spec.Slide)
	if spec.IsCalendar() {
		logic = fmt.Sprint(spec.Calendar)
	}
	rows = WithLogic(rows, logic)
	if w.Retimes {
		lastTimestamp := func(kv Pair) model.Timestamp { return model.Timestamp(spec.End(kv.Value.Word(0).N) - 1) }
		rows = transforms.WithTimestamps(unwindowed(b, rows), lastTimestamp, b.names.Named("hop"))
	}
	r := relationOf(rows, logical.ColumnsOf(stored), []*expr.Column{start})
	r.addWindowEnd(n.Logical, spec)
	return r
}

// addWindowEnd computes the column window_end of a window operator from its window_start.
func (r *relation) addWindowEnd(window *logical.Node, spec logical.WindowSpec) {
	start := r.columns[window.Defines[0]]
	r.columns[window.Defines[1]] = compiledColumn{cost: start.cost, eval: func(p unsafe.Pointer) value.Value {
		t := start.eval(p)
		if !t.Null {
			t.N = spec.End(t.N)
		}
		return t
	}}
}

func (b *builder) unnest(n *physical.Node, u *physical.Unnest) *relation {
	input := b.build(n.Inputs[0])
	stored := n.Logical.Inputs[0].Needed(n.Needed)
	args := u.Args
	defines := n.Logical.Defines
	hasPosition := n.Needed[n.Logical.Position] && !u.Copies
	if hasPosition {
		defines = append(slices.Clip(defines), n.Logical.Position)
		if outer := n.Logical.Inputs[0].Position; outer != nil {
			args = append(slices.Clip(args), expr.Of(outer))
		}
	}

	kinds := []value.Kind{defines[0].Type.Kind, value.BigInt, value.Text}
	rows := b.expand(input, stored, args, func(args value.Row, emit func(value.Row)) {
		var start []byte
		if hasPosition {
			start = slices.Grow(generatorPosition(args, len(u.Args)), 16)
		}
		emitValue := func(v, ordinal value.Value) {
			if hasPosition {
				emit(value.RowOf(kinds, v, ordinal, value.Value{S: value.View(AppendOrdinal(start, ordinal.N))}))
			} else {
				emit(value.RowOf(kinds, v, ordinal))
			}
		}

		var count int64
		u.Generate(args, func(v value.Value) {
			count++
			emitValue(v, value.Value{N: count})
		})
		if u.Outer && count == 0 {
			emitValue(value.Null, value.Null)
		}
	})
	rows = WithLogic(rows, u.Name, fmt.Sprint(u.Outer))
	return relationOf(rows, logical.ColumnsOf(stored), defines)
}

// expand returns the stored columns of each row once for each row that the function generates from its arguments.
func (b *builder) expand(r *relation, stored, args []*expr.Expr, generate func(args value.Row, emit func(value.Row))) model.PCollection[Pair] {
	rows := transforms.Do(b.rows(r, layout{exprs: stored}, layout{exprs: args}), func(ctx context.Context, e model.Element[Pair], out transforms.Output[Pair]) error {
		count := 0
		defer b.Interrupt.endSkippedStep()
		generate(e.Value.Value, func(row value.Row) {
			b.Interrupt.checkStep()

			// A series has no limit, and a runner notices cancellation only between elements.
			count++
			if count%(1<<16) == 0 && ctx.Err() != nil {
				failInterrupted()
			}
			out.Emit(Pair{Key: e.Value.Key, Value: row})
		})
		return nil
	}, b.names.Named("expand"))
	return ignoringMeta(rows)
}
