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

// The scenarios use seconds.
const (
	tick   model.Timestamp = 1
	second                 = 1_000_000 * tick
)

// between is the window [from, to), in seconds.
func between(from, to model.Timestamp) model.Window {
	return model.Window{Start: from * second, End: to * second}
}

// minutes makes windows of a minute with the given lateness.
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

// count counts equal elements.
func count(c model.PCollection[string], s model.WindowingStrategy) model.PCollection[model.KV[string, int64]] {
	return transforms.Count(transforms.Window(c, s))
}

var of = model.KVOf[string, int64]

// countCounts counts the keys that have each count. The keys of the result are the counts, as text.
func countCounts(counts model.PCollection[model.KV[string, int64]]) model.PCollection[model.KV[string, int64]] {
	return transforms.Count(transforms.Map(counts, func(kv model.KV[string, int64]) string { return fmt.Sprint(kv.Value) }))
}

// collected groups by key, with the values of each key in order.
func collected[V interface{ ~int | ~string }](c model.PCollection[model.KV[string, V]]) model.PCollection[model.KV[string, []V]] {
	return transforms.Map(transforms.GroupByKey(c), func(g model.KV[string, iter.Seq[V]]) model.KV[string, []V] {
		return model.KVOf(g.Key, slices.Sorted(g.Value))
	})
}

// perKey wraps the default trigger in another type. So the engine does not recognize it:
// it keeps windows key by key, and folds nothing before the exchange.
type perKey struct{ triggers.Default }

func (perKey) String() string { return "default, per key" }
