package simulate_test

import (
	"context"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/testing/simulate"
	"github.com/millrace/millrace/transforms"
	"github.com/millrace/millrace/windowing"
)

// orderPipelines have results that would depend on the order of rows or inputs if the engine did not prevent it.
var orderPipelines = []pipeline{
	{name: "LatestRow of a rekeyed table", build: func(p *model.Pipeline) {
		lockers := transforms.Map(transforms.Table(readSightings(p, distinctTimeSightings(80, 11))), func(kv model.KV[string, sighting]) model.KV[string, string] {
			return model.KVOf(fmt.Sprint("locker ", kv.Value.N%3), kv.Key)
		})
		simulate.Output(transforms.Changes(transforms.LatestRow(lockers)), simulate.Reduce(applyChangelogByKey))
	}},
	{name: "LatestPerKey with equal timestamps", build: lastOfTies},
	{name: "Join of expiring tables read at different speeds", build: func(p *model.Pipeline) {
		often, rare := transforms.ExpiringTable(spaced(p, 12, 1), spacedRowTTL), transforms.ExpiringTable(spaced(p, 7, 2), spacedRowTTL)
		simulate.Output(transforms.Join(often, rare, func(word string, a, b sighting) [2]sighting { return [2]sighting{a, b} }), simulate.Reduce(overlappingPairs))
	}},
	{name: "JoinByForeignKey of expiring tables", build: func(p *model.Pipeline) {
		often, rare := transforms.ExpiringTable(spaced(p, 12, 1), spacedRowTTL), transforms.ExpiringTable(spaced(p, 7, 2), spacedRowTTL)
		pairs := transforms.JoinByForeignKey(often, rare, func(word string, _ sighting) string { return word }, func(_ string, a, b sighting) [2]sighting { return [2]sighting{a, b} })
		simulate.Output(transforms.Values(pairs), simulate.Reduce(overlappingPairs))
	}},
	{name: "the changes of a rekeyed table", build: func(p *model.Pipeline) {
		// Only the last sighting of a word is keyed by the word itself, so the final rows do not depend on the arrival
		// order.
		list := distinctTimeSightings(80, 11)
		last := map[string]int{}
		for _, e := range list {
			last[e.Value.Word] = max(last[e.Value.Word], e.Value.N)
		}
		words := slices.Sorted(maps.Keys(last))
		seats := transforms.Map(transforms.Table(readSightings(p, list)), func(kv model.KV[string, sighting]) model.KV[string, string] {
			if kv.Value.N == last[kv.Key] {
				return model.KVOf(kv.Key, kv.Key)
			}
			return model.KVOf(words[kv.Value.N%len(words)], kv.Key)
		})
		simulate.Output(transforms.Changes(seats), simulate.Reduce(applyChangelogByKey))
	}},
	{
		name:  "encoded rows across an upgrade",
		build: encodedRowsPipeline(func(s sighting) tallyV1 { return tallyV1{N: int32(s.N), Last: s.Word} }, func(t tallyV1) int { return int(t.N) }),
		later: encodedRowsPipeline(func(s sighting) tallyV2 { return tallyV2{N: int64(s.N)} }, func(t tallyV2) int { return int(t.N) }),
	},
}

// encodedRowsPipeline returns a pipeline with the transforms that store rows in encoded form, using rows of type V.
func encodedRowsPipeline[V any](value func(sighting) V, number func(V) int) func(*model.Pipeline) {
	return func(p *model.Pipeline) {
		lockers := transforms.Map(transforms.Table(readSightings(p, distinctTimeSightings(50, 11)), model.Name("table")), func(kv model.KV[string, sighting]) model.KV[string, V] {
			return model.KVOf(fmt.Sprint("locker ", kv.Value.N%3), value(kv.Value))
		})
		latest := transforms.LatestRow(lockers, model.Name("latest"))
		format := func(kv model.KV[string, V]) string { return fmt.Sprint(kv.Key, number(kv.Value)) }
		simulate.Output(transforms.Map(latest, format), simulate.Rows)

		// An upgrade rebuilds the state above from its table, which would hide a wrong migration. Fixed windows are
		// not a table, so the following state can only be migrated.
		counts := transforms.Count(transforms.Window(words(p, 40), early(model.Retracting)), model.Name("counts"))
		tallies := transforms.MapElement(counts, func(e model.Element[model.KV[string, int64]]) model.KV[string, V] {
			key := fmt.Sprint(e.Value.Key, " in ", e.Window)
			return model.KVOf(key, value(sighting{Word: e.Value.Key, N: int(e.Value.Value)}))
		})
		simulate.Output(transforms.Map(transforms.LatestRow(tallies, model.Name("tallies")), format), simulate.Rows)

		often := transforms.Map(transforms.ExpiringTable(spaced(p, 8, 1), spacedRowTTL, model.Name("often")), func(kv model.KV[string, sighting]) model.KV[string, V] {
			return model.KVOf(kv.Key, value(kv.Value))
		}, transforms.KeepsKeys())
		rare := transforms.ExpiringTable(spaced(p, 5, 2), spacedRowTTL, model.Name("rare"))
		simulate.Output(transforms.Join(rare, often, func(word string, a sighting, b V) string { return fmt.Sprint(word, a.N, number(b)) }, model.Name("pairs")), simulate.Rows)
	}
}

