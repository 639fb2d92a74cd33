package simulate_test

import (
	"fmt"
	"iter"
	"slices"
	"testing"
	"time"

	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/testing/simulate"
	"github.com/millrace/millrace/transforms"
	"github.com/millrace/millrace/windowing"
)

func TestSimulatedPipelinesWithSideInputsAreExactlyOnce(t *testing.T) {
	simulatePipelines(t, sidePipelines, 3000)
}

// sidePipelines have side inputs that one task checkpoints on behalf of all tasks, and that exceed the memory budget of
// most simulated processes.
var sidePipelines = []pipeline{
	{name: "a side input that is ready long before the main input", build: func(p *model.Pipeline) {
		outputWithSideInput(words(p, 80), transforms.Read(p, simulate.Stream[string]{Events: events(12, 2), Ends: true, Partitions: 1}))
	}},
	{name: "a finished main input buffered in one task", build: func(p *model.Pipeline) {
		few := transforms.Read(p, simulate.Stream[string]{Events: []simulate.Timed[string]{simulate.At(0, "w1")}, Ends: true})
		outputWithSideInput(transforms.Keys(transforms.Count(few)), transforms.Read(p, simulate.Stream[string]{Events: events(80, 3), Ends: true, Partitions: 1}))
	}},
	{name: "windows for which only some tasks wait", build: func(p *model.Pipeline) {
		long := in(windowing.Fixed{Size: 25 * time.Second})
		side := transforms.Read(p, simulate.Stream[string]{Events: events(80, 4), Partitions: 1})
		few := transforms.Read(p, simulate.Stream[string]{Events: []simulate.Timed[string]{
			simulate.At(1e6, "w0"), simulate.At(30e6, "w2"), simulate.At(60e6, "w3"),
		}})
		outputWithSideInput(transforms.Keys(transforms.Count(transforms.Window(few, long))), transforms.Window(side, long))
	}},
	{name: "a side input with keys added and retracted", build: func(p *model.Pipeline) {
		s := early(model.Retracting)
		s.Windows = windowing.Fixed{Size: 60 * time.Second}
		counts := transforms.Count(transforms.Window(words(p, 110), s))
		some := transforms.Filter(counts, func(kv model.KV[string, int64]) bool { return kv.Value%3 != 0 })
		// Main input elements also wait for this second side input, which becomes ready only after the last pane of the
		// first.
		changes := transforms.Map(transforms.Changes(counts), func(transforms.Change[model.KV[string, int64]]) string { return "" })
		over := transforms.Count(transforms.Window(changes, in(s.Windows)))
		type both = transforms.Pair[transforms.MapView[string, int64], transforms.MapView[string, int64]]
		main := transforms.Window(words(p, 70), in(s.Windows))
		simulate.Output(transforms.MapWith(main, transforms.Both(transforms.AsMap(some), transforms.AsMap(over)), func(w string, s both) string {
			n, ok := s.A.Get(w)
			return fmt.Sprint(w, n, ok, s.A.Len(), sortedPairs(s.A.All()))
		}))
	}},
	{
		name:  "a side input whose key type changes in an upgrade",
		build: multimapLookupPipeline(func(n int) narrowKey { return narrowKey{int32(n)} }, func(n int) tallyV1 { return tallyV1{N: int32(n)} }, func(t tallyV1) int { return int(t.N) }),
		later: multimapLookupPipeline(func(n int) wideKey { return wideKey{N: int64(n)} }, func(n int) tallyV2 { return tallyV2{N: int64(n)} }, func(t tallyV2) int { return int(t.N) }),
	},
}

// A wideKey replaces narrowKey after an upgrade, and has a different encoding.
type (
	narrowKey struct{ N int32 }
	wideKey   struct {
		Region string
		N      int64
	}
)

// outputWithSideInput outputs each main element with the entire side input, both as a list and as a multimap by word. The side input
// must have one split.
func outputWithSideInput(main, side model.PCollection[string]) {
	type both = transforms.Pair[[]string, transforms.MultimapView[string, string]]
	stamped := transforms.MapElement(side, func(e model.Element[string]) model.KV[string, string] {
		return model.KVOf(e.Value, fmt.Sprint(int64(e.Timestamp)/1e5))
	})
	simulate.Output(transforms.MapWith(main, transforms.Both(transforms.AsIterable(side), transforms.AsMultimap(stamped)), func(w string, s both) string {
		return fmt.Sprint(w, s.A, s.B.Get(w), s.B.Get("none"), s.B.Len(), sortedPairs(s.B.All()))
	}))
}

func sortedPairs[K, V any](all iter.Seq2[K, V]) (list []string) {
	for k, v := range all {
		list = append(list, fmt.Sprint(k, "=", v))
	}
	slices.Sort(list)
	return list
}

// multimapLookupPipeline returns a pipeline with a multimap side input whose key and value types depend on the version.
func multimapLookupPipeline[K comparable, V any](key func(int) K, value func(int) V, number func(V) int) func(*model.Pipeline) {
	return func(p *model.Pipeline) {
		side := transforms.Map(transforms.Values(readSightings(p, sightings(70, 31))), func(s sighting) model.KV[K, V] {
			return model.KVOf(key(s.N%9), value(s.N))
		})
		long := in(windowing.Fixed{Size: time.Hour})
		simulate.Output(transforms.MapWith(transforms.Window(words(p, 30), long), transforms.AsMultimap(transforms.Window(side, long)),
			func(w string, side transforms.MultimapView[K, V]) string {
				sum := 0
				for _, v := range side.Get(key(int(w[1] - '0'))) {
					sum += number(v)
				}
				return fmt.Sprint(w, " ", sum, " of ", side.Len())
			}))
	}
}
