package enginetest

import (
	"context"
	"iter"
	"maps"
	"slices"

	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/transforms"
	"github.com/millrace/millrace/windowing"
)

// A shape specifies how a pipeline turns its windowed numbers into lists by key.
type shape int

const (
	combined   shape = iota // pre-aggregated before the shuffle if possible
	grouped                 // never pre-aggregated
	cogroup                 // even values in the left input, odd values in the right
	carried                 // windows are assigned upstream of the combine
	reshuffled              // spread over the tasks before the combine
	twice                   // combined by key, and again by half as many keys
	rewindowed              // combined by key, and again in windows that follow from the panes' timestamps
	shapes
)

func (s shape) String() string {
	return [...]string{"combined", "grouped", "cogroup", "carried", "reshuffled", "twice", "rewindowed"}[s]
}

// branches reports whether elements take multiple paths and can therefore overtake each other.
func (s shape) branches() bool { return s == twice || s == reshuffled || s == cogroup }

// held reports whether the watermark of a second aggregation depends on the holds or retractions of the first, which
// the reference does not model.
func (s shape) held(w model.WindowingStrategy) bool {
	return s == rewindowed || s == twice && (w.Timestamps != model.EndOfWindow || w.Panes == model.Retracting)
}

// An output is an element that a pipeline emitted.
type output struct {
	key    int
	values []int
	meta   model.Meta
}

// build builds c's pipeline, which appends its output to out.
func (c testCase) build(p *model.Pipeline, out *[]output) {
	transforms.ForEachElement(c.shape.of(c.input(p)), func(_ context.Context, e model.Element[lists]) error {
		*out = append(*out, output{e.Value.Key, slices.Sorted(slices.Values(e.Value.Value)), e.Meta})
		return nil
	}, model.WithRetractions())
}

// input returns c's numbers, windowed.
func (c testCase) input(p *model.Pipeline) model.PCollection[number] {
	var inputs []model.PCollection[number]
	for i := range c.sources {
		s := &script{open: c.layout.stopped, fastest: c.fastest}
		for j := i; j < len(c.splits); j += c.sources {
			s.splits = append(s.splits, c.splits[j])
		}
		inputs = append(inputs, transforms.Read(p, s))
	}
	return transforms.Window(transforms.Flatten(inputs...), c.strategy)
}

type lists = model.KV[int, []int]

func (s shape) of(c model.PCollection[number]) model.PCollection[lists] {
	switch s {
	case grouped:
		return transforms.Map(transforms.GroupByKey(c), func(g model.KV[int, iter.Seq[int]]) lists {
			return model.KVOf(g.Key, slices.Collect(g.Value))
		})
	case cogroup:
		even := transforms.Filter(c, func(n number) bool { return n.Value%2 == 0 })
		odd := transforms.Filter(c, func(n number) bool { return n.Value%2 != 0 })
		return transforms.CoGroup(even, odd, joinSides)
	case carried:
		c = transforms.Do(c, func(_ context.Context, e model.Element[number], out transforms.Output[number]) error {
			out.Emit(e.Value)
			return nil
		})
	case reshuffled:
		c = transforms.Reshuffle(c)
	case twice:
		return transforms.CombinePerKey(combineAndHalveKeys(c), bagsOfLists)
	case rewindowed:
		small := model.WindowingStrategy{Windows: windowing.Fixed{Size: us(4)}}
		return transforms.CombinePerKey(transforms.Window(combineAndHalveKeys(c), small), bagsOfLists)
	}
	return transforms.CombinePerKey(c, bags)
}

// combineAndHalveKeys combines c by key, and then maps the results to half as many keys.
func combineAndHalveKeys(c model.PCollection[number]) model.PCollection[lists] {
	return transforms.Map(transforms.EachPane(transforms.CombinePerKey(c, bags)), func(g lists) lists { return model.KVOf(g.Key%2, g.Value) })
}

func joinSides(k int, even, odd []int, emit func(lists)) {
	for _, v := range even {
		if v%2 != 0 {
			panic("an odd value came in on the even side")
		}
	}
	emit(model.KVOf(k, slices.Concat(even, odd)))
}

// A bag counts values. Its combiner invalidates the first argument of Add and Merge, as a combiner may.
type bag = map[int]int

// invalidBagMarker marks a bag that must not be used again.
const invalidBagMarker = -1 << 40

func renewed(a bag) bag {
	if _, bad := a[invalidBagMarker]; bad {
		panic("an accumulator was used after it had been given away")
	}
	n := maps.Clone(a)
	a[invalidBagMarker] = 1
	return n
}

type bagCombiner struct{}

func bags() model.Combiner[int, bag, []int] { return bagCombiner{} }

func (bagCombiner) New() bag { return bag{} }

func (bagCombiner) Add(a bag, v int) bag {
	n := renewed(a)
	n[v]++
	return n
}

func (bagCombiner) Merge(a, b bag) bag {
	n := renewed(a)
	if _, bad := b[invalidBagMarker]; bad {
		panic("an accumulator was merged after it had been given away")
	}
	for v, times := range b {
		n[v] += times
	}
	return n
}

func (bagCombiner) Result(a bag) (values []int) {
	if _, bad := a[invalidBagMarker]; bad {
		panic("an accumulator was read after it had been given away")
	}
	for v, times := range a {
		values = append(values, slices.Repeat([]int{v}, times)...)
	}
	return values
}

// bagsOfLists returns a combiner that puts the elements of lists into bags.
func bagsOfLists() model.Combiner[[]int, bag, []int] { return listBagCombiner{} }

type listBagCombiner struct{ bagCombiner }

func (l listBagCombiner) Add(a bag, values []int) bag {
	for _, v := range values {
		a = l.bagCombiner.Add(a, v)
	}
	return a
}