// lastOfTies selects the latest sighting per word and window, where all timestamps are equal. The job fails unless the
// selected sighting is the one that arrived last.
func lastOfTies(p *model.Pipeline) {
	const n, length = 60, 10
	var list []simulate.Timed[sighting]
	last := map[string]int{}
	of := func(word string, at model.Timestamp) string {
		return fmt.Sprint(word, " in ", at/model.Timestamp(length*time.Second/time.Microsecond))
	}
	for i := range n {
		at := model.Timestamp(0).Add(time.Duration(i/length*length) * time.Second) // all elements of a window have the same timestamp
		s := sighting{Word: fmt.Sprint("w", i%3), N: i * 7 % n, At: at}
		last[of(s.Word, at)] = s.N
		list = append(list, simulate.At(at, s))
	}
	all := transforms.KeyBy(transforms.Read(p, simulate.Stream[sighting]{Events: list, Partitions: 1}), wordSeen)
	latest := transforms.LatestPerKey(transforms.Window(all, in(windowing.Fixed{Size: length * time.Second})))
	simulate.Output(transforms.TryMap(latest, func(_ context.Context, kv model.KV[string, sighting]) (string, error) {
		if want := last[of(kv.Key, kv.Value.At)]; kv.Value.N != want {
			return "", fmt.Errorf("of equal timestamps, number %d counts, and %d came last", kv.Value.N, want)
		}
		return fmt.Sprint(kv), nil
	}))
}

// applyChangelogByKey applies a changelog to a table, matching rows only by key, and returns the final rows.
func applyChangelogByKey(log []simulate.Result[transforms.Change[model.KV[string, string]]]) (rows []string) {
	table := map[string]string{}
	for _, r := range log {
		if c := r.Value; c.Kind == transforms.Delete {
			delete(table, c.Old.Key)
		} else {
			table[c.New.Key] = c.New.Value
		}
	}
	for key, value := range table {
		rows = append(rows, key+" has "+value)
	}
	return rows
}

// spacedRowTTL is the TTL of the table rows created from spaced.
const spacedRowTTL = 10 * time.Second

// spaced reads n sightings for each of two words, in timestamp order. Each sighting expires before the next sighting of
// the same word.
func spaced(p *model.Pipeline, n int, seed uint64) model.PCollection[model.KV[string, sighting]] {
	var list []simulate.Timed[sighting]
	r := rand.New(rand.NewPCG(seed, 4))
	at := model.Timestamp(seed)
	for i := range n {
		at = at.Add(spacedRowTTL + time.Duration(1+r.IntN(5))*time.Second)
		for word := range 2 {
			list = append(list, simulate.At(at, sighting{Word: fmt.Sprintf("w%d", word), N: 2*i + word, At: at}))
		}
	}
	return transforms.KeyBy(transforms.Read(p, simulate.Stream[sighting]{Events: list, Partitions: 1}), wordSeen)
}

// overlappingPairs returns the emitted pairs whose rows have overlapping lifetimes. Whether other pairs are emitted depends on
// timing.
func overlappingPairs(pairs []simulate.Result[[2]sighting]) (lines []string) {
	left := map[string]int{}
	for _, r := range pairs {
		a, b := r.Value[0].At, r.Value[1].At
		pair := fmt.Sprint(r.Value[0].Word, " at ", a, " and ", b)
		if r.Pane.Retraction {
			left[pair]--
			continue
		}
		if left[pair]++; max(a, b) < min(a, b).Add(spacedRowTTL) {
			lines = append(lines, pair)
		}
	}
	for pair, n := range left {
		if n != 0 {
			lines = append(lines, fmt.Sprint(pair, " is left ", n, " times"))
		}
	}
	return lines
}
