package sqlio

import "slices"

// This file selects the intermediate states that an attempt writes in addition to the net difference; see [withStuckSteps].

// requestSteps reports whether the next strategy may succeed, and records the stuck keys for it.
func (x *transaction) requestSteps() bool {
	hasSteps := func(w *tableWriter) bool { return w.net != nil && w.net.has(stepWrite) }
	if x.strategy == withAllSteps || !slices.ContainsFunc(x.writers, hasSteps) {
		return false
	}
	for _, w := range x.writers {
		w.stuckKeys = map[string]bool{}
		for _, c := range w.postponed.stuck() {
			w.stuckKeys[c.key] = true
		}
	}
	return true
}

// hasCycleOfTables reports whether rows can refer to each other. A source inserts such rows in steps, first without the reference.
func (x *transaction) hasCycleOfTables() bool {
	for i, w := range x.writers {
		if slices.ContainsFunc(w.referrers, func(r referrer) bool { return slices.Contains(x.writers[:i+1], x.writerOf(r.child)) }) {
			return true
		}
	}
	return false
}

func (w *tableWriter) isNeedlessStep(c rowChange) bool {
	return c.role == stepWrite && w.x.strategy == withStuckSteps && !w.stuckKeys[w.table.keyOrEmpty(c.row)]
}
