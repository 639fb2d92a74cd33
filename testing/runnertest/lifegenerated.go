package runnertest

import (
	"fmt"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/transforms"
	"github.com/millrace/millrace/windowing"
)

// An operation is a part of a generated pipeline. Its results do not depend on the order of its input, which a shuffle
// does not preserve.
type operation struct {
	name  string
	apply func(c, updates rows) rows
}

// streamOperations turn a stream in the global window into another.
var streamOperations = []operation{
	{"filter", func(c, _ rows) rows { return transforms.Filter(c, func(r row) bool { return r.Value != 300 }) }},
	{"rekey", func(c, _ rows) rows { return rekey(c) }},
	{"reshuffle", func(c, _ rows) rows { return transforms.Reshuffle(c) }},
	{"flatten", func(c, updates rows) rows { return transforms.Flatten(c, updates) }},
	{"temporal join", func(c, updates rows) rows {
		return transforms.JoinAsOf(c, updates, func(key string, a, b int, _ bool) row { return addValues(key, a, b) })
	}},
	{"interval join", func(c, updates rows) rows {
		return transforms.JoinWithin(c, updates, transforms.Within{Before: 6 * time.Hour}, addValues)
	}},
}

// lookups can only start a pipeline, because a main input that shares a source with its side input does not wait for it.
var lookups = []operation{
	{"lookup in a table", func(c, updates rows) rows { return multiplyBy(c, transforms.Table(updates)) }},
	{"lookup in an aggregate", func(c, updates rows) rows { return multiplyBy(c, sum(rekey(transforms.Table(updates)))) }},
}

// finalOperations end a pipeline.
var finalOperations = []operation{
	{"fixed windows", func(c, _ rows) rows { return sumIn(windowing.Fixed{Size: time.Hour}, c) }},
	{"sliding windows", func(c, _ rows) rows { return sumIn(windowing.Sliding{Size: time.Hour, Every: 20 * time.Minute}, c) }},
	{"sessions", func(c, _ rows) rows { return sumIn(windowing.Sessions{Gap: 15 * time.Minute}, c) }},
	{"two aggregations", func(c, _ rows) rows { return sum(rekey(sumIn(windowing.Fixed{Size: time.Hour}, c))) }},
	{"join of tables", func(c, updates rows) rows {
		// The key includes the value, so that the table does not depend on which row is the latest.
		distinct := transforms.Table(transforms.Map(c, func(r row) row { return model.KVOf(formatRow(r), r.Value) }))
		return transforms.Join(sum(rekey(distinct)), transforms.Table(updates), addValues)
	}},
}

func addValues(key string, a, b int) row { return model.KVOf(key, a+b) }

func rekey(c rows) rows {
	return transforms.Map(c, func(r row) row { return model.KVOf(fmt.Sprint("k", r.Value%3), r.Value) })
}

// generate returns a chain of random operations, with a side input if the seed is even. The results of each
// operation are compared.
func generate(t *testing.T, seed uint64) subject {
	rng := rand.New(rand.NewPCG(seed, 2))
	var chain []operation
	if seed%2 == 0 {
		chain = append(chain, lookups[rng.IntN(len(lookups))])
	}
	for range 1 + rng.IntN(2) {
		chain = append(chain, streamOperations[rng.IntN(len(streamOperations))])
	}
	chain = append(chain, finalOperations[rng.IntN(len(finalOperations))])
	for i, op := range chain {
		t.Logf("Results%d: %s", i, op.name)
	}

	return func(c, updates rows) (all []rows) {
		for _, op := range chain {
			c = op.apply(c, updates)
			all = append(all, asText(c)...)
		}
		return all
	}
}
