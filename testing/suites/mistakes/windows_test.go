package mistakes_test

import (
	"context"
	"time"

	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/source"
	"github.com/millrace/millrace/transforms"
	"github.com/millrace/millrace/triggers"
	"github.com/millrace/millrace/windowing"
)

type strategy = model.WindowingStrategy

const day = 24 * time.Hour

var (
	minutes             = windowing.Fixed{Size: time.Minute}
	sessions            = windowing.Sessions{Gap: time.Minute}
	everyElementTrigger = triggers.Repeatedly{Trigger: triggers.AfterCount{N: 1}}
)

// events is an unbounded source of pairs.
type events struct{ source.Source[pair] }

func (events) Bounded() bool { return false }

func windowFnCase(w model.WindowFn) func(*model.Pipeline) {
	return func(p *model.Pipeline) { transforms.Window(somePairs(p), strategy{Windows: w}) }
}

func triggerCase(t model.Trigger) func(*model.Pipeline) {
	return func(p *model.Pipeline) {
		transforms.Window(somePairs(p), strategy{Windows: minutes, Trigger: t, Panes: model.Discarding})
	}
}

// byValue is a window function that assigns windows based on the element, which must be an int.
type byValue struct{ windowing.Fixed }

func (byValue) ElementType() string { return "an int" }
func (byValue) AssignElementWindows(dst []model.Window, _ int, _ model.Timestamp) []model.Window {
	return dst
}

var windows = []mistake{
	{"Window without a window function", func(p *model.Pipeline) { transforms.Window(somePairs(p), strategy{}) }},
	{"Fixed without a size", windowFnCase(windowing.Fixed{})},
	{"Fixed with a fractional-microsecond Size", windowFnCase(windowing.Fixed{Size: 1500})},
	{"Fixed with Offset equal to Size", windowFnCase(windowing.Fixed{Size: day, Offset: day})},
	{"Fixed with a sub-microsecond Offset", windowFnCase(windowing.Fixed{Size: day, Offset: 1})},
	{"Sliding with too many windows per element", windowFnCase(windowing.Sliding{Size: day, Every: time.Microsecond})},
	{"Sliding with too many slices", windowFnCase(windowing.Sliding{Size: day, Every: 999999 * time.Microsecond})},
	{"Sessions without a gap", windowFnCase(windowing.Sessions{})},
	{"Days without a zone", windowFnCase(windowing.Days{})},
	{"Days with an Offset longer than a day", windowFnCase(windowing.Days{Zone: time.UTC, Offset: 30 * time.Hour})},
	{"Months in time.Local", windowFnCase(windowing.Months{Zone: time.Local})},
	{"negative allowed lateness", func(p *model.Pipeline) {
		transforms.Window(somePairs(p), strategy{Windows: minutes, Lateness: -day, Panes: model.Discarding})
	}},
	{"a window function for a different element type", windowFnCase(byValue{minutes})},
}

var strategies = []mistake{
	{"AfterCount of zero", triggerCase(triggers.AfterCount{})},
	{"AfterProcessingTime with a negative Delay", triggerCase(triggers.AfterProcessingTime{Delay: -1})},
	{"AfterProcessingTime with a sub-microsecond Align", triggerCase(triggers.AfterProcessingTime{Align: 1})},
	{"AfterAll without subtriggers", triggerCase(triggers.AfterAll{})},
	{"AfterAny of nil", triggerCase(triggers.AfterAny{triggers.AfterCount{N: 1}, nil})},
	{"a trigger that finishes", triggerCase(triggers.AfterCount{N: 1})},
}

