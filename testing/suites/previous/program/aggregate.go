package main

import (
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/transforms"
)

// aggregate applies the aggregation with the given name to each key.
func aggregate(c rows, name string) rows {
	switch name {
	case "sum":
		return transforms.CombinePerKey(c, transforms.Sum[int64])
	case "count":
		return transforms.CombinePerKey(c, transforms.Counting[int64])
	case "max":
		return transforms.CombinePerKey(c, transforms.Max[int64])
	case "custom":
		return transforms.CombinePerKey(c, customSum{merges: true}.combiner)
	case "without-merge":
		return transforms.CombinePerKey(c, customSum{}.combiner)
	case "with-offset":
		return transforms.CombinePerKey(c, customSum{merges: true, offset: 100}.combiner)
	case "reduce-in-place":
		return reduceInPlace(c)
	}
	panic("unknown aggregation " + name)
}

// A customSum is a user's combiner. With an offset or without merges, it is right only where accumulators never merge.
type customSum struct {
	offset int64
	merges bool
}

func (c customSum) combiner() model.Combiner[int64, int64, int64] { return c }

func (c customSum) New() int64           { return c.offset }
func (customSum) Add(sum, v int64) int64 { return sum + v }
func (customSum) Result(sum int64) int64 { return sum }

func (c customSum) Merge(a, b int64) int64 {
	if !c.merges {
		return a
	}
	return a + b
}

// reduceInPlace sums with a function that modifies its first argument.
func reduceInPlace(c rows) rows {
	type list = model.KV[key, []int64]
	lists := transforms.Map(c, func(r row) list { return list{Key: r.Key, Value: []int64{r.Value}} })
	sums := transforms.Reduce(lists, func(a, b []int64) []int64 {
		a[0] += b[0]
		return a
	})
	return transforms.Map(sums, func(l list) row { return row{Key: l.Key, Value: l.Value[0]} })
}
