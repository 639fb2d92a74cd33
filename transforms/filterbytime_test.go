package transforms_test

import (
	"context"
	"fmt"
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
