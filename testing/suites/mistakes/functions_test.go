package mistakes_test

import (
	"cmp"
	"context"
	"time"

	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/transforms"
	"github.com/millrace/millrace/triggers"
	"github.com/millrace/millrace/windowing"
)

type (
	pair  = model.KV[string, int]
	pairs = model.PCollection[pair]
)

func someInts(p *model.Pipeline) model.PCollection[int] { return transforms.Create(p, 1) }
func somePairs(p *model.Pipeline) pairs                 { return transforms.Create(p, model.KVOf("a", 1)) }

func same(n int) int { return n }

func patternOf(steps ...transforms.Step[int]) transforms.Pattern[int] {
	return transforms.Pattern[int]{Within: time.Hour, Steps: steps}
}

func matched(string, transforms.Match[int]) int { return 0 }

// nilFunctionCases are cases that pass a nil function to a transform.
var nilFunctionCases = []mistake{
	{"Map", func(p *model.Pipeline) { transforms.Map[int, int](someInts(p), nil) }},
	{"Map named double", func(p *model.Pipeline) { transforms.Map[int, int](someInts(p), nil, model.Name("double")) }},
	{"MapElement", func(p *model.Pipeline) { transforms.MapElement[int, int](someInts(p), nil) }},
	{"TryMap", func(p *model.Pipeline) { transforms.TryMap[int, int](someInts(p), nil) }},
	{"Filter", func(p *model.Pipeline) { transforms.Filter(someInts(p), nil) }},
	{"FilterMap", func(p *model.Pipeline) { transforms.FilterMap[int, int](someInts(p), nil) }},
	{"FlatMap", func(p *model.Pipeline) { transforms.FlatMap[int, int](someInts(p), nil) }},
	{"KeyBy", func(p *model.Pipeline) { transforms.KeyBy[int, int](someInts(p), nil) }},
	{"WithTimestamps", func(p *model.Pipeline) { transforms.WithTimestamps(someInts(p), nil) }},
	{"Partition", func(p *model.Pipeline) { transforms.Partition(someInts(p), 2, nil) }},
	{"Do", func(p *model.Pipeline) { transforms.Do[int, int](someInts(p), nil) }},
	{"Do2", func(p *model.Pipeline) { transforms.Do2[int, int, int](someInts(p), nil) }},
	{"Do3", func(p *model.Pipeline) { transforms.Do3[int, int, int, int](someInts(p), nil) }},
	{"ParDo", func(p *model.Pipeline) { transforms.ParDo[int, int](someInts(p), nil) }},
	{"ParDoKeyed", func(p *model.Pipeline) { transforms.ParDoKeyed[string, int, int](somePairs(p), nil) }},
	{"Deduplicate", func(p *model.Pipeline) { transforms.Deduplicate[int, int](someInts(p), nil, time.Hour) }},
	{"ForEach", func(p *model.Pipeline) { transforms.ForEachElement(someInts(p), nil) }},
	{"Reduce", func(p *model.Pipeline) { transforms.Reduce(somePairs(p), nil) }},
	{"CombinePerKey", func(p *model.Pipeline) { transforms.CombinePerKey[string, int, int, int](somePairs(p), nil) }},
	{"CombineGlobally", func(p *model.Pipeline) { transforms.CombineGlobally[int, int, int](someInts(p), nil) }},
	{"CoGroup", func(p *model.Pipeline) { transforms.CoGroup[string, int, int, int](somePairs(p), somePairs(p), nil) }},
	{"Join", func(p *model.Pipeline) { transforms.Join[string, int, int, int](somePairs(p), somePairs(p), nil) }},
	{"LeftJoin", func(p *model.Pipeline) { transforms.LeftJoin[string, int, int, int](somePairs(p), somePairs(p), nil) }},
	{"JoinByForeignKey", func(p *model.Pipeline) {
		transforms.JoinByForeignKey[string, string, int, int, int](somePairs(p), somePairs(p), nil, nil)
	}},
	{"LeftJoinByForeignKey", func(p *model.Pipeline) {
		transforms.LeftJoinByForeignKey[string, string, int, int, int](somePairs(p), somePairs(p), nil, nil)
	}},
	{"JoinWithin", func(p *model.Pipeline) {
		transforms.JoinWithin[string, int, int, int](somePairs(p), somePairs(p), transforms.Within{}, nil)
	}},
	{"LeftJoinWithin", func(p *model.Pipeline) {
		transforms.LeftJoinWithin[string, int, int, int](somePairs(p), somePairs(p), transforms.Within{}, nil)
	}},
	{"FullJoinWithin", func(p *model.Pipeline) {
		transforms.FullJoinWithin[string, int, int, int](somePairs(p), somePairs(p), transforms.Within{}, nil)
	}},
	{"JoinAsOf", func(p *model.Pipeline) { transforms.JoinAsOf[string, int, int, int](somePairs(p), somePairs(p), nil) }},
	{"MatchPattern", func(p *model.Pipeline) {
		transforms.MatchPattern[string, int, int](somePairs(p), patternOf(transforms.Step[int]{}), nil)
	}},
	{"MapWith", func(p *model.Pipeline) {
		transforms.MapWith[int, int, int](someInts(p), transforms.AsSingleton(someInts(p)), nil)
	}},
	{"FilterWith", func(p *model.Pipeline) { transforms.FilterWith(someInts(p), transforms.AsSingleton(someInts(p)), nil) }},
	{"DoWith", func(p *model.Pipeline) {
		transforms.DoWith[int, int, int](someInts(p), transforms.AsSingleton(someInts(p)), nil)
	}},
}

