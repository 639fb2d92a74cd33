package timesort

import (
	"slices"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/model"
)

// Ties describes how OrderByTime emits the values of a key that have the same timestamp and window.
type Ties[V any] struct {
	// Compare, if not nil, orders them. They otherwise keep their order of arrival.
	Compare func(a, b V) int
	// merge, if not nil, folds them into one value.
	merge func(a, b V) V
}

// Resolve returns the values to emit. It modifies its argument.
func (t *Ties[V]) Resolve(values []V) []V {
	if t.Compare != nil {
		slices.SortStableFunc(values, t.Compare)
	}
	if t.merge == nil || len(values) < 2 {
		return values
	}
	for _, v := range values[1:] {
		values[0] = t.merge(values[0], v)
	}
	return values[:1]
}

// InstallForOrderByTime adds a sorter to n, which is an OrderByTime whose backing operator also uses the given ties. It
// completes them if n has the annotation [plan.MergesTies]. It calls configure once that operator has been built for a task.
func InstallForOrderByTime[K comparable, V any](n *model.Node, ties *Ties[V], configure func(*engine.Op)) {
	ties.merge, _ = plan.TieMergerOf(n).(func(a, b V) V)

	// A side input delays the elements of the backing operator.
	if engine.HasSideInputs(n) {
		return
	}

	x := engine.ExchangeOf(n)
	newBacking := x.NewReceiver
	x.NewReceiver = func(op *engine.Op, outs [][]any) engine.Receiver {
		s := newSorter(op, newBacking(op, outs))
		configure(op)
		records := newTypedRecords[K, V](s)
		records.emit = newEmit[K](op, outs[0], ties)
		s.records = records
		return s
	}
}

func newEmit[K comparable, V any](op *engine.Op, consumers []any, ties *Ties[V]) func(*model.Meta, K, []V) {
	next := engine.Tee[model.KV[K, V]](consumers)
	var meta model.Meta
	var out model.KV[K, V]
	return func(m *model.Meta, key K, values []V) {
		values = ties.Resolve(values)
		cursor := op.Cursor()
		for i := 0; i < len(values) && !op.Failed(); i++ {
			meta = model.Meta{Timestamp: m.Timestamp, Window: m.Window, Pane: model.NoPane}
			out = model.KV[K, V]{Key: key, Value: values[i]}
			next(&meta, &out)
			op.RestoreCursor(cursor)
		}
	}
}