var panes = []mistake{
	{"a trigger without Panes", func(p *model.Pipeline) {
		transforms.Window(somePairs(p), strategy{Windows: minutes, Trigger: everyElementTrigger})
	}},
	{"an unknown Panes value", func(p *model.Pipeline) { transforms.Window(somePairs(p), strategy{Windows: minutes, Panes: 9}) }},
	{"Count of accumulating panes", func(p *model.Pipeline) {
		early := transforms.Window(somePairs(p), strategy{Windows: minutes, Trigger: everyElementTrigger, Panes: model.Accumulating})
		sums := transforms.CombinePerKey(early, transforms.Sum)
		transforms.Count(transforms.Values(sums))
	}},
	{"Join of discarding panes", func(p *model.Pipeline) {
		early := transforms.Window(somePairs(p), strategy{Windows: minutes, Trigger: everyElementTrigger, Panes: model.Discarding})
		transforms.Join(early, early, join)
	}},
	{"Distinct in sessions with accumulating panes", func(p *model.Pipeline) {
		early := transforms.Window(somePairs(p), strategy{Windows: sessions, Trigger: everyElementTrigger, Panes: model.Accumulating})
		transforms.Distinct(transforms.Values(early))
	}},
	{"retractions into a non-retracting aggregation", func(p *model.Pipeline) {
		sums := transforms.CombinePerKey(transforms.Window(somePairs(p), strategy{Windows: minutes, Lateness: day, Panes: model.Retracting}), transforms.Sum)
		daily := transforms.Window(sums, strategy{Windows: windowing.Fixed{Size: day}})
		transforms.CombinePerKey(daily, transforms.Sum)
	}},
	{"a table in fixed windows", func(p *model.Pipeline) {
		transforms.Window(transforms.Table(somePairs(p)), strategy{Windows: windowing.Fixed{Size: time.Hour}, Panes: model.Retracting})
	}},
	{"retractions for JoinAsOf", func(p *model.Pipeline) {
		once := transforms.Window(somePairs(p), strategy{Windows: windowing.Global{}, Trigger: everyElementTrigger, Panes: model.Retracting})
		transforms.JoinAsOf(somePairs(p), transforms.CombinePerKey(once, transforms.Sum), joinFound)
	}},
	{"retractions for ForEach", func(p *model.Pipeline) {
		sums := transforms.CombinePerKey(transforms.Window(somePairs(p), strategy{Windows: minutes, Lateness: day, Panes: model.Retracting}), transforms.Sum)
		transforms.ForEachElement(sums, func(context.Context, model.Element[pair]) error { return nil })
	}},
}

func join(string, int, int) int { return 0 }

func joinFound(string, int, int, bool) int { return 0 }

