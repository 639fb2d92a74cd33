package timesort

import (
	"iter"
	"slices"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/model"
)

// InstallForOrderByTime adds a sorter to n, which is an OrderByTime with the given order of ties. That may be nil.
func InstallForOrderByTime[K comparable, V any](n *model.Node, compareTies func(a, b V) int) {
	// A side input delays the elements of the backing operator.
	if engine.HasSideInputs(n) {
		return
	}

	install(n, elementHeader[K, V], func(op *engine.Op, consumers []any) func(*model.Meta, K, []V) {
		next := engine.Tee[model.KV[K, V]](consumers)
		var meta model.Meta
		var out model.KV[K, V]
		return func(m *model.Meta, key K, values []V) {
			if compareTies != nil {
				slices.SortStableFunc(values, compareTies)
			}
			cursor := op.Cursor()
			for i := 0; i < len(values) && !op.Failed(); i++ {
				meta = model.Meta{Timestamp: m.Timestamp, Window: m.Window, Pane: model.NoPane}
				out = model.KV[K, V]{Key: key, Value: values[i]}
				next(&meta, &out)
				op.RestoreCursor(cursor)
			}
		}
	})
}

// InstallForInstants adds a sorter to n, which is a GroupByKey in fixed windows of one microsecond, with the default trigger,
// no allowed lateness and no retractions.
func InstallForInstants[K comparable, V any](n *model.Node) {
	headerOf := func(r *engine.Record[K, V]) header[K, V] {
		w := r.Window
		return header[K, V]{hash: r.Hash, key: &r.Key, value: &r.Part, at: w.Start, window: w, mayWait: w.Start == w.MaxTimestamp()}
	}
	install(n, headerOf, func(op *engine.Op, consumers []any) func(*model.Meta, K, []V) {
		next := engine.Tee[model.KV[K, iter.Seq[V]]](consumers)
		var meta model.Meta
		var out model.KV[K, iter.Seq[V]]
		return func(m *model.Meta, key K, values []V) {
			op.Counts.Panes++
			meta = model.Meta{Timestamp: m.Timestamp, Window: m.Window, Pane: model.Pane{Timing: model.OnTime, First: true, Last: true}}
			out = model.KV[K, iter.Seq[V]]{Key: key, Value: slices.Values(slices.Clone(values))}
			next(&meta, &out)
		}
	})
}
