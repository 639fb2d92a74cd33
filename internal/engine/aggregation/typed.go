package aggregation

import (
	"reflect"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/engine/internal/prefetch"
	"github.com/millrace/millrace/internal/state/backend"
	"github.com/millrace/millrace/internal/tables"
	"github.com/millrace/millrace/model"
)

// This file contains the generic code of aggregations, which is instantiated for each key, accumulator, value and
// result type. It looks up keys, adds values to accumulators and turns accumulators into panes. The rest is in
// alignedWindowOp, triggerOp and tableOp, which handle only table indexes.

// To limit binary size and compile time, code that does not touch a key or value per element should not be generic.
// TestFunctions in package transforms checks the number of functions instantiated per transform; add a line to its
// table for each new transform.

// This file uses plain functions instead of interface methods, because Go compiles two copies of each generic method
// that is called through an interface.

// An aggregator is the type-erased interface through which an aggregation handles keys and accumulators.
type aggregator struct {
	keys      backend.Keys            // empty prototype for key indexes
	accs      backend.AccumulatorSlab // empty prototype for accumulator slabs
	value     reflect.Type
	out       paneEmitter
	tables    tableOps // used only by alignedWindowOp
	paneCodec paneCodec
	// retainsAllValues is set if an accumulator retains all of its values.
	retainsAllValues   bool
	reusesAccumulators bool // see backend.AccumulatorOps
	// trees is set for a combine that recomputes its results after a retraction, and join for a join.
	trees *tables.TreeCombiner
	join  *tables.Joiner
}

// newAggregator returns an aggregator without tableOps.
//
//go:noinline
func newAggregator[K comparable, A any](fold *backend.AccumulatorOps[A], out paneEmitter) aggregator {
	return aggregator{
		keys:               new(backend.Index[K]),
		accs:               backend.NewSlab(fold),
		value:              reflect.TypeFor[A](),
		out:                out,
		paneCodec:          paneCodec{typ: out.paneType},
		reusesAccumulators: fold.Reuses,
	}
}

// A paneEmitter emits panes. It may read an accumulator during the call only, unless it emits a copy.
type paneEmitter struct {
	// fire emits the pane for the key at index k and the accumulator at index a.
	fire func(m *model.Meta, keys backend.Keys, k backend.Entry, accs backend.AccumulatorSlab, a backend.Entry)
	// fireBatch emits one pane for each of the given entries, which index both f.keys and accs. All panes share the Meta
	// of the out argument. It sets f.k to the current key before calling user code. The field is nil if panes must be
	// fired one at a time.
	fireBatch func(out *engine.Elements, f *firingKey, accs backend.AccumulatorSlab, entries []backend.Entry)
	// buildPane builds a pane that may later be retracted, and emitPane emits the pane or its retraction. If spare is not
	// nil, it is an unused pane that buildPane may overwrite.
	buildPane func(keys backend.Keys, k backend.Entry, accs backend.AccumulatorSlab, a backend.Entry, spare any) (pane any)
	emitPane  func(m *model.Meta, pane any)
	// paneType is the type that the result of buildPane points to.
	paneType reflect.Type
}

// singleResultEmitter returns a paneEmitter whose panes consist of one key and result.
//
//go:noinline
func singleResultEmitter[K comparable, A, O any](next engine.Emit[model.KV[K, O]], result func(*A) O) paneEmitter {
	var out model.KV[K, O]
	return paneEmitter{
		fire: func(m *model.Meta, keys backend.Keys, k backend.Entry, accs backend.AccumulatorSlab, a backend.Entry) {
			out.Key, out.Value = *keys.(*backend.Index[K]).At(k), result(accs.(*backend.Slab[A]).At(a))
			next(m, &out)
		},
		buildPane: func(keys backend.Keys, k backend.Entry, accs backend.AccumulatorSlab, a backend.Entry, spare any) any {
			pane, ok := spare.(*model.KV[K, O])
			if !ok {
				pane = new(model.KV[K, O])
			}
			pane.Key, pane.Value = *keys.(*backend.Index[K]).At(k), result(accs.(*backend.Slab[A]).At(a))
			return pane
		},
		emitPane: func(m *model.Meta, pane any) { next(m, pane.(*model.KV[K, O])) },
		paneType: reflect.TypeFor[model.KV[K, O]](),
	}
}

