package examples_test

import (
	"context"
	"fmt"

	"github.com/millrace/millrace/local"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/testing/streamtest"
	"github.com/millrace/millrace/transforms"
)

func Example_table() {
	var p model.Pipeline
	counts := streamtest.NewStream[model.KV[string, int]](&p).
		Add(streamtest.At(1), model.KVOf("tea", 5)).
		Add(streamtest.At(2), model.KVOf("jam", 3)).
		Add(streamtest.At(3), model.KVOf("tea", 1)).
		End()

	stock := transforms.Table(counts)
	total := transforms.CombineGlobally(transforms.Values(stock), transforms.Sum)
	transforms.ForEach(transforms.Changes(total), func(c transforms.Change[int]) { fmt.Println(c.Kind, c.Old, "->", c.New) })
	if _, err := local.Run(context.Background(), &p, local.Options{Parallelism: 1}); err != nil {
		fmt.Println(err)
	}
	// Output:
	// insert 0 -> 5
	// update 5 -> 8
	// update 8 -> 4
}
