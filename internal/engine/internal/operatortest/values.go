package operatortest

import (
	"time"

	"pgregory.net/rapid"

	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/coder"
	"github.com/millrace/millrace/windowing"
)

// Ticks returns the duration of n timestamp units.
func Ticks(n model.Timestamp) time.Duration { return time.Duration(n) * time.Microsecond }

// Global returns the strategy of the global window.
func Global() model.WindowingStrategy { return model.WindowingStrategy{Windows: windowing.Global{}} }

var stringKeys, _ = coder.ForKey[string]()

// HashOfString returns the partitioning hash of a string key.
func HashOfString(s string) uint64 { return stringKeys.Hash(&s) }

var intKeys, _ = coder.ForKey[int]()

// HashInt returns the partitioning hash of an int key.
func HashInt(k *int) uint64 { return intKeys.Hash(k) }

// WindowAt returns a window of ten ticks.
func WindowAt(start int) model.Window {
	return model.Window{Start: model.Timestamp(start), End: model.Timestamp(start + 10)}
}

// DrawTime returns a random time from a small range, so that times often coincide. It sometimes returns the minimum or
// maximum timestamp.
func DrawTime(t *rapid.T, label string) model.Timestamp {
	at := rapid.IntRange(-2, 8).Draw(t, label)
	switch at {
	case -2:
		return model.MinTimestamp
	case -1:
		return model.MaxTimestamp
	}
	return model.Timestamp(at)
}

// DrawWindow returns a window between two results of DrawTime.
func DrawWindow(t *rapid.T) model.Window {
	start, end := DrawTime(t, "start"), DrawTime(t, "end")
	return model.Window{Start: min(start, end), End: max(start, end)}
}

// AmpleMemoryBudget is a budget at which no test spills.
const AmpleMemoryBudget = 1 << 30
