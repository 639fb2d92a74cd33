package transforms_test

import (
	"context"
	"fmt"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/testing/streamtest"
	"github.com/millrace/millrace/transforms"
)

// Each offer is valid for a minute from its start. After 70 seconds, the offer for tea has ended, and that for salt has
// begun.
func ExampleFilterByTime() {
	var p model.Pipeline
	starts := streamtest.NewStream[model.KV[string, int]](&p).
		Add(0, model.KVOf("tea", 0), model.KVOf("salt", 30), model.KVOf("rice", 90)).
		Elapse(70 * time.Second).
		End()

	valid := transforms.FilterByTime(starts, func(offer model.KV[string, int]) (from, until model.Timestamp) {
		from = streamtest.At(time.Duration(offer.Value) * time.Second)
		return from, from.Add(time.Minute)
	})
	transforms.ForEachElement(transforms.Changes(valid), func(_ context.Context, e model.Element[transforms.Change[model.KV[string, int]]]) error {
		_, err := fmt.Println(e.Value.Kind, e.Value.Old.Key+e.Value.New.Key)
		return err
	})
	runExample(&p)
	// Unordered output:
	// insert tea
	// insert salt
	// delete tea
}

// All rows of a changing table share one key, and many are equal.
func TestFilterByTimeWithALargeKey(t *testing.T) {
	type row = model.KV[string, int]
	const validFor = 20
	for seed := range uint64(10) {
		rng := rand.New(rand.NewPCG(seed, 1))
		var p model.Pipeline
		changes := streamtest.NewStream[row](&p)
		starts := map[string]int{}
		now := 0
		for i := range 400 {
			id := fmt.Sprint(rng.IntN(100))
			starts[id] = now - 25 + rng.IntN(60)
			changes.Add(model.Timestamp(i), model.KVOf(id, starts[id]))
			if rng.IntN(8) == 0 {
				changes.Elapse(time.Second)
				now++
			}
		}
		var want []row
		for _, start := range starts {
			if start <= now && now < start+validFor {
				want = append(want, model.KVOf("all", start))
			}
		}

		rows := transforms.Map(transforms.Table(changes.End()), func(r row) row { return model.KVOf("all", r.Value) })
		valid := transforms.FilterByTime(rows, func(r row) (from, until model.Timestamp) {
			from = streamtest.At(time.Duration(r.Value) * time.Second)
			return from, from.Add(validFor * time.Second)
		})
		streamtest.Collect(t, valid).WantFinal(t, model.GlobalWindow, want...)
		streamtest.Run(t, &p)
	}
}