// multiResultEmitter returns a paneEmitter whose panes consist of the elements emitted by call.
//
//go:noinline
func multiResultEmitter[K comparable, A, O any](op *engine.Op, next engine.Emit[O], call func(k K, acc *A, emit func(O))) paneEmitter {
	var meta *model.Meta
	var out O
	var results []O
	pairs := &joinResultBatch{op: op}
	emit := func(o O) {
		if pairs.collecting {
			if results == nil {
				results = make([]O, engine.MaxBatchLen)
				pairs.out.Values = results
			}
			results[pairs.n] = o
			if pairs.n++; pairs.n == engine.MaxBatchLen {
				pairs.flush()
			}
			return
		}
		out = o
		at := op.Cursor()
		next(meta, &out)
		op.RestoreCursor(at)
	}
	return pairs.withBatchEmission(paneEmitter{
		fire: func(m *model.Meta, keys backend.Keys, k backend.Entry, accs backend.AccumulatorSlab, a backend.Entry) {
			meta = m
			call(*keys.(*backend.Index[K]).At(k), accs.(*backend.Slab[A]).At(a), emit)
		},
		buildPane: func(keys backend.Keys, k backend.Entry, accs backend.AccumulatorSlab, a backend.Entry, spare any) any {
			pane, ok := spare.(*[]O)
			if !ok {
				pane = new([]O)
			}
			*pane = nil // a table may still hold a copy of the slice
			call(*keys.(*backend.Index[K]).At(k), accs.(*backend.Slab[A]).At(a), func(o O) { *pane = append(*pane, o) })
			return pane
		},
		emitPane: func(m *model.Meta, pane any) {
			for i := range *pane.(*[]O) {
				next(m, &(*pane.(*[]O))[i])
			}
		},
		paneType: reflect.TypeFor[[]O](),
	})
}

// tableOps holds the bulk operations on keys and accumulators. They are generic because interface calls would be too
// slow.
type tableOps struct {
	// merge merges each accumulator of the source table into the destination table's accumulator for the same key. If the
	// placed slice is not nil, placed[i] is set to the destination index of the key at source index i.
	merge func(into, from *backend.Table, placed []backend.Entry)
	// unmerge subtracts accumulator from[i] from accumulator into[j]. It is nil if the combiner does not support
	// this.
	unmerge func(into backend.AccumulatorSlab, j backend.Entry, from backend.AccumulatorSlab, i backend.Entry)
	// checkedUnmerger is the combiner, if it implements that interface.
	checkedUnmerger CheckedUnmerger
	// copyAccumulator copies the accumulator at index i of the source table into accs. It returns the index of the
	// accumulator's key in the destination table. The copy has the same index in accs.
	copyAccumulator func(to *backend.Table, accs backend.AccumulatorSlab, from *backend.Table, i backend.Entry) backend.Entry
}

// tableOpsFor returns the tableOps for keys K and accumulators A. It is not inlined, for the same reason as alignedWindowBatchHandler.
//
//go:noinline
func tableOpsFor[K comparable, A any](fold *backend.AccumulatorOps[A]) tableOps {
	return tableOps{
		merge: func(into, from *backend.Table, targets []backend.Entry) {
			keys, accs := into.Keys.(*backend.Index[K]), into.Values.(*backend.Slab[A])
			fromKeys, fromAccs := from.Keys.(*backend.Index[K]), from.Values.(*backend.Slab[A])
			for i := range backend.Entry(from.Len()) { // entries are never removed individually from these tables
				j, isNew := keys.FindOrInsert(fromKeys.Hash(i), fromKeys.At(i))
				if !into.PrepareForUpdate(j, isNew) {
					fold.Init(accs.At(j))
				}
				fold.Merge(accs.At(j), fromAccs.At(i))
				if targets != nil {
					targets[i] = j
				}
			}
		},
		copyAccumulator: func(to *backend.Table, accs backend.AccumulatorSlab, from *backend.Table, i backend.Entry) backend.Entry {
			keys := from.Keys.(*backend.Index[K])
			j, isNew := to.Keys.(*backend.Index[K]).FindOrInsert(keys.Hash(i), keys.At(i))
			to.PrepareForUpdate(j, isNew)
			*accs.(*backend.Slab[A]).At(j) = *from.Values.(*backend.Slab[A]).At(i)
			return j
		},
	}
}

// A portHandler feeds the batches of one input port to the operator of an aggregation.
type portHandler struct {
	feedAlignedWindowOp func(*alignedWindowOp, any)
	feedTriggerOp       func(*triggerOp, any)
	feedTableOp         func(*tableOp, any)
}

// alignedWindowBatchHandler returns the alignedWindowOp handler for records with values of type P. The handler accumulates values
// with add, and passes dropped records to drop if that is not nil.
//
// This function must not be inlined. Inlining would copy the returned closure, and the compiler does not inline the
// calls within such a copy.
//
//go:noinline
func alignedWindowBatchHandler[K comparable, A, P any](add func(into *A, part *P), drop engine.DroppedElementEmitter) func(*alignedWindowOp, any) {
	late := &slowPathRecord{drop: drop, add: func(t *backend.Table, row any, start accumulatorInit) backend.Entry {
		r := row.(*engine.Record[K, P])
		i, isNew := t.Keys.(*backend.Index[K]).FindOrInsert(r.Hash, &r.Key)
		add(start(t, i, t.PrepareForUpdate(i, isNew)).(*backend.Slab[A]).At(i), &r.Part)
		return i
	}}
	return func(g *alignedWindowOp, batch any) {
		rows := batch.(*engine.Records[engine.Record[K, P]]).Rows
		var last *backend.Table
		var keys *backend.Index[K]
		var accs *backend.Slab[A]
		for i := range rows {
			if g.op.Failed() {
				return
			}
			if i%prefetch.BatchLen == 0 {
				g.prefetch(batch, i)
			}
			r := &rows[i]
			g.op.SetCurrentRecord(r.Window, r)
			t := g.tableForSlice(r.Window, r.N)
			if t == nil {
				late.row, last = r, nil
				g.addSlowPathRecord(r.Window, r.N, late)
				continue
			}
			if t != last {
				last, keys, accs = t, t.Keys.(*backend.Index[K]), t.Values.(*backend.Slab[A])
			}
			j, isNew := keys.FindOrInsert(r.Hash, &r.Key)
			if !t.PrepareForUpdate(j, isNew) {
				accs.Start(j)
			}
			add(accs.At(j), &r.Part)
		}
	}
}

