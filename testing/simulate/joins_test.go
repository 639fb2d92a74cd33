package simulate_test

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/testing/simulate"
	"github.com/millrace/millrace/transforms"
)

// joinPipelines contain time-based joins and a join with SpreadHotKeys. JoinWithin has its own test. In each pipeline,
// the second input ends first.
var joinPipelines = []pipeline{
	{name: "JoinAsOf", build: func(p *model.Pipeline) {
		simulate.Output(transforms.JoinAsOf(readSightings(p, sightings(60, 1)), readSightings(p, distinctTimeSightings(30, 2)), both))
	}},
	{name: "JoinAsOf with deleted or expiring versions", build: func(p *model.Pipeline) {
		simulate.Output(transforms.JoinAsOf(readSightings(p, sightings(60, 1)), deleting(readSightings(p, distinctTimeSightings(40, 3))), func(word string, a sighting, b *sighting, found bool) string {
			if !found {
				b = &sighting{}
			}
			return both(word, a, *b, found)
		}))
		simulate.Output(transforms.JoinAsOf(readSightings(p, sightings(60, 4)), readSightings(p, distinctTimeSightings(40, 5)), both, transforms.ValidFor(6*time.Second)))
	}},
	{name: "JoinAsOf with HistoryRetention", build: func(p *model.Pipeline) {
		simulate.Output(transforms.JoinAsOf(readSightings(p, sightings(60, 4)), readSightings(p, distinctTimeSightings(40, 5)), both, transforms.ValidFor(6*time.Second), transforms.HistoryRetention(10*time.Second)))
	}},
	{name: "LeftJoinWithin", build: func(p *model.Pipeline) {
		simulate.Output(transforms.LeftJoinWithin(readSightings(p, sightings(60, 1)), readSightings(p, sightings(30, 2)), nearJoinInterval, both))
	}},
	{name: "FullJoinWithin", build: func(p *model.Pipeline) {
		simulate.Output(transforms.FullJoinWithin(readSightings(p, sightings(60, 1)), readSightings(p, sightings(30, 2)), nearJoinInterval, either))
	}},
	{name: "JoinAsOf with late elements", build: func(p *model.Pipeline) {
		var late model.LateData[model.KV[string, sighting]]
		joined := transforms.JoinAsOf(readLateSightings(p, sightings(60, 1)), numbered(readLateSightings(p, sightings(30, 2))),
			func(_ string, a sighting, _ int, _ bool) fate { return fate{a.N, "joined"} }, late.To())
		outputJoinOutcomes(joined, late.Collection())
	}},
	{name: "LeftJoinWithin with late elements", build: func(p *model.Pipeline) {
		var late model.LateData[model.KV[string, sighting]]
		joined := transforms.LeftJoinWithin(readLateSightings(p, sightings(60, 1)), numbered(readLateSightings(p, sightings(30, 2))), nearJoinInterval,
			func(_ string, a sighting, b int, found bool) fate {
				if !found {
					return fate{a.N, "alone"}
				}
				return fate{a.N, fmt.Sprint(matchedPrefix, b)}
			}, late.To())
		outputJoinOutcomes(joined, late.Collection())
	}},
	{name: "FullJoin with SpreadHotKeys", build: func(p *model.Pipeline) {
		visits, pages := transforms.SpreadHotKeys(transforms.Window(readSightings(p, hotKeySightings(200)), in(fixed)), transforms.Window(readSightings(p, sightings(12, 2)), in(fixed)))
		simulate.Output(transforms.FullJoin(visits, pages, func(page transforms.KeyPart[string], a, b sighting, inA, inB bool) string {
			return either(page.Key, a, b, inA, inB)
		}))
	}},
}

func both(word string, a, b sighting, found bool) string { return either(word, a, b, true, found) }

func either(word string, a, b sighting, inA, inB bool) string {
	return fmt.Sprintf("%s: %d (%v) and %d (%v)", word, a.N, inA, b.N, inB)
}

// numbered maps sightings to their numbers. This gives the two inputs of a join different types, so that a LateData
// applies to only one of them.
func numbered(c model.PCollection[model.KV[string, sighting]]) model.PCollection[model.KV[string, int]] {
	return transforms.Map(c, func(kv model.KV[string, sighting]) model.KV[string, int] { return model.KVOf(kv.Key, kv.Value.N) })
}

// deleting replaces every third sighting with a deletion.
func deleting(c model.PCollection[model.KV[string, sighting]]) model.PCollection[model.KV[string, *sighting]] {
	return transforms.Map(c, func(kv model.KV[string, sighting]) model.KV[string, *sighting] {
		if kv.Value.N%3 == 0 {
			return model.KV[string, *sighting]{Key: kv.Key}
		}
		return model.KVOf(kv.Key, &kv.Value)
	})
}

// hotKeySightings generates n sightings, ten per second. Three of every four have the same word.
func hotKeySightings(n int) []simulate.Timed[sighting] {
	list := distinctTimeSightings(n, 7)
	for i := range list {
		e := &list[i]
		e.At = model.Timestamp(0).Add(time.Duration(i+i%7) * time.Second / 10)
		e.Value.At = e.At
		if i%4 > 0 {
			e.Value.Word = "w0"
		}
	}
	return list
}

// A fate is the outcome for an element: joined, unmatched or dropped.
type fate struct {
	N   int
	End string
}

// matchedPrefix is the prefix of the End field for a matched pair. Only this outcome may occur several times for one element.
const matchedPrefix = "with "

// outputJoinOutcomes outputs the elements that have an outcome, but not the outcome itself, which depends on how late the
// element was. Every element must have an outcome, and its outcomes must not contradict each other.
func outputJoinOutcomes(joined model.PCollection[fate], late model.PCollection[model.LateElement[model.KV[string, sighting]]]) {
	dropped := transforms.Map(late, func(l model.LateElement[model.KV[string, sighting]]) fate { return fate{l.Value.Value.N, "dropped"} })
	simulate.Output(transforms.Flatten(joined, dropped), simulate.Reduce(func(results []simulate.Result[fate]) (lines []string) {
		all := map[int][]string{}
		for _, r := range results {
			all[r.Value.N] = append(all[r.Value.N], r.Value.End)
		}
		for n, ends := range all {
			slices.Sort(ends)
			line := fmt.Sprint(n, " has its fate")
			excludes := slices.ContainsFunc(ends, func(end string) bool { return !strings.HasPrefix(end, matchedPrefix) })
			if len(ends) > 1 && (excludes || len(slices.Compact(slices.Clone(ends))) < len(ends)) {
				line = fmt.Sprintf("%d is %q", n, ends)
			}
			lines = append(lines, line)
		}
		return lines
	}))
}
