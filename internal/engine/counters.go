package engine

import (
	"slices"

	"github.com/millrace/millrace/model"
)

// An OperatorCounters holds the counters of one operator that runners checkpoint; see package totals.
type OperatorCounters struct {
	Transform string
	// Dropped and Windowless are as in [Counts].
	Dropped, Windowless int64
	Withheld            []WithheldDelta
}

// WithheldDelta is a change in the number of quarantined elements whose retractions have not arrived yet. Key is
// assigned by the [QuarantineLedger].
type WithheldDelta struct {
	Key string
	By  int64
}

// CheckpointedCounters returns the counts since the task was built. It omits operators whose counts are all zero.
func (t *Task) CheckpointedCounters() (all []OperatorCounters) {
	for _, op := range t.ops {
		if op.Counts.Dropped > 0 || op.Counts.Windowless > 0 || len(op.quarantineCountDeltas) > 0 {
			all = append(all, OperatorCounters{op.Node.Name, op.Counts.Dropped, op.Counts.Windowless, slices.Clip(op.quarantineCountDeltas)})
		}
	}
	return all
}

// CountPendingRetractions records that the number of quarantined elements awaiting a retraction changed by delta.
// The change is checkpointed in the operator's [OperatorCounters].
func (o *Op) CountPendingRetractions(key string, delta int64) {
	o.quarantineCountDeltas = append(o.quarantineCountDeltas, WithheldDelta{key, delta})
}

// Counts calls visit with the current counters of sources, aggregations and sinks, and of any node that received
// elements without a window. For a shuffle, the sending operator counts the elements without a window, and the
// receiving operator keeps all other counters.
func (t *Task) Counts(visit func(*model.Node, Counts)) {
	for _, op := range t.ops {
		if op.Counts.Windowless > 0 {
			visit(op.Node, op.Counts)
			continue
		}
		if op.isSender {
			continue
		}
		if op.Node.Class != model.Fused || op.onPrepare != nil {
			visit(op.Node, op.Counts)
		}
	}
}