// downstreamOfErrorCases are cases that use the output of an invalid transform. Only the first error is reported.
var downstreamOfErrorCases = []mistake{
	{"Map, GroupByKey, and ForEach", func(p *model.Pipeline) {
		wrong := transforms.Filter(somePairs(p), nil)
		transforms.ForEachElement(transforms.GroupByKey(transforms.Map(wrong, func(p pair) pair { return p })), nil)
	}},
	{"Join", func(p *model.Pipeline) {
		wrong := transforms.Filter(somePairs(p), nil)
		transforms.Join(somePairs(p), wrong, join)
	}},
	{"a side input", func(p *model.Pipeline) {
		wrong := transforms.Filter(someInts(p), nil)
		transforms.MapWith(someInts(p), transforms.AsSingleton(wrong), plus)
	}},
	{"LateData", func(p *model.Pipeline) {
		var late model.LateData[int]
		transforms.CombineGlobally[int, int, int](someInts(p), nil, late.To())
		transforms.ForEachElement(late.Collection(), nil)
	}},
}

// invalidArgumentCases are cases that pass invalid functions or parameters to a transform.
var invalidArgumentCases = []mistake{
	{"two errors in one pipeline", func(p *model.Pipeline) {
		ints := someInts(p)
		transforms.Filter(ints, nil)
		transforms.ForEachElement(ints, nil)
	}},
	{"Partition into zero outputs", func(p *model.Pipeline) { transforms.Partition(someInts(p), 0, same) }},
	{"AsMultimap of a changelog", func(p *model.Pipeline) {
		log := transforms.Changes(transforms.Table(somePairs(p)))
		transforms.AsMultimap(transforms.Map(log, func(c transforms.Change[pair]) pair { return c.New }))
	}},
	{"AsMultimap of a changelog after MapWith", func(p *model.Pipeline) {
		log := transforms.Changes(transforms.Table(somePairs(p)))
		transforms.AsMultimap(transforms.MapWith(log, transforms.AsSingleton(someInts(p)), func(c transforms.Change[pair], _ int) pair { return c.New }))
	}},
	{"CombinePerKey with a constructor that returns nil", func(p *model.Pipeline) {
		transforms.CombinePerKey(somePairs(p), func() model.Combiner[int, int, int] { return nil })
	}},
	{"Async without Calls.AtOnce", func(p *model.Pipeline) {
		transforms.Async(someInts(p), transforms.Calls{}, func(_ context.Context, n int) (int, error) { return n, nil })
	}},
	{"Async with a negative timeout", func(p *model.Pipeline) {
		transforms.Async(someInts(p), transforms.Calls{AtOnce: 1, Timeout: -1}, func(_ context.Context, n int) (int, error) { return n, nil })
	}},
	{"Async downstream of a table", func(p *model.Pipeline) {
		transforms.Async(transforms.Values(transforms.Table(somePairs(p))), transforms.Calls{AtOnce: 1}, succeed)
	}},
	{"unordered Async of accumulating panes", func(p *model.Pipeline) {
		sums := transforms.CombinePerKey(transforms.Window(somePairs(p), lateUpdateStrategy(model.Accumulating)), transforms.Sum)
		transforms.Async(transforms.Values(sums), transforms.Calls{AtOnce: 1, Unordered: true}, succeed)
	}},
	{"AsyncBatches with a batch size of zero", func(p *model.Pipeline) {
		transforms.AsyncBatches(someInts(p), transforms.Calls{AtOnce: 1}, 0, func(_ context.Context, ns []int) ([]int, error) { return ns, nil })
	}},
	{"LimitRate without a rate", func(p *model.Pipeline) { transforms.LimitRate(someInts(p), 0, time.Second) }},
	{"SplitAhead downstream of a table", func(p *model.Pipeline) {
		transforms.SplitAhead(transforms.Values(transforms.Table(somePairs(p))), time.Hour)
	}},
	{"LimitRate downstream of a table", func(p *model.Pipeline) {
		transforms.LimitRate(transforms.Values(transforms.Table(somePairs(p))), 1, time.Second)
	}},
	{"Combine2 without a function for the result", func(p *model.Pipeline) {
		transforms.CombineGlobally(someInts(p), transforms.Combine2[int, int, int, int64, int64, string](transforms.Sum, transforms.Counting, nil))
	}},
	{"Field without a function", func(p *model.Pipeline) {
		transforms.CombineGlobally(someInts(p), transforms.Field[int](nil, transforms.Sum[int]))
	}},
	{"Changes of accumulating panes", func(p *model.Pipeline) {
		sums := transforms.CombinePerKey(transforms.Window(somePairs(p), strategy{Windows: minutes, Lateness: time.Hour, Panes: model.Accumulating}), transforms.Sum)
		transforms.Changes(sums)
	}},
	{"SplitAhead with a negative duration", func(p *model.Pipeline) { transforms.SplitAhead(someInts(p), -time.Second) }},
	{"JoinWithin with an empty interval", func(p *model.Pipeline) {
		transforms.JoinWithin(somePairs(p), somePairs(p), transforms.Within{Before: time.Hour, After: -day}, join)
	}},
	{"Top with a size of zero", func(p *model.Pipeline) { transforms.CombinePerKey(somePairs(p), transforms.Top(0, cmp.Compare[int])) }},
	{"Top without a function", func(p *model.Pipeline) { transforms.CombinePerKey(somePairs(p), transforms.Top[int](3, nil)) }},
	{"Sample with a size of zero", func(p *model.Pipeline) { transforms.Sample(someInts(p), 0) }},
	{"SamplePerKey with a negative size", func(p *model.Pipeline) { transforms.SamplePerKey(somePairs(p), -1) }},
	{"ExpiringTable with a TTL of zero", func(p *model.Pipeline) { transforms.ExpiringTable(somePairs(p), 0) }},
	{"ExpiringTable of a table", func(p *model.Pipeline) { transforms.ExpiringTable(transforms.Table(somePairs(p)), day) }},
	{"ExpiringTable of retracting panes", func(p *model.Pipeline) {
		sums := transforms.CombinePerKey(transforms.Window(somePairs(p), strategy{Windows: minutes, Lateness: day, Panes: model.Retracting}), transforms.Sum)
		transforms.ExpiringTable(sums, day)
	}},
	{"FilterByTime without a function", func(p *model.Pipeline) { transforms.FilterByTime(somePairs(p), nil) }},
	{"FilterByTime of windows", func(p *model.Pipeline) {
		always := func(pair) (from, until model.Timestamp) { return model.MinTimestamp, model.MaxTimestamp }
		transforms.FilterByTime(transforms.Window(somePairs(p), strategy{Windows: minutes}), always)
	}},
	{"UpsertTable with negative lateness", func(p *model.Pipeline) {
		transforms.UpsertTable(transforms.Create(p, model.KVOf("a", new(1))), -time.Second)
	}},
	{"JoinAsOf of a table", func(p *model.Pipeline) { transforms.JoinAsOf(somePairs(p), transforms.Table(somePairs(p)), joinFound) }},
	{"JoinAsOf with ValidFor of zero", func(p *model.Pipeline) {
		transforms.JoinAsOf(somePairs(p), somePairs(p), joinFound, transforms.ValidFor(0))
	}},
	{"JoinAsOf with a negative history retention", func(p *model.Pipeline) {
		transforms.JoinAsOf(somePairs(p), somePairs(p), joinFound, transforms.HistoryRetention(-time.Hour))
	}},
	{"Join with ValidFor", func(p *model.Pipeline) {
		transforms.Join(somePairs(p), somePairs(p), join, transforms.ValidFor(time.Hour))
	}},
	{"On with other types than the join", func(p *model.Pipeline) {
		transforms.Join(somePairs(p), somePairs(p), join, transforms.On(func(int, int, int) bool { return true }))
	}},
	{"On twice", func(p *model.Pipeline) {
		on := transforms.On(func(string, int, int) bool { return true })
		transforms.Join(somePairs(p), somePairs(p), join, on, on)
	}},
	{"On without a function", func(p *model.Pipeline) {
		transforms.Join(somePairs(p), somePairs(p), join, transforms.On[string, int, int](nil))
	}},
	{"GroupByKey with On", func(p *model.Pipeline) {
		transforms.GroupByKey(somePairs(p), transforms.On(func(string, int, int) bool { return true }))
	}},
	{"JoinWithin of a table", func(p *model.Pipeline) {
		transforms.JoinWithin(somePairs(p), transforms.Table(somePairs(p)), transforms.Within{}, join)
	}},
	{"DoKeyed of a table", func(p *model.Pipeline) {
		transforms.DoKeyed(transforms.Table(somePairs(p)), nil, func(context.Context, *transforms.Keyed[string, int], transforms.Output[int]) error { return nil })
	}},
	{"Suppress without a trigger", func(p *model.Pipeline) { transforms.Suppress(transforms.Table(somePairs(p)), nil) }},
	{"Suppress of a stream", func(p *model.Pipeline) { transforms.Suppress(somePairs(p), triggers.AfterCount{N: 2}) }},
	{"Suppress in windows", func(p *model.Pipeline) {
		sums := transforms.CombinePerKey(transforms.Window(somePairs(p), strategy{Windows: minutes, Panes: model.Retracting, Lateness: time.Hour}), transforms.Sum)
		transforms.Suppress(sums, triggers.AfterCount{N: 2})
	}},
	{"Join in windows whose trigger may finish", func(p *model.Pipeline) {
		once := transforms.Window(somePairs(p), strategy{Windows: minutes, Trigger: triggers.AfterCount{N: 1}, Panes: model.Discarding, MayFinish: true})
		transforms.Join(once, once, func(string, int, int) int { return 0 })
	}},
	{"FillGaps without a grid", func(p *model.Pipeline) { transforms.FillGaps(somePairs(p), transforms.Grid{}, nil) }},
	{"FillGaps in windows", func(p *model.Pipeline) {
		transforms.FillGaps(transforms.Window(somePairs(p), strategy{Windows: minutes}), transforms.Grid{Every: time.Minute, MaxGap: time.Hour}, nil)
	}},
	{"DetectSilence in windows and without a limit", func(p *model.Pipeline) {
		transforms.DetectSilence(transforms.Window(somePairs(p), strategy{Windows: minutes}), 0)
	}},
	{"ExpectDrops on a Window", func(p *model.Pipeline) {
		transforms.Window(somePairs(p), strategy{Windows: minutes}, model.ExpectDrops())
	}},
	{"TimeWeightedMean without MaxGap", func(p *model.Pipeline) {
		transforms.TimeWeightedMean(somePairs(p), transforms.Grid{Every: time.Minute})
	}},
	{"CombineOver with an empty Preceding", func(p *model.Pipeline) {
		transforms.CombineOver(somePairs(p), transforms.Preceding{}, transforms.Sum)
	}},
	{"CombineOver with both Time and Window", func(p *model.Pipeline) {
		transforms.CombineOver(somePairs(p), transforms.Preceding{Time: time.Hour, Window: minutes, Lateness: -time.Hour}, transforms.Sum)
	}},
	{"CombineOver of sliding windows", func(p *model.Pipeline) {
		transforms.CombineOver(somePairs(p), transforms.Preceding{Window: windowing.Sliding{Size: time.Hour, Every: time.Minute}}, transforms.Sum)
	}},
	{"CombineOver in windows", func(p *model.Pipeline) {
		transforms.CombineOver(transforms.Window(somePairs(p), strategy{Windows: minutes}), transforms.Preceding{Time: time.Hour}, transforms.Sum)
	}},
	{"Window without lateness after CombineOver with lateness", func(p *model.Pipeline) {
		over := transforms.CombineOver(somePairs(p), transforms.Preceding{Time: time.Hour, Lateness: time.Hour}, transforms.Sum)
		transforms.Window(over, strategy{Windows: minutes})
	}},
	{"MatchPattern without steps", func(p *model.Pipeline) { transforms.MatchPattern(somePairs(p), patternOf(), matched) }},
	{"MatchPattern without Within", func(p *model.Pipeline) {
		transforms.MatchPattern(somePairs(p), transforms.Pattern[int]{Steps: patternOf(transforms.Step[int]{}).Steps}, matched)
	}},
	{"MatchPattern with invalid steps", func(p *model.Pipeline) {
		wrong := patternOf(
			transforms.Step[int]{Name: "no refund", Not: true},
			transforms.Step[int]{Name: "order", Min: 3, Max: 2},
			transforms.Step[int]{Name: "no payment", Not: true, Next: true},
			transforms.Step[int]{Name: "order"})
		transforms.MatchPattern(somePairs(p), wrong, matched)
	}},
	{"MatchPattern in windows", func(p *model.Pipeline) {
		transforms.MatchPattern(transforms.Window(somePairs(p), strategy{Windows: minutes}), patternOf(transforms.Step[int]{}), matched)
	}},
	{"Wait for sessions", func(p *model.Pipeline) {
		visits := transforms.Window(someInts(p), strategy{Windows: sessions})
		transforms.Wait(visits, visits)
	}},
	{"Wait for an unbounded global window", func(p *model.Pipeline) { transforms.Wait(someInts(p), transforms.Values(transforms.Read(p, events{}))) }},
	{"Deduplicate with a duration of zero", func(p *model.Pipeline) { transforms.Deduplicate(someInts(p), same, 0) }},
	{"GroupIntoBatches without a limit", func(p *model.Pipeline) { transforms.GroupIntoBatches(somePairs(p), transforms.Batches{}) }},
	{"GroupIntoBatches with a negative Wait", func(p *model.Pipeline) {
		transforms.GroupIntoBatches(somePairs(p), transforms.Batches{Values: 100, Wait: -time.Second})
	}},
	{"Composite without a name", func(p *model.Pipeline) {
		transforms.Composite("", someInts(p), func(c model.PCollection[int]) model.PCollection[int] { return c })
	}},
	{"an option that is nil", func(p *model.Pipeline) { transforms.Map(someInts(p), same, model.Name("double"), nil) }},
}

