package streamtest_test

import (
	"fmt"
	"iter"
	"slices"
	"time"

	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/transforms"
	"github.com/millrace/millrace/triggers"
	"github.com/millrace/millrace/windowing"
)

// Timestamps in the scenarios are in seconds.
const (
	tick   model.Timestamp = 1
	second                 = 1_000_000 * tick
)

// between returns the window [from, to), given in seconds.
func between(from, to model.Timestamp) model.Window {
	return model.Window{Start: from * second, End: to * second}
}

// minutes returns one-minute windows with the given allowed lateness.
func minutes(lateness time.Duration, panes model.PaneMode) model.WindowingStrategy {
	return model.WindowingStrategy{Windows: windowing.Fixed{Size: time.Minute}, Lateness: lateness, Panes: panes}
}

func fixed(size time.Duration) model.WindowFn { return windowing.Fixed{Size: size} }

func sliding(size, every, lateness time.Duration) model.WindowingStrategy {
	return model.WindowingStrategy{Windows: windowing.Sliding{Size: size, Every: every}, Lateness: lateness, Panes: model.Accumulating}
}

func sessions(gap, lateness time.Duration, panes model.PaneMode) model.WindowingStrategy {
	return model.WindowingStrategy{Windows: windowing.Sessions{Gap: gap}, Lateness: lateness, Panes: panes}
}

// count counts the occurrences of each element.
func count(c model.PCollection[string], s model.WindowingStrategy) model.PCollection[model.KV[string, int64]] {
	return transforms.Count(transforms.Window(c, s))
}

var of = model.KVOf[string, int64]

// countCounts counts how many keys have each count. The result is keyed by the count, as a string.
func countCounts(counts model.PCollection[model.KV[string, int64]]) model.PCollection[model.KV[string, int64]] {
	return transforms.Count(transforms.Map(counts, func(kv model.KV[string, int64]) string { return fmt.Sprint(kv.Value) }))
}

// groupSorted groups by key and sorts the values of each key.
func groupSorted[V interface{ ~int | ~string }](c model.PCollection[model.KV[string, V]]) model.PCollection[model.KV[string, []V]] {
	return transforms.Map(transforms.GroupByKey(c), func(g model.KV[string, iter.Seq[V]]) model.KV[string, []V] {
		return model.KVOf(g.Key, slices.Sorted(g.Value))
	})
}

// opaqueDefaultTrigger wraps the default trigger so that the engine does not recognize it. The engine then tracks windows per key and
// does no combiner lifting.
type opaqueDefaultTrigger struct{ triggers.Default }

func (opaqueDefaultTrigger) String() string { return "default, per key" }
