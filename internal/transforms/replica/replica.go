// Package replica stores a table of a database from the ordered log of its changes. Unlike a table of upserts, it can
// complete a partial row and remove rows whose keys the log does not name, so the source needs no copy of its own.
//
// Invariant: all edits come from one task, in the order of the log. Their timestamps do not decide which one wins.
package replica

import (
	"errors"
	"reflect"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/engine/dofn"
	"github.com/millrace/millrace/internal/state/binding"
	"github.com/millrace/millrace/internal/transforms/tablerows"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/coder"
	"github.com/millrace/millrace/model/state"
	"github.com/millrace/millrace/transforms"
	"github.com/millrace/millrace/triggers"
	"github.com/millrace/millrace/windowing"
)

// A Kind is the operation of an edit. The values are a stored format.
type Kind uint8

const (
	// Insert, Update and Delete fail if they contradict the stored rows.
	Insert Kind = iota + 1
	Update
	Delete
	// Put and DeleteIfPresent precede a reread, so the stored rows may be outdated.
	Put
	DeleteIfPresent
	// Truncate deletes all rows.
	Truncate
	// Confirm is a row of a reread. DeleteUnconfirmed ends the reread, and deletes the rows that it has not found.
	Confirm
	DeleteUnconfirmed
)

// An Edit is an entry of the log. R is the type of encoded rows and keys.
type Edit[R ~string] struct {
	Kind Kind
	Row  R
	// Omitted has the columns that keep their stored values.
	Omitted []int
	// Generation is a positive number that identifies the reread of Confirm and DeleteUnconfirmed. It is otherwise 0.
	Generation int64
}

func (e *Edit[R]) appliesToAllRows() bool { return e.Kind == Truncate || e.Kind == DeleteUnconfirmed }

// A Format interprets rows and keys.
type Format[R ~string] interface {
	// Complete returns a row with the stored values of its omitted columns.
	Complete(row, stored R, omitted []int) R
	// Mismatch returns the error for an edit that contradicts the stored rows.
	Mismatch(key R, isStored bool) error
}

var asTable = model.WindowingStrategy{Windows: windowing.Global{}, Trigger: triggers.Always{}, Panes: model.Retracting, Timestamps: model.Latest}

// Table returns the current rows, like [transforms.UpsertTable].
func Table[R ~string](edits model.PCollection[model.KV[R, Edit[R]]], format Format[R], opts ...model.Option) (out model.PCollection[model.KV[R, R]]) {
	p := edits.Pipeline()
	p.InScope(p.ScopeName("UpsertTable", opts), func() {
		out = model.Add1[model.KV[R, R]](p, definition(transforms.Window(edits, asTable, columnsOf(opts)), format))
	})
	return out
}

// columnsOf returns an option with only the names of columns, by which traces and inspection parse keys and show rows.
func columnsOf(opts []model.Option) model.Option {
	var described model.Definition
	for _, o := range opts {
		o(&described)
	}
	return func(d *model.Definition) {
		d.KeyColumns = described.KeyColumns
		d.ValueColumns = described.ValueColumns
	}
}

func definition[R ~string](edits model.PCollection[model.KV[R, Edit[R]]], format Format[R]) model.Definition {
	d := model.Definition{Kind: "Rows", Class: model.Exchange, Inputs: []model.Input{edits}, Traits: model.Traits{KeepsKeys: true, OneRow: true, Replays: true}}
	input := edits.Collection()
	if input == nil { // the pipeline has its error
		return d
	}

	d.KeyColumns = input.Producer.KeyColumns
	d.ValueColumns = input.Producer.ValueColumns

	d.Windowing = new(*input.Windowing)
	d.Windowing.Assigned = true
	d.Windowing.Grouped = true
	d.Windowing.Retractions = true
	d.Windowing.TakenBack = input.Windowing

	cell := state.NewValue[tablerows.Row[R]]("row")
	layout, bindErr := binding.Bind(reflect.TypeFor[operator[R]](), []state.Cell{cell})
	hash, hashErr := coder.HashOf[R]()
	d.Err = errors.Join(bindErr, hashErr)
	d.Detail = layout.String()
	exchange := dofn.NewKeyedExchange(&dofn.KeyedSpec[R, Edit[R]]{
		Hash: hash, Layout: layout,
		Calls: func(op *engine.Op, outs [][]any, s binding.Scope) dofn.KeyedCalls[R, Edit[R]] {
			o := &operator[R]{op: op, format: format, cell: cell, scope: s}
			o.replace, o.emit = tablerows.NewRowReplacer(op, engine.Tee[model.KV[R, R]](outs[0]))
			if len(outs) > 1 {
				o.replace = withVersions(o.replace, engine.Tee[model.KV[R, *R]](outs[1]))
			}
			return dofn.KeyedCalls[R, Edit[R]]{Process: o.process, Sweep: o.sweep, Replay: o.replay, Packed: o, PackedType: reflect.TypeFor[tablerows.Row[R]]()}
		},
	})
	exchange.NewSender = func(op *engine.Op, port int) any {
		return engine.NewBroadcastingSender(op, port, hash, (*Edit[R]).appliesToAllRows)
	}
	d.Spec = exchange
	return d
}