// newPortHandler is like alignedWindowBatchHandler for all operators, given the result of that or nil. It applies
// retractions with remove, which is nil if the input has none.
//
//go:noinline
func newPortHandler[K comparable, A, P any](add, remove func(into *A, part *P), drop engine.DroppedElementEmitter, feedAlignedWindowOp func(*alignedWindowOp, any)) portHandler {
	h := portHandler{feedAlignedWindowOp: feedAlignedWindowOp}
	h.feedTableOp = func(t *tableOp, batch any) {
		b := batch.(*engine.Records[engine.Record[K, P]])
		keys := t.keys.Keys.(*backend.Index[K])
		accs := t.rows.Accs.(*backend.Slab[A])
		t.beginBatch(batch, &b.Updates, len(b.Rows))
		for i := range b.Rows {
			if i == t.nextBoundary && !t.crossBoundary(i) {
				return
			}
			r := &b.Rows[i]
			k, isNew := keys.FindOrInsert(r.Hash, &r.Key)
			switch t.admit(k, isNew, r, r.N, r.At, drop) {
			case actionAdd:
				add(accs.At(k), &r.Part)
			case actionRemove:
				remove(accs.At(k), &r.Part)
			case actionAddToIndex:
				add(accs.At(k), &r.Part)
				t.rows.AddToIndex(k, t.port)
			case actionRemoveFromIndex:
				t.rows.RemoveFromIndex(k, t.port, &r.Part)
			}
		}
		t.endUpdate()
	}
	h.feedTriggerOp = func(g *triggerOp, batch any) {
		b := batch.(*engine.Records[engine.Record[K, P]])
		keys, accs := g.keys.Keys.(*backend.Index[K]), g.accs.(*backend.Slab[A])
		parts := g.windows.preMergeAccs
		to, update, updates := 0, false, b.Updates.Runs
		for i := range b.Rows {
			if update && i == to {
				g.finishAtomicUpdate()
				update = false
			}
			if !update && g.op.StopsBefore(batch, i) {
				return
			}
			if i == to {
				to, g.atomicUpdateTime, update = engine.NextUpdateOrPlainRange(&updates, i, len(b.Rows))
			}
			if g.op.Failed() {
				return
			}
			if i%prefetch.BatchLen == 0 {
				g.prefetch(batch, i)
			}
			r := &b.Rows[i]
			if g.slices != nil && g.slices.take(slicedRecord{r.Hash, r.Window, r.At, r}) {
				continue
			}
			g.op.SetCurrentRecord(r.Window, r)
			k, isNew := keys.FindOrInsert(r.Hash, &r.Key)
			known := g.keys.PrepareForUpdate(k, isNew)
			if !update {
				o := g.admitToSession(r.Window, k, r.N)
				if o == nil {
					o = g.admitToDelayedPane(r.Window, k, r.N, r.At)
				}
				if o != nil {
					add(accs.At(o.acc), &r.Part)
					g.evictExcess()
					continue
				}
			}
			o, reason := g.admitElement(r.Window, k, known, r.N, r.At)
			g.op.SetCurrentRecord(r.Window, r) // set the record again, because admitElement may have fired a merged window
			if o == nil {
				g.op.Counts.DroppedRetractions += max(-r.N, 0)
				g.op.ReportDroppedRecord(r, g.watermark)
				if drop != nil {
					drop(r, g.lastWindow, g.watermark, reason)
				}
				continue
			}
			switch hasIndex := g.indexer != nil && g.prepareIndex(k, o, r.N); {
			case r.N >= 0:
				if add(accs.At(o.acc), &r.Part); hasIndex {
					g.addToIndex(k, o)
				}
			case hasIndex:
				g.removeFromIndex(k, o, &r.Part)
			default:
				remove(accs.At(o.acc), &r.Part)
			}
			if parts != nil && parts.currentAccumulator != 0 {
				fold := add
				if r.N < 0 {
					fold = remove
				}
				fold(parts.AccumulatorSlab.(*backend.Slab[A]).At(parts.currentAccumulator), &r.Part)
			}
			if update {
				g.afterAtomicUpdateElement(k)
				continue
			}
			g.afterElement(k)
			g.evictExcess()
		}
		if update {
			g.finishAtomicUpdate()
		}
	}
	return h
}
