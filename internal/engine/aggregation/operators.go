package aggregation

import (
	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/state/backend"
	"github.com/millrace/millrace/internal/tables"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/coder"
	"github.com/millrace/millrace/triggers"
)

// newAggregationReceiver returns the Receiver for a windowed aggregation. The choice of operator depends only on the windowing.
func newAggregationReceiver(op *engine.Op, acc aggregator, ports ...portHandler) engine.Receiver {
	w := engine.WindowingOf(op.Node)
	if engine.FiresAlignedWindows(w) {
		return newAlignedWindowOp(op, w, acc, ports...)
	}
	if engine.IsTableStrategy(w.Strategy) {
		return newTableOp(op, w, acc, ports)
	}
	trigger := w.Strategy.Trigger
	if trigger == nil {
		trigger = triggers.Default{}
	}
	return newTriggerOp(op, w, trigger, acc, ports...)
}

// newIndexer returns the indexer for the keys of an aggregation, or nil if they need no indexes. The coder of its panes may
// be nil.
func (a *aggregator) newIndexer(op *engine.Op, keys *backend.Table, panes *coder.Untyped) *tables.Indexer {
	x := &tables.Indexer{Bytes: keys.IndexBytes()}
	switch {
	case a.trees != nil:
		x.Trees = a.trees
	case a.join != nil && panes != nil:
		a.join.Results.Coder, _ = coder.ForType(panes.Type().Elem()) // cannot fail, because the list has a coder
		x.Join = a.join
	case engine.ExchangeOf(op.Node).IsGroupByKey && engine.WindowingOf(op.Node).Retractions:
		values, _ := coder.ForType(a.value.Elem()) // cannot fail, because the GroupByKey has this coder
		x.Lists = new(op.ListType(values, tables.ElementAtByReflection))
	default:
		return nil
	}
	return x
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

// countUnmatchedValue is CountUnmatchedRetraction for an aggregation. With Discarding panes, a retraction is expected to
// find its value gone.
func countUnmatchedValue(o *engine.Op) {
	if o.Node.Inputs[0].Windowing.Strategy.Panes != model.Discarding {
		o.CountUnmatchedRetraction()
	}
}

// checkNetCount detects an unmatched retraction in an aggregation that subtracts values. Such an aggregation does not
// store its values, so it can see only that a window has had more retractions than elements.
func (a *aggregator) checkNetCount(op *engine.Op, netCount int64) {
	if netCount < 0 && !a.retainsAllValues && a.trees == nil {
		countUnmatchedValue(op)
	}
}

// never marks work that is not scheduled. It is later than MaxTimestamp, because a window can be due at MaxTimestamp.
const never = backend.Never
