package engine

import (
	"fmt"

	"github.com/millrace/millrace/internal/state/backend"
	"github.com/millrace/millrace/internal/tables"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/coder"
	"github.com/millrace/millrace/triggers"
)

// newAggregationReceiver returns the Receiver for a windowed aggregation. The choice of operator depends only on the windowing.
func newAggregationReceiver(op *Op, acc aggregator, ports ...portHandler) Receiver {
	w := windowingOf(op.Node)
	if canUseAlignedWindowOp(w) {
		return newAlignedWindowOp(op, w, acc, ports...)
	}
	if isTableStrategy(w.Strategy) {
		return newTableOp(op, w, acc, ports)
	}
	trigger := w.Strategy.Trigger
	if trigger == nil {
		trigger = triggers.Default{}
	}
	return newTriggerOp(op, w, trigger, acc, ports...)
}

// isTableStrategy reports whether each key has one result, which is replaced after each change, and only then.
func isTableStrategy(s model.WindowingStrategy) bool {
	_, firesAlways := s.Trigger.(triggers.Always)
	lifetime := windowLifetime{WindowingStrategy: s}
	return firesAlways && s.Panes == model.Retracting && IsGlobalWindowFn(s.Windows) && !lifetime.emitsUnchangedPanes()
}

// newIndexer returns the indexer for the keys of an aggregation, or nil if they need no indexes. The coder of its panes may
// be nil.
func (a *aggregator) newIndexer(op *Op, keys *backend.Table, panes *coder.Untyped) *tables.Indexer {
	x := &tables.Indexer{Bytes: keys.IndexBytes()}
	switch {
	case a.trees != nil:
		x.Trees = a.trees
	case a.join != nil && panes != nil:
		a.join.Results.Coder, _ = coder.ForType(panes.Type().Elem()) // cannot fail, because the list has a coder
		x.Join = a.join
	case exchangeOf(op.Node).isGroupByKey && windowingOf(op.Node).Retractions:
		values, _ := coder.ForType(a.value.Elem()) // cannot fail, because the GroupByKey has this coder
		x.Lists = new(op.listType(values, tables.ElementAtByReflection))
	default:
		return nil
	}
	return x
}

// listType describes lists whose values o compares to match retractions.
//
//go:noinline
func (o *Op) listType(values *coder.Untyped, at func(list any, i int) any) tables.ListType {
	return tables.ListType{Coder: values, At: at, Fail: func(v any, err error) {
		o.Fail(&o.task.rowMeta, dereference(v), fmt.Errorf("encoding the value to match a retraction: %w", err))
	}}
}

// A firingKey identifies the key whose pane is firing, for error messages.
type firingKey struct {
	keys backend.Keys
	k    backend.Entry
}

// AnyKey returns the key.
func (f firingKey) AnyKey() any { return backend.KeyOf(f.keys, f.k) }

// String returns "", because a pane does not correspond to a single element.
func (firingKey) String() string { return "" }