// inputs are cases whose inputs are incompatible with each other, or unbounded where a bounded input is required.
var inputs = []mistake{
	{"a nil pipeline", func(p *model.Pipeline) {
		err := (*model.Pipeline)(nil).Err()
		p.Fail(model.UserSite(), "Run", err)
	}},
	{"Flatten of two pipelines", func(p *model.Pipeline) {
		var other model.Pipeline
		transforms.Flatten(somePairs(p), somePairs(&other))
	}},
	{"Flatten of different windows", func(p *model.Pipeline) {
		byMinute := transforms.Window(somePairs(p), strategy{Windows: minutes})
		transforms.Flatten(byMinute, transforms.Create(p, model.KVOf("a", 1)))
	}},
	{"Join of different windows", func(p *model.Pipeline) {
		byMinute := transforms.Window(somePairs(p), strategy{Windows: minutes})
		late := transforms.Window(somePairs(p), strategy{Windows: minutes, Lateness: day, Panes: model.Accumulating})
		transforms.Join(byMinute, late, join)
	}},
	{"Join of a table and a stream", func(p *model.Pipeline) {
		transforms.Join(transforms.Table(somePairs(p)), transforms.Create(p, model.KVOf("a", 1)), join)
	}},
	{"Join of the sessions of two streams", func(p *model.Pipeline) {
		perVisit := func() model.PCollection[pair] {
			return transforms.CombinePerKey(transforms.Window(transforms.Create(p, pair{}), strategy{Windows: sessions}), transforms.Sum)
		}
		transforms.Join(perVisit(), perVisit(), join)
	}},
	{"JoinAsOf in windows", func(p *model.Pipeline) {
		byMinute := transforms.Window(somePairs(p), strategy{Windows: minutes})
		transforms.JoinAsOf(byMinute, byMinute, joinFound)
	}},
	{"SpreadHotKeys in windows with multiple panes", func(p *model.Pipeline) {
		late := transforms.Window(somePairs(p), strategy{Windows: minutes, Lateness: day, Panes: model.Accumulating})
		transforms.SpreadHotKeys(late, late)
	}},
	{"Filter between SpreadHotKeys and FullJoin", func(p *model.Pipeline) {
		left, right := transforms.SpreadHotKeys(somePairs(p), somePairs(p))
		some := transforms.Filter(left, func(kv model.KV[transforms.KeyPart[string], int]) bool { return kv.Value > 0 })
		transforms.FullJoin(some, right, func(transforms.KeyPart[string], int, int, bool, bool) int { return 0 })
	}},
	{"Filter and Reshuffle between SpreadHotKeys and FullJoin", func(p *model.Pipeline) {
		left, right := transforms.SpreadHotKeys(somePairs(p), somePairs(p))
		some := transforms.Filter(left, func(kv model.KV[transforms.KeyPart[string], int]) bool { return kv.Value > 0 })
		transforms.FullJoin(transforms.Reshuffle(some), right, func(transforms.KeyPart[string], int, int, bool, bool) int { return 0 })
	}},
	{"SplitAhead between SpreadHotKeys and FullJoin", func(p *model.Pipeline) {
		left, right := transforms.SpreadHotKeys(somePairs(p), somePairs(p))
		rest, _ := transforms.SplitAhead(left, time.Hour)
		transforms.FullJoin(rest, right, func(transforms.KeyPart[string], int, int, bool, bool) int { return 0 })
	}},
	{"Deduplicate between SpreadHotKeys and FullJoin", func(p *model.Pipeline) {
		left, right := transforms.SpreadHotKeys(somePairs(p), somePairs(p))
		once := transforms.Deduplicate(left, func(kv model.KV[transforms.KeyPart[string], int]) int { return kv.Value }, time.Hour)
		transforms.FullJoin(once, right, func(transforms.KeyPart[string], int, int, bool, bool) int { return 0 })
	}},
	{"FullJoin with On of SpreadHotKeys", func(p *model.Pipeline) {
		left, right := transforms.SpreadHotKeys(somePairs(p), somePairs(p))
		on := transforms.On(func(transforms.KeyPart[string], int, int) bool { return true })
		transforms.FullJoin(left, right, func(transforms.KeyPart[string], int, int, bool, bool) int { return 0 }, on)
	}},
	{"AntiJoin with Accumulating panes", func(p *model.Pipeline) {
		late := transforms.Window(somePairs(p), strategy{Windows: minutes, Lateness: day, Panes: model.Accumulating})
		transforms.AntiJoin(late, late)
	}},
	{"Window between SpreadHotKeys and Join", func(p *model.Pipeline) {
		left, right := transforms.SpreadHotKeys(somePairs(p), somePairs(p))
		hourly := strategy{Windows: windowing.Fixed{Size: time.Hour}}
		transforms.Join(transforms.Window(left, hourly), transforms.Window(right, hourly), func(transforms.KeyPart[string], int, int) int { return 0 })
	}},
	{"JoinAsOf of SpreadHotKeys", func(p *model.Pipeline) {
		left, right := transforms.SpreadHotKeys(somePairs(p), somePairs(p))
		transforms.JoinAsOf(left, right, func(transforms.KeyPart[string], int, int, bool) int { return 0 })
	}},
	{"LatestRow of unencodable rows", func(p *model.Pipeline) {
		rows := transforms.Map(transforms.Table(somePairs(p)), func(kv model.KV[string, int]) model.KV[int, chan int] { return model.KV[int, chan int]{Key: kv.Value} })
		transforms.LatestRow(rows)
	}},
	{"LatestRow of a stream", func(p *model.Pipeline) { transforms.LatestRow(somePairs(p)) }},
	{"GroupByKey of an unbounded input", func(p *model.Pipeline) { transforms.GroupByKey(transforms.Read(p, events{})) }},
	{"JoinByForeignKey of a stream", func(p *model.Pipeline) {
		self := func(key string, _ int) string { return key }
		transforms.JoinByForeignKey(transforms.Read(p, events{}), transforms.Table(transforms.Read(p, events{})), self, join)
	}},
	{"Count of an unbounded input", func(p *model.Pipeline) { transforms.Count(transforms.Values(transforms.Read(p, events{}))) }},
	{"Join with an unbounded left input", func(p *model.Pipeline) { transforms.Join(transforms.Read(p, events{}), somePairs(p), join) }},
	{"Join with an unbounded right input", func(p *model.Pipeline) { transforms.Join(somePairs(p), transforms.Read(p, events{}), join) }},
	{"Join of two unbounded inputs", func(p *model.Pipeline) {
		transforms.Join(transforms.Read(p, events{}), transforms.Read(p, events{}), join)
	}},
	{"self-join of an unbounded input", func(p *model.Pipeline) {
		all := transforms.Read(p, events{})
		transforms.Join(all, all, join)
	}},
}
