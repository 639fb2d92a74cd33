package simulate_test

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/sketches"
	"github.com/millrace/millrace/testing/simulate"
	"github.com/millrace/millrace/transforms"
)

// samplePipelines cover sessions, samples, sketches, waiting for another collection, and failing asynchronous calls.
var samplePipelines = []pipeline{
	{name: "sessions closed by an element", build: func(p *model.Pipeline) {
		sessions := transforms.GroupIntoSessions(readSightings(p, sightings(80, 21)), 9*time.Second, func(s sighting) bool { return s.N%5 == 0 })
		simulate.Output(transforms.Map(sessions, func(kv model.KV[string, transforms.Session[sighting]]) string {
			slices.SortFunc(kv.Value.Values, func(a, b sighting) int { return cmp.Compare(a.N, b.N) }) // values with equal timestamps are unordered
			return fmt.Sprint(kv)
		}))
	}},
	{name: "samples and sketches", build: func(p *model.Pipeline) {
		all := numbered(transforms.Window(readSightings(p, sightings(80, 22)), in(fixed)))
		simulate.Output(transforms.CombinePerKey(all, sketches.CountDistinct[int]))
		outputText(transforms.CombinePerKey(all, sketches.Quantiles[int](0.01, 0, 0.5, 1)))
		simulate.Output(transforms.Map(transforms.SamplePerKey(all, 3), func(kv model.KV[string, []int]) string {
			distinct := slices.Compact(slices.Sorted(slices.Values(kv.Value)))
			return fmt.Sprint(kv.Key, ": ", len(distinct)) // which values are sampled depends on what the task read earlier
		}))
	}},
	{name: "DeduplicateByProcessingTime", build: func(p *model.Pipeline) {
		all := transforms.Values(readSightings(p, inOneSplit(80, 23)))
		outputText(transforms.DeduplicateByProcessingTime(all, wordSeen, time.Hour))
	}},
	{name: "Wait on another collection", build: func(p *model.Pipeline) {
		waiting := transforms.Wait(transforms.Window(words(p, 40), in(fixed)), transforms.Window(words(p, 60), in(fixed)))
		simulate.Output(transforms.Count(waiting))
	}},
	{name: "singleton and multimap side inputs", build: func(p *model.Pipeline) {
		side := transforms.Window(words(p, 40), in(fixed))
		shown := transforms.Both(transforms.AsSingletonOr(transforms.CombineGlobally(side, transforms.Counting), -1), transforms.AsMultimap(byWord(side)))
		type both = transforms.Pair[int64, transforms.MultimapView[string, string]]
		simulate.Output(transforms.MapWith(transforms.Window(words(p, 50), in(fixed)), shown, func(w string, s both) string {
			return fmt.Sprint(w, ": ", len(s.B.Get(w)), " of ", s.A)
		}))
	}},
	{name: "dead letters of async calls", build: func(p *model.Pipeline) {
		calls := transforms.Calls{AtOnce: 6, Attempts: 2, Pause: 5 * time.Millisecond}
		one, many := &service{}, &service{}
		all := transforms.Values(readSightings(p, sightings(60, 24)))
		var letters transforms.DeadLetters[sighting]
		answers := transforms.Async(all, calls, func(_ context.Context, s sighting) (string, error) {
			return fmt.Sprint(s.N), one.refuses(s)
		}, letters.To())
		simulate.Output(answers)
		outputText(letters.Collection())
		var alone transforms.DeadLetters[sighting]
		same := transforms.AsyncBatches(all, calls, 3, func(_ context.Context, list []sighting) ([]sighting, error) {
			return list, many.refuses(list...)
		}, alone.To())
		outputText(same)
		simulate.Output(transforms.Map(alone.Collection(), func(d transforms.DeadLetter[sighting]) string { return fmt.Sprint(d.Element) })) // omit the attempt count, which depends on the batch
	}},
}

// refuses always fails for every fifth sighting. For other sightings, it fails only on the first attempt.
func (s *service) refuses(list ...sighting) error {
	for _, one := range list {
		if one.N%5 == 0 {
			return fmt.Errorf("%d is unknown", one.N)
		}
	}
	return s.fails(list[0])
}
