// Package totals sums the job counters that survive a restart: dropped elements, quarantined elements that await their
// retraction, and the times of reported losses. Runners store them with the state.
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
	// Lost has the Unix time of the last data warning of each code that means a loss. These times belong to the whole job,
	// so any transform may hold them, and their sum is the latest time.
	Lost map[string]int64 `json:"lost,omitempty"`
}

// AsRestoredCounts returns an engine.Counts whose DroppedRestored and WindowlessRestored fields are set from t.
func (t Total) AsRestoredCounts() engine.Counts {
	return engine.Counts{DroppedRestored: t.Dropped, WindowlessRestored: t.Windowless}
}

// ByTransform maps transform names to their totals. A total of zero has no entry.
type ByTransform map[string]Total

// Add adds t to the total of a transform. It does not retain t's maps.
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
	for code, second := range t.Lost {
		if sum.Lost == nil {
			sum.Lost = map[string]int64{}
		}
		sum.Lost[code] = max(sum.Lost[code], second)
	}
	if sum.Dropped == 0 && sum.Windowless == 0 && len(sum.Withheld) == 0 && len(sum.Lost) == 0 {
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

// Losses returns the latest time of each code in the Lost fields of all transforms.
func (all ByTransform) Losses() map[string]int64 {
	latest := map[string]int64{}
	for _, t := range all {
		for code, second := range t.Lost {
			latest[code] = max(latest[code], second)
		}
	}
	return latest
}

// AddOperatorCounters adds the operator counters of one task to the totals.
func (all ByTransform) AddOperatorCounters(tallies []engine.OperatorCounters) {
	for _, t := range tallies {
		withheld := map[string]int64{}
		for _, w := range t.Withheld {
			withheld[w.Key] += w.By
		}
		all.Add(t.Transform, Total{Dropped: t.Dropped, Windowless: t.Windowless, Withheld: withheld})
	}
}
