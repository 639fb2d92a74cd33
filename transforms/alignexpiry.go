package transforms

import (
	"errors"
	"reflect"
	"slices"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/engine/dofn"
	"github.com/millrace/millrace/internal/state/binding"
	"github.com/millrace/millrace/internal/transforms/tablerows"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/coder"
)

// This file keeps the rows of an [ExpiringTable] alive for a join until the watermarks of all the join's inputs
// reach their expiry.
//
// Each table deletes rows according to its own input watermark, so the rows of a faster input could be deleted before
// the matching rows of a slower input arrive. To prevent this, a shuffle upstream of the join receives the changes of
// all inputs, and delays each deletion until the slowest watermark reaches the deletion's timestamp.

// hasRowTTL reports whether the rows of c have a time to live.
func hasRowTTL(c model.Input) bool {
	col := c.Collection()
	return col != nil && collectionHasTTL(col)
}

func collectionHasTTL(c *model.Collection) bool {
	if c.Windowing.TakenBack == nil {
		return false
	}
	n := c.Producer
	inputs := n.Inputs
	if n.Traits.LooksUp {
		inputs = inputs[:1]
	}
	return n.Traits.Expires || slices.ContainsFunc(inputs, collectionHasTTL)
}

// alignExpiry prepares tables a and b for a join. If the rows of both tables expire, it delays each deletion until the
// other table's watermark reaches the deletion's timestamp. The kind and opts arguments are the join's kind and
// options.
func alignExpiry[A, B any](a model.PCollection[A], b model.PCollection[B], kind string, opts []model.Option) (model.PCollection[A], model.PCollection[B]) {
	if !hasRowTTL(a) || !hasRowTTL(b) {
		return a, b
	}
	p, left, right := a.Pipeline(), rowAdapterFor[A](), rowAdapterFor[B]()
	var rows []*model.Node
	inCompositeScope(a, "InStep", p.Beside(kind, " in step", opts), func() { rows = addExpiryAlignment(inputList(a, b), []rowAdapter{left, right}) })
	return model.OutputOf[A](p, rows[0], 0), model.OutputOf[B](p, rows[1], 0)
}

// alignAllExpiry is alignExpiry for any number of collections.
func alignAllExpiry[T any](cs []model.PCollection[T]) []model.PCollection[T] {
	n := 0
	for _, c := range cs {
		if hasRowTTL(c) {
			n++
		}
	}
	if n < 2 {
		return cs
	}
	edge := rowAdapterFor[T]()
	var inputs []model.Input
	var edges []rowAdapter
	for _, c := range cs {
		inputs, edges = append(inputs, c), append(edges, edge)
	}
	out := make([]model.PCollection[T], len(cs))
	inCompositeScope(cs[0], "InStep", nil, func() {
		for i, n := range addExpiryAlignment(inputs, edges) {
			out[i] = model.OutputOf[T](cs[i].Pipeline(), n, 0)
		}
	})
	return out
}

// addExpiryAlignment adds the shuffle that delays deletions. For each input table, it returns the node that outputs
// that table's rows after the shuffle. The join has already checked that the rows are keyed and encodable.
func addExpiryAlignment(cs []model.Input, edges []rowAdapter) (rows []*model.Node) {
	p := cs[0].Pipeline()
	encode := make([]*coder.Untyped, len(cs))
	changes := make([]model.PCollection[model.KV[string, tablerows.EncodedChange]], len(cs))
	var err error
	for i, c := range cs {
		var e error
		if encode[i], e = coder.ForType(edges[i].typ); err == nil {
			err = e
		}
		changes[i] = changesByKey(c, edges[i], encode[i], tablerows.KeyAppenderFor(edges[i].typ), i)
	}
	all := Flatten(changes...)
	impl := tablerows.NewExpiryAligner(encode)
	layout, errCells := binding.Bind(reflect.TypeOf(impl), impl.Cells())
	hash, errKey := hashOf[string]()
	n := p.Add(model.Definition{
		Kind:   "Rows",
		Class:  model.Exchange,
		Detail: layout.String(),
		Spec: dofn.NewKeyedExchange(&dofn.KeyedSpec[string, tablerows.EncodedChange]{Hash: hash, Layout: layout, Calls: func(op *engine.Op, outs [][]any, s binding.Scope) dofn.KeyedCalls[string, tablerows.EncodedChange] {
			return impl.Callbacks(op, s, outs)
		}}),
		Inputs:    inputList(all),
		Windowing: preservedWindowing(cs[0]),
		Traits:    model.Traits{AwaitsTime: true, KeepsTable: true},
		Outputs:   slices.Repeat([]reflect.Type{reflect.TypeFor[tablerows.EncodedRow]()}, len(cs)),
		Err:       errors.Join(err, errCells, errKey),
	})
	for i, c := range cs {
		rows = append(rows, addRowDecoder(model.OutputOf[tablerows.EncodedRow](p, n, i), edges[i], encode[i], model.Traits{KeepsAll: true, OneRow: hasOneRowPerKey(c), Expires: true}))
	}
	return rows
}
