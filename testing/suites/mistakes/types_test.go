package mistakes_test

import (
	"sync"
	"time"

	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/transforms"
	"github.com/millrace/millrace/windowing"
)

// An order has one field of each kind that cannot be encoded.
type order struct {
	Price  float64
	Note   any
	Notify func()
	Done   chan bool
	lock   sync.Mutex //lint:ignore U1000 it is refused
}

// A route has one field of each kind that is not allowed in a key.
type route struct {
	Price float64
	From  *int
	At    time.Time
}

// A collector is a combiner whose accumulator is a function.
type collector struct{}

func (collector) New() func()                { return nil }
func (collector) Add(f func(), _ int) func() { return f }
func (collector) Merge(f, _ func()) func()   { return f }
func (collector) Result(func()) int          { return 0 }

// unencodableTypeCases are cases that require encoding a type that cannot be encoded. Package coder has the full list of rejected
// types.
var unencodableTypeCases = []mistake{
	{"GroupByKey of fields that cannot be encoded", func(p *model.Pipeline) {
		transforms.GroupByKey(transforms.Create[model.KV[string, *order]](p))
	}},
	{"Distinct of fields that cannot be compared", func(p *model.Pipeline) { transforms.Distinct(transforms.Create[route](p)) }},
	{"CombinePerKey with an accumulator that cannot be encoded", func(p *model.Pipeline) {
		transforms.CombinePerKey(somePairs(p), func() model.Combiner[int, func(), int] { return collector{} })
	}},
	{"Join of values that cannot be encoded", func(p *model.Pipeline) {
		left, right := transforms.Create[model.KV[string, any]](p), transforms.Create[model.KV[string, func()]](p)
		transforms.Join(left, right, func(string, any, func()) int { return 0 })
	}},
	{"GroupByKey of a GroupByKey", func(p *model.Pipeline) { transforms.GroupByKey(transforms.GroupByKey(somePairs(p))) }},
}

func plus(a, b int) int { return a + b }

// sideInputCases are cases with side inputs that are invalid or incompatible with the main input.
var sideInputCases = []mistake{
	{"no side input", func(p *model.Pipeline) { transforms.MapWith(someInts(p), transforms.Side[int]{}, plus) }},
	{"no second side input", func(p *model.Pipeline) {
		both := transforms.Both(transforms.AsSingleton(someInts(p)), transforms.Side[int]{})
		transforms.MapWith(someInts(p), both, func(n int, _ transforms.Pair[int, int]) int { return n })
	}},
	{"a side input with iter.Seq values", func(p *model.Pipeline) { transforms.AsMap(transforms.GroupByKey(somePairs(p))) }},
	{"a main input that cannot be encoded", func(p *model.Pipeline) {
		transforms.MapWith(transforms.Create[func()](p), transforms.AsSingleton(someInts(p)), func(func(), int) int { return 0 })
	}},
	{"a side input with keys that cannot be compared", func(p *model.Pipeline) {
		transforms.AsMap(transforms.Create[model.KV[float64, int]](p))
	}},
	{"an unbounded side input in the global window", func(p *model.Pipeline) { transforms.AsMap(transforms.Read(p, events{})) }},
	{"a side input in session windows", func(p *model.Pipeline) {
		transforms.AsMap(transforms.Window(somePairs(p), strategy{Windows: sessions}))
	}},
	{"a windowed side input with a main input in the global window", func(p *model.Pipeline) {
		side := transforms.Values(transforms.Window(somePairs(p), strategy{Windows: minutes}))
		transforms.MapWith(someInts(p), transforms.AsSingleton(side), plus)
	}},
	{"a side input with element-dependent windows", func(p *model.Pipeline) {
		main := transforms.Window(someInts(p), strategy{Windows: minutes})
		side := transforms.Window(someInts(p), strategy{Windows: byValue{minutes}})
		transforms.MapWith(main, transforms.AsSingleton(side), plus)
	}},
	{"AsIterable of per-key sums with multiple panes", func(p *model.Pipeline) {
		sums := transforms.CombinePerKey(transforms.Window(somePairs(p), strategy{Windows: minutes, Lateness: day, Panes: model.Accumulating}), transforms.Sum)
		transforms.AsIterable(transforms.Values(sums))
	}},
	{"AsSingleton of per-key sums with multiple panes", func(p *model.Pipeline) {
		sums := transforms.CombinePerKey(transforms.Window(somePairs(p), strategy{Windows: minutes, Lateness: day, Panes: model.Accumulating}), transforms.Sum)
		transforms.AsSingleton(transforms.Values(sums))
	}},
	{"a retracting main input with a multi-pane side input", func(p *model.Pipeline) {
		sums := transforms.CombinePerKey(transforms.Window(somePairs(p), strategy{Windows: windowing.Global{}, Trigger: everyElementTrigger, Panes: model.Retracting}), transforms.Sum)
		side := transforms.Window(someInts(p), strategy{Windows: windowing.Global{}, Trigger: everyElementTrigger, Panes: model.Discarding})
		transforms.MapWith(transforms.Values(sums), transforms.AsSingleton(side), plus)
	}},
}
