package reference_test

import (
	"iter"
	"slices"

	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/transforms"
)

// A shape is the kind of pipeline around an aggregation.
type shape uint8

const (
	grouped shape = iota
	combined
	joined // joins even values with odd ones
	chained
	shapes
)

// A second selects the second aggregation of a chained pipeline. Its input is the sum of each pane of the first
// aggregation.
type second uint8

const (
	groupedAgain second = iota
	inverted            // a combiner with an inverse
	recomputed          // a combiner without an inverse
	secondAggregationKinds
)

// A combiner selects the combine function for pipelines with the combined shape.
type combiner uint8

const (
	merging   combiner = iota // keeps all values
	unmerging                 // keeps all values, and implements model.Unmerger
	summing
	tallying
)

type lists = model.KV[int, []int]

const (
	firstName  = "first"
	secondName = "second"
)

// build builds c's pipeline, which records its output.
func (c testCase) build(p *model.Pipeline, rec *recording) {
	in := transforms.Window(transforms.Read(p, &script{steps: c.steps}), c.strategy)
	opts := []model.Option{model.Name(firstName)}
	var late model.LateData[number]
	if c.late {
		opts = append(opts, late.To())
	}
	var out model.PCollection[lists]
	switch c.shape {
	case grouped, chained:
		out = listed(transforms.GroupByKey(in, opts...))
	case combined:
		out = c.combiner.of(in, opts)
	case joined:
		even := transforms.Filter(in, func(n number) bool { return n.Value%2 == 0 })
		odd := transforms.Filter(in, func(n number) bool { return n.Value%2 != 0 })
		out = transforms.CoGroup(even, odd, join, opts...)
	}
	if c.shape == chained {
		out = c.second.of(transforms.Map(transforms.EachPane(out), func(l lists) number { return number{Key: l.Key, Value: total(l.Value)} }))
	}
	rec.record(out)
	if c.late {
		rec.recordDrops(late)
	}
}

func (c combiner) of(in model.PCollection[number], opts []model.Option) model.PCollection[lists] {
	switch c {
	case unmerging:
		return transforms.CombinePerKey(in, func() model.Combiner[int, bag, []int] { return unmergingBagCombiner{} }, opts...)
	case summing:
		return transforms.Map(transforms.CombinePerKey(in, transforms.Sum, opts...), func(n number) lists { return model.KVOf(n.Key, []int{n.Value}) })
	case tallying:
		counts := transforms.CombinePerKey(in, transforms.Counting, opts...)
		return transforms.Map(counts, func(n model.KV[int, int64]) lists { return model.KVOf(n.Key, []int{int(n.Value)}) })
	}
	return transforms.CombinePerKey(in, bags, opts...)
}

// values returns the combiner's expected output for a pane with the given input values.
func (c combiner) values(in []int) []int {
	switch c {
	case summing:
		return []int{total(in)}
	case tallying:
		return []int{len(in)}
	}
	return in
}

func (s second) of(in model.PCollection[number]) model.PCollection[lists] {
	switch s {
	case inverted:
		sums := transforms.CombinePerKey(in, transforms.Sum[int], model.Name(secondName))
		return transforms.Map(sums, func(n number) lists { return lists{Key: n.Key, Value: []int{n.Value}} })
	case recomputed:
		return transforms.CombinePerKey(in, bags, model.Name(secondName))
	}
	return listed(transforms.GroupByKey(in, model.Name(secondName)))
}

// values returns the second aggregation's expected output for a pane with the given input values.
func (s second) values(in []int) []int {
	if s == inverted {
		return []int{total(in)}
	}
	return in
}

func listed(groups model.PCollection[model.KV[int, iter.Seq[int]]]) model.PCollection[lists] {
	return transforms.Map(groups, func(g model.KV[int, iter.Seq[int]]) lists {
		return model.KVOf(g.Key, slices.Collect(g.Value))
	})
}

func join(k int, even, odd []int, emit func(lists)) {
	for _, v := range even {
		if v%2 != 0 {
			panic("an odd value came in on the even side")
		}
	}
	emit(model.KVOf(k, slices.Concat(even, odd)))
}

func total(values []int) (sum int) {
	for _, v := range values {
		sum += v
	}
	return sum
}

// A bag is an accumulator that contains a validity flag followed by the values. Add and Merge invalidate their first
// argument, as the Combiner contract allows, so reusing that accumulator panics.
type bag = []int

const (
	bagValid = iota
	bagInvalidated
)

type bagCombiner struct{}

func bags() model.Combiner[int, bag, []int] { return bagCombiner{} }

func (bagCombiner) New() bag { return bag{bagValid} }

func (bagCombiner) Add(a bag, v int) bag { return copyAndInvalidate(a, v) }

func (bagCombiner) Merge(a, b bag) bag { return copyAndInvalidate(a, read(b)...) }

func (bagCombiner) Result(a bag) []int { return slices.Clone(read(a)) }

// unmergingBagCombiner extends bagCombiner with Unmerge, which panics if a value to remove is missing.
type unmergingBagCombiner struct{ bagCombiner }

func (unmergingBagCombiner) Unmerge(a, b bag) bag {
	n := copyAndInvalidate(a)
	for _, v := range read(b) {
		i := slices.Index(read(n), v)
		if i < 0 {
			panic("a value was taken out of an accumulator that does not have it")
		}
		n = slices.Delete(n, i+1, i+2)
	}
	return n
}

func read(a bag) []int {
	if a[0] == bagInvalidated {
		panic("an accumulator was used after it had been given away")
	}
	return a[1:]
}

func copyAndInvalidate(a bag, more ...int) bag {
	n := append(bag{bagValid}, slices.Concat(read(a), more)...)
	a[0] = bagInvalidated
	return n
}