// transformNameCases are cases with invalid or conflicting transform names.
var transformNameCases = []mistake{
	{"a duplicate name", func(p *model.Pipeline) {
		transforms.Map(someInts(p), same, model.Name("double"))
		transforms.Map(someInts(p), same, model.Name("double"))
	}},
	{"a duplicate name in a Composite", func(p *model.Pipeline) {
		transforms.Composite("sums", someInts(p), func(c model.PCollection[int]) model.PCollection[int] {
			transforms.Map(c, same, model.Name("double"))
			return transforms.Map(c, same, model.Name("double"))
		})
	}},
	{"an empty former name", func(p *model.Pipeline) { transforms.Map(someInts(p), same, model.FormerName("")) }},
	{"a former name equal to the current name", func(p *model.Pipeline) {
		transforms.Map(someInts(p), same, model.Name("double"), model.FormerName("double"))
	}},
	{"a former name that another transform has", func(p *model.Pipeline) {
		transforms.Map(someInts(p), same, model.Name("double"))
		transforms.Map(someInts(p), same, model.Name("twice"), model.FormerName("double"))
	}},
	{"a name that another transform had", func(p *model.Pipeline) {
		transforms.Map(someInts(p), same, model.Name("twice"), model.FormerName("double"))
		transforms.Map(someInts(p), same, model.Name("double"))
	}},
	{"a former name shared by two transforms", func(p *model.Pipeline) {
		transforms.Map(someInts(p), same, model.Name("twice"), model.FormerName("double"))
		transforms.Map(someInts(p), same, model.Name("thrice"), model.FormerName("double"))
	}},
}

