package transforms

import (
	"errors"
	"fmt"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/internal/transforms/tablerows"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/coder"
)

// This file orders the rows of a table by the key under which they are written.
//
// After a [Map] rekeys rows, one row may move away from a key while another row moves to that key. The two changes come
// from different tasks in any order, so an upsert sink could delete the new row along with the old one. An operator
// partitioned by the new key therefore stores the current rows of each key, and emits only the latest row.

// hasOneRowPerKey reports whether deleting a row of c always leaves that row's key with no rows. A key may still have
// rows in several windows, provided that none of those rows can be deleted.
func hasOneRowPerKey(c model.Input) bool {
	_, oneRowPerKey := hasUniqueKeys(c)
	return oneRowPerKey
}

// hasUniqueKeys reports whether c has at most one current row for each key in each window, and whether c also
// satisfies [hasOneRowPerKey].
func hasUniqueKeys(c model.Input) (perWindow, oneRowPerKey bool) {
	deletes := false
	for col := c.Collection(); col != nil; {
		n := col.Producer
		if n.Traits.OneRow {
			deletes = deletes || len(n.Inputs) > 0 && n.Inputs[0].Windowing.Retractions
			return true, !deletes || normalizeStrategy(col.Windowing.Strategy).Windows == nil
		}
		deletes = deletes || !n.Traits.KeepsAll
		inputs := len(n.Inputs)
		if n.Traits.LooksUp {
			inputs = 1
		}
		if !n.Traits.KeepsKeys || inputs != 1 {
			return false, false
		}
		col = n.Inputs[0]
		if n.Traits.Rewindows && normalizeStrategy(col.Windowing.Strategy).Windows != nil {
			return false, false // rows from several windows may now share one window
		}
	}
	return true, true
}

// KeepsKeys declares that a function maps keys one-to-one: rows with equal keys get equal keys, and rows with
// different keys get different keys.
//
//	records := transforms.Map(prices, toRecord, transforms.KeepsKeys())
//
// Sinks that maintain a table by key then need no state to track the rows of each key. If the declaration is false,
// such a sink may lose rows.
func KeepsKeys() model.Option {
	return func(d *model.Definition) { d.Traits.KeepsKeys = true }
}

// LatestRow keeps the latest row of each key of a table: PCollection[KV[K, V]] -> PCollection[KV[K, V]].
//
//	byLocker := transforms.LatestRow(transforms.Map(owners, toLocker))
//
// A [Map] may give several rows the same key, temporarily or permanently. The row with the latest timestamp hides
// the others, and the previous one reappears when it is deleted. Use LatestRow upstream of [Changes] or [AsMap] if
// the consumer identifies rows only by key.
//
// State: the rows of each key, until they are deleted or their window expires.
func LatestRow[K comparable, V any](table model.PCollection[model.KV[K, V]], opts ...model.Option) model.PCollection[model.KV[K, V]] {
	// An invalid input has no windowing. The pipeline then reports only the error of that input.
	if w := windowingOf(table); w == nil || w.TakenBack == nil {
		err := errors.New("input is not a table, so no row replaces another; use transforms.LatestPerKey, or add transforms.Table upstream")
		return model.Add1[model.KV[K, V]](table.Pipeline(), model.Definition{Kind: "LatestRow", Inputs: inputList(table), Err: err, Options: opts})
	}
	edge := rowAdapterFor[model.KV[K, V]]()
	last := addLatestRowByKey(table, edge, "LatestRow", opts, tablerows.KeyAppenderFor(edge.typ), nil)
	if last != nil {
		plan.Annotate(last, plan.ComparesTimestamps{})
	}
	return model.OutputOf[model.KV[K, V]](table.Pipeline(), last, 0)
}

// addLatestRowByKey adds the transforms that emit the latest row of each key in c, and returns the last one. Unless
// sinkKey is nil, the transforms fail if rows keep sharing a key.
func addLatestRowByKey(c model.Input, edge rowAdapter, kind string, opts []model.Option, key tablerows.AppendKeyFunc, sinkKey *tablerows.SinkKey) (last *model.Node) {
	encode, err := coderForType(edge.typ, "row")
	if err != nil {
		err = fmt.Errorf("%w; rekeyed rows may share a key, so they must be kept in state; if their keys are unique, declare that with transforms.KeepsKeys on the transform that assigns them", err)
		return c.Pipeline().Add(model.Definition{Kind: kind, Inputs: inputList(c), Err: err, Options: opts})
	}
	w := preservedWindowing(c)
	inCompositeScope(c, kind, opts, func() {
		selector := tablerows.NewLatestRowSelector(w, encode, sinkKey)
		rows := addKeyed(changesByKey(c, edge, encode, key, 0), selector, model.Definition{Kind: "Rows", Windowing: w, Traits: model.Traits{OneRow: true, KeepsTable: true, Replays: true, Implements: "LatestRow"}})
		last = addRowDecoder(rows, edge, encode, model.Traits{KeepsAll: true, OneRow: true})
	})
	return last
}

// changesByKey turns the updates of a table into changes of the rows of each key.
func changesByKey(c model.Input, edge rowAdapter, encode *coder.Untyped, key tablerows.AppendKeyFunc, side int) model.PCollection[model.KV[string, tablerows.EncodedChange]] {
	return addRowEncodingTransform(c, edge, func(op *engine.Op, next engine.Emit[model.KV[string, tablerows.EncodedChange]]) func(*model.Meta, any) {
		return tablerows.NewCollector(op, encode, key, side, next).AddRow
	})
}

// addRowDecoder adds the transform that decodes rows.
func addRowDecoder(rows model.PCollection[tablerows.EncodedRow], edge rowAdapter, encode *coder.Untyped, traits model.Traits) *model.Node {
	return addRowDecodingTransform(rows, edge, traits, func(r *tablerows.EncodedRow, to any) error {
		_, err := encode.Decode(r.Row, to)
		return err
	})
}
