// Package totals sums the job counters that survive a restart: dropped elements, and quarantined elements that await
// their retraction. Runners store them with the state.
//
// Invariant: the stored totals are the restored totals plus the counters of all tasks at the same checkpoint.
package totals

import (
	"maps"

	"github.com/millrace/millrace/internal/engine"
)

// A Total has the counts of one transform. The JSON keys are part of the Kafka runner's state log.
type Total struct {
	Dropped    int64 `json:"dropped,omitempty"`
	Windowless int64 `json:"windowless,omitempty"`
	// Withheld counts quarantined elements by the key that an [engine.QuarantineLedger] gave them.
	Withheld map[string]int64 `json:"withheld,omitempty"`
}

// AsRestoredCounts returns an engine.Counts whose DroppedRestored and WindowlessRestored fields are set from t.
func (t Total) AsRestoredCounts() engine.Counts {
	return engine.Counts{DroppedRestored: t.Dropped, WindowlessRestored: t.Windowless}
}

// ByTransform maps transform names to their totals. A total of zero has no entry.
type ByTransform map[string]Total

// Add adds t to the total of a transform. It does not retain t's map.
func (all ByTransform) Add(name string, t Total) {
	sum := all[name]
	sum.Dropped, sum.Windowless = sum.Dropped+t.Dropped, sum.Windowless+t.Windowless
	for key, n := range t.Withheld {
		if sum.Withheld == nil {
			sum.Withheld = map[string]int64{}
		}
		sum.Withheld[key] += n
	}
	maps.DeleteFunc(sum.Withheld, func(_ string, n int64) bool { return n == 0 })
	if sum.Dropped == 0 && sum.Windowless == 0 && len(sum.Withheld) == 0 {
		delete(all, name)
	} else {
		all[name] = sum
	}
}

// AddAll adds each of the given totals to the existing total of the same transform.
func (all ByTransform) AddAll(other ByTransform) {
	for name, t := range other {
		all.Add(name, t)
	}
}

// AddOperatorCounters adds the operator counters of one task to the totals.
func (all ByTransform) AddOperatorCounters(tallies []engine.OperatorCounters) {
	for _, t := range tallies {
		withheld := map[string]int64{}
		for _, w := range t.Withheld {
			withheld[w.Key] += w.By
		}
		all.Add(t.Transform, Total{t.Dropped, t.Windowless, withheld})
	}
}