// lateDataCases are cases that misuse LateData.
var lateDataCases = []mistake{
	{"LateData of Map", func(p *model.Pipeline) {
		var late model.LateData[int]
		transforms.Map(someInts(p), same, late.To())
	}},
	{"LateData of three inputs", func(p *model.Pipeline) {
		var late model.LateData[pair]
		in := transforms.Create(p, pair{})
		transforms.CoGroup3(in, in, in, func(string, []int, []int, []int, func(int)) {}, late.To())
	}},
	{"two LateData of a join", func(p *model.Pipeline) {
		var left, right model.LateData[pair]
		transforms.Join(somePairs(p), somePairs(p), join, left.To(), right.To())
	}},
	{"LateData shared by two aggregations", func(p *model.Pipeline) {
		var late model.LateData[pair]
		transforms.GroupByKey(somePairs(p), late.To())
		transforms.GroupByKey(somePairs(p), late.To())
	}},
	{"LateData with the wrong element type", func(p *model.Pipeline) {
		var late model.LateData[int]
		transforms.GroupByKey(somePairs(p), late.To())
	}},
	{"LateData shared by two Counts", func(p *model.Pipeline) {
		var late model.LateData[int]
		transforms.Count(someInts(p), late.To())
		transforms.Count(someInts(p), late.To())
	}},
	{"LateData of Count with the wrong element type", func(p *model.Pipeline) {
		var late model.LateData[string]
		transforms.Count(someInts(p), late.To())
	}},
}
