package engine

import (
	"time"

	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/triggers"
	"github.com/millrace/millrace/windowing"
)

// This file classifies windowing strategies. The senders of an exchange, its receiver and the runners must agree on
// these classes, because they determine the type of the records.

// WindowingOf returns the windowing of an aggregation's input, with Retractions set if any input has retractions.
//
//go:noinline
func WindowingOf(n *model.Node) *model.Windowing {
	w := *n.Inputs[0].Windowing
	for _, c := range n.Inputs[1:] {
		w.Retractions = w.Retractions || c.Windowing.Retractions
	}
	return &w
}

// FiresAlignedWindows reports whether an aggregation over w fires all keys of a window together, under the default
// trigger and without retractions.
func FiresAlignedWindows(w *model.Windowing) bool {
	s := &w.Strategy
	if s.Trigger != nil {
		if _, ok := s.Trigger.(triggers.Default); !ok {
			return false
		}
	}
	if _, merging := s.Windows.(model.MergingWindowFn); merging && !w.Grouped {
		return false
	}
	return s.Panes != model.Retracting && s.Closing == model.IfNotEmpty && s.Timestamps == model.EndOfWindow && !w.Retractions
}

// UsesCombinerLifting reports whether a combine over w uses combiner lifting, that is, pre-aggregates before the exchange. This
// requires the default trigger and non-merging windows: other triggers must see every element, and merged window
// bounds depend on all elements.
func UsesCombinerLifting(w *model.Windowing) bool { return FiresAlignedWindows(w) }

// IsLifted reports whether node n pre-aggregates before the exchange. A node with a dropped-elements output is
// not lifted, because that output needs the individual elements.
//
//go:noinline
func IsLifted(n *model.Node) bool {
	return len(n.Outputs) == 1 && FiresAlignedWindows(WindowingOf(n))
}

// EmitsSinglePane reports whether every window of w emits exactly one pane, at its end. SpreadHotKeys requires this for
// joins.
func EmitsSinglePane(w *model.Windowing) bool {
	return UsesCombinerLifting(w) && w.Strategy.Lateness == 0
}

// IsTableStrategy reports whether each key has one result, which is replaced after each change, and only then.
func IsTableStrategy(s model.WindowingStrategy) bool {
	_, firesAlways := s.Trigger.(triggers.Always)
	lifetime := WindowLifetime{WindowingStrategy: s}
	return firesAlways && s.Panes == model.Retracting && IsGlobalWindowFn(s.Windows) && !lifetime.EmitsUnchangedPanes()
}

// FiresOnlyOnChanges reports whether each change causes a pane, and nothing else does.
func FiresOnlyOnChanges(s model.WindowingStrategy) bool {
	_, firesAlways := s.Trigger.(triggers.Always)
	lifetime := WindowLifetime{WindowingStrategy: s}
	return firesAlways && !lifetime.EmitsUnchangedPanes()
}

// These limits are numbers of windows per element.
const (
	minWindowsForSlices       = 4
	minWindowsForLargeBatches = 64
	maxWindowsForLargeBatches = 4096 // with more, a batch of different keys would delay checkpoints too long
)

// EarlySlicing returns the WindowFn of op if op is a combine whose elements are sent with their slices.
func EarlySlicing(op *Op) (windowing.Sliding, bool) {
	s, ok := slicedWindowFn(op.Node)
	return s, ok && op.task.cfg.BatchesInMemory && op.task.cfg.Inspector == nil
}

func slicedWindowFn(n *model.Node) (s windowing.Sliding, ok bool) {
	if n.Class != model.Exchange || len(n.Inputs) != 1 {
		return s, false
	}
	w := WindowingOf(n)
	s, ok = w.Strategy.Windows.(windowing.Sliding)
	return s, ok && ExchangeOf(n).LiftedBatch != nil && s.Size/minWindowsForSlices >= s.Every &&
		!w.Assigned && !w.Retractions && w.Strategy.Timestamps == model.EndOfWindow && !FiresAlignedWindows(w)
}

// CostsPerBatch reports whether most of the work of n is done once for each key of a batch, so that smaller batches
// would make each element more expensive.
func CostsPerBatch(n *model.Node) bool {
	s, ok := slicedWindowFn(n)
	return ok && s.Size/s.Every >= minWindowsForLargeBatches && s.Size/s.Every <= maxWindowsForLargeBatches && FiresOnlyOnTime(WindowingOf(n).Strategy.Trigger)
}

// FiresOnlyOnTime reports whether an element before the end of its window can neither fire nor finish trigger t, and
// matters to t only if it is the first of its pane.
func FiresOnlyOnTime(t model.Trigger) bool {
	isDelay := func(t model.Trigger) bool {
		p, ok := t.(triggers.AfterProcessingTime)
		return ok && p.Delay >= time.Microsecond
	}
	switch t := t.(type) {
	case nil, triggers.Default:
		return true
	case triggers.AfterWatermark:
		return t.Early == nil || isDelay(t.Early)
	case triggers.Repeatedly:
		return isDelay(t.Trigger)
	}
	return false
}
