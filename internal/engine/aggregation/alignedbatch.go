package aggregation

import (
	"reflect"
	"slices"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/state/backend"
	"github.com/millrace/millrace/model"
)

// This file emits the panes of a window in element batches, which share a window, pane and timestamp.

// minBatchedPanes is the minimum number of panes for which batched firing is worthwhile.
const minBatchedPanes = 16

// A paneBatch holds panes that alignedWindowOp emits together.
type paneBatch struct {
	out     engine.Elements
	entries []backend.Entry
}

// canFireBatched reports whether the panes of table t may be emitted in batches. The key that produced a pane is known
// only when keys fire one at a time, and an operator that processes single elements may ask for that key's key group
// ([engine.Op.OriginKeyGroup]). Every later operator in the stage must therefore accept batches. Tracing also needs the key, so the
// results of a join are not batched while one of its keys is traced.
func (g *alignedWindowOp) canFireBatched(t *backend.Table) bool {
	if g.op.Node.Traits.Pairs && g.op.IsTracing() {
		return false
	}
	return g.acc.out.fireBatch != nil && t.Len() >= minBatchedPanes && g.keyGroupWatermarks == nil && g.op.IsBatchedToEndOfStage()
}

// fireBatched emits a pane for each key of table t. If t was computed from a running total, that total is passed as the
// last argument and determines the order in which keys fire. Otherwise the last argument is nil.
func (g *alignedWindowOp) fireBatched(w model.Window, pane model.Pane, t *backend.Table, order *slidingTotal) {
	if g.batch == nil {
		g.batch = &paneBatch{engine.Elements{Times: make([]model.Timestamp, engine.MaxBatchLen)}, make([]backend.Entry, 0, engine.MaxBatchLen)}
	}
	r, accs := g.batch, t.Values.(backend.AccumulatorSlab)
	g.meta = model.Meta{Timestamp: w.MaxTimestamp(), Window: w, Pane: pane}
	r.out.Meta, r.out.Times = g.meta, r.out.Times[:min(t.Len(), engine.MaxBatchLen)]
	for i := range r.out.Times {
		r.out.Times[i] = g.meta.Timestamp
	}
	fire := func(entries []backend.Entry) {
		g.currentFiringKey = firingKey{t.Keys, entries[0]}
		g.op.Counts.Panes += int64(len(entries))
		g.op.Enter(&g.meta, &g.currentFiringKey)
		r.out.Times = r.out.Times[:len(entries)]
		g.acc.out.fireBatch(&r.out, &g.currentFiringKey, accs, entries)
	}
	if order != nil {
		for entries := range slices.Chunk(order.keyIndexesInFiringOrder(), engine.MaxBatchLen) {
			if fire(entries); g.op.Failed() {
				return
			}
		}
		return
	}
	entries := r.entries[:0]
	t.Each(func(i backend.Entry) bool {
		if entries = append(entries, i); len(entries) < engine.MaxBatchLen {
			return true
		}
		fire(entries)
		entries = entries[:0]
		return !g.op.Failed()
	})
	if len(entries) > 0 {
		fire(entries)
	}
}

// A joinResultBatch collects the results of a join into element batches. A pane may produce any number of results.
type joinResultBatch struct {
	op         *engine.Op
	collecting bool            // multiResultEmitter appends results to out.Values instead of emitting them
	out        engine.Elements // the first n Values are not emitted yet
	n          int
}

// withBatchEmission sets f.fireBatch if the operator is a join. The results of a CoGroup cannot be batched, because the
// user's function emits them itself and may reuse their memory afterwards.
//
//go:noinline
func (r *joinResultBatch) withBatchEmission(f paneEmitter) paneEmitter {
	if !r.op.Node.Traits.Pairs {
		return f
	}
	fire := f.fire
	f.fireBatch = func(panes *engine.Elements, at *firingKey, accs backend.AccumulatorSlab, entries []backend.Entry) {
		r.collecting, r.out.Meta = true, panes.Meta
		for i := 0; i < len(entries) && !r.op.Failed(); i++ {
			at.k = entries[i]
			fire(&panes.Meta, at.keys, at.k, accs, at.k)
		}
		r.flush()
		r.collecting = false
	}
	return f
}

// flush emits the collected results. It may be called in the middle of a pane.
func (r *joinResultBatch) flush() {
	if r.n == 0 {
		return
	}
	r.out.Times = r.out.Times[:0]
	for range r.n {
		r.out.Times = append(r.out.Times, r.out.Meta.Timestamp)
	}
	at := r.op.Cursor()
	r.op.EmitAcceptedBatch(&r.out)
	r.op.RestoreCursor(at)
	r.n = 0
	reflect.ValueOf(r.out.Values).Clear() // release the memory that the results reference
}
