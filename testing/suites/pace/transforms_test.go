package pace

import (
	"cmp"
	"fmt"
	"time"

	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/transforms"
	"github.com/millrace/millrace/triggers"
	"github.com/millrace/millrace/windowing"
)

const period = 5 * time.Second

var (
	fixed    = windowing.Fixed{Size: 2 * period}
	sessions = windowing.Sessions{Gap: period}
	grid     = transforms.Grid{Every: 2 * time.Second, MaxGap: period}
	within   = transforms.Within{Before: 2 * time.Second, After: period}
	delay    = triggers.AfterProcessingTime{Delay: time.Second}
	early    = triggers.AfterWatermark{Early: delay}
)

func text[T any](c model.PCollection[T]) texts {
	return transforms.Map(c, func(v T) string { return fmt.Sprint(v) })
}

func in(c rows, w model.WindowFn) rows {
	return transforms.Window(c, model.WindowingStrategy{Windows: w})
}
func sum(c rows) rows                                   { return transforms.CombinePerKey(c, transforms.Sum) }
func keyOf(r row) string                                { return r.Key }
func pair(k string, a, b int) string                    { return fmt.Sprint(k, a, b) }
func leftPair(k string, a, b int, found bool) string    { return fmt.Sprint(k, a, b, found) }
func fullPair(k string, a, b int, inA, inB bool) string { return fmt.Sprint(k, a, b, inA, inB) }
func foreignKey(_ string, v int) string                 { return []string{"a", "b", "c"}[v%3] }
func expiring(c rows) rows                              { return transforms.ExpiringTable(c, 2*period) }

// upserts turns a quarter of the values into deletions.
func upserts(c rows) model.PCollection[model.KV[string, *int]] {
	return transforms.Map(c, func(r row) model.KV[string, *int] {
		if r.Value%4 == 0 {
			return model.KV[string, *int]{Key: r.Key}
		}
		return model.KVOf(r.Key, &r.Value)
	})
}

func sumIn(s model.WindowingStrategy) func(a, b rows) texts {
	return func(a, _ rows) texts { return text(sum(transforms.Window(a, s))) }
}

func sumOver(frame transforms.Preceding) func(a, b rows) texts {
	return func(a, _ rows) texts { return text(transforms.CombineOver(a, frame, transforms.Sum)) }
}

func lookUp(a, side rows) texts {
	return transforms.MapWith(a, transforms.AsMap(side), func(r row, m transforms.MapView[string, int]) string {
		return fmt.Sprint(m.Get(r.Key))
	})
}

// evenThenOdd matches an even value, followed by the given step for odd values.
func evenThenOdd(odd transforms.Step[int]) func(a, b rows) texts {
	even := transforms.Step[int]{Name: "even", Where: func(v int, _ transforms.Match[int]) bool { return v%2 == 0 }}
	odd.Name = "odd"
	odd.Where = func(v int, _ transforms.Match[int]) bool { return v%2 == 1 }
	pattern := transforms.Pattern[int]{Within: period, Steps: []transforms.Step[int]{even, odd}}
	return func(a, _ rows) texts {
		return transforms.MatchPattern(a, pattern, func(k string, m transforms.Match[int]) string {
			if odd.Not {
				return fmt.Sprint(k, m.Last("even"))
			}
			return pair(k, m.Last("even"), m.Last("odd"))
		})
	}
}

var windowSubjects = []subject{
	{"fixed windows", "", sumIn(model.WindowingStrategy{Windows: fixed})},
	{"sliding windows", "", sumIn(model.WindowingStrategy{Windows: windowing.Sliding{Size: period, Every: 2 * time.Second}})},
	{"session windows", "", sumIn(model.WindowingStrategy{Windows: sessions})},
	{"sessions with lateness", "", sumIn(model.WindowingStrategy{Windows: sessions, Lateness: period, Panes: model.Retracting})},
	{"earliest timestamps", "", sumIn(model.WindowingStrategy{Windows: sessions, Timestamps: model.Earliest})},
	{"retracted early panes", "", sumIn(model.WindowingStrategy{Windows: fixed, Trigger: early, Panes: model.Retracting})},
	{"retracted early sessions", "", sumIn(model.WindowingStrategy{Windows: sessions, Trigger: early, Panes: model.Retracting})},
	{"two aggregations", "", func(a, _ rows) texts { return text(sum(in(sum(in(a, sessions)), fixed))) }},
	{"Top", "", func(a, _ rows) texts {
		return text(transforms.CombinePerKey(in(a, fixed), transforms.Top(2, cmp.Compare[int])))
	}},
	{"Distinct", "", func(a, _ rows) texts { return transforms.Distinct(transforms.Keys(in(a, fixed))) }},
	{"LatestPerKey", ties, func(a, _ rows) texts { return text(transforms.LatestPerKey(in(a, sessions))) }},
	{"windowed side input", "", func(a, b rows) texts { return lookUp(in(a, fixed), sum(in(b, fixed))) }},
	{"Wait", "", func(a, b rows) texts { return text(transforms.Wait(in(a, fixed), in(b, fixed))) }},
}

var keyedSubjects = []subject{
	{"Deduplicate", "order", func(a, _ rows) texts { return text(transforms.Deduplicate(a, keyOf, period)) }},
	{"Deduplicate in windows", "order", func(a, _ rows) texts { return text(transforms.Deduplicate(in(a, fixed), keyOf, period)) }},
	{"OrderByTime", "", func(a, _ rows) texts { return text(transforms.OrderByTime(a, cmp.Compare)) }},
	{"DetectSilence", "", func(a, _ rows) texts { return text(transforms.DetectSilence(a, period)) }},
	{"FillGaps", ties, func(a, _ rows) texts { return text(transforms.FillGaps(a, grid, nil)) }},
	{"interpolation", ties, func(a, _ rows) texts { return text(transforms.FillGaps(a, grid, transforms.Linear)) }},
	{"TimeWeightedMean", ties, func(a, _ rows) texts { return text(transforms.TimeWeightedMean(a, grid)) }},
	{"GroupIntoSessions", ties, func(a, _ rows) texts {
		return text(transforms.GroupIntoSessions(a, period, func(v int) bool { return v%5 == 0 }))
	}},
	{"CombineOver", "", sumOver(transforms.Preceding{Time: period})},
	{"CombineOver in windows", "", sumOver(transforms.Preceding{Window: fixed})},
	{"CombineOver with lateness", "", sumOver(transforms.Preceding{Time: period, Lateness: period})},
	{"CombineOver without an inverse", "", func(a, _ rows) texts {
		return text(transforms.CombineOver(a, transforms.Preceding{Time: period}, transforms.Max))
	}},
	{"MatchPattern", ties, evenThenOdd(transforms.Step[int]{})},
	{"negated step", ties, evenThenOdd(transforms.Step[int]{Not: true})},
	{"repeated step", ties, evenThenOdd(transforms.Step[int]{Min: 1, Max: 3})},
}

var joinSubjects = []subject{
	{"FullJoin", "", func(a, b rows) texts { return transforms.FullJoin(in(a, sessions), in(b, sessions), fullPair) }},
	{"JoinWithin", "", func(a, b rows) texts { return transforms.JoinWithin(a, b, within, pair) }},
	{"LeftJoinWithin", "", func(a, b rows) texts { return transforms.LeftJoinWithin(a, b, within, leftPair) }},
	{"FullJoinWithin", "", func(a, b rows) texts { return transforms.FullJoinWithin(a, b, within, fullPair) }},
	{"JoinAsOf", ties, func(a, b rows) texts { return transforms.JoinAsOf(a, b, leftPair) }},
	{"JoinAsOf with expiry", ties, func(a, b rows) texts {
		return transforms.JoinAsOf(a, b, leftPair, transforms.ValidFor(period), transforms.HistoryRetention(period))
	}},
	{"JoinAsOf with deletions", ties, func(a, b rows) texts {
		return transforms.JoinAsOf(b, upserts(a), func(k string, v int, version *int, found bool) string {
			return leftPair(k, v, *cmp.Or(version, new(0)), found)
		})
	}},
}

var tableSubjects = []subject{
	{"Table", ties, func(a, _ rows) texts { return text(transforms.Table(a)) }},
	{"UpsertTable", ties, func(a, _ rows) texts { return text(transforms.UpsertTable(upserts(a), 0)) }},
	{"MergeTable", "order", func(a, _ rows) texts {
		return text(transforms.MergeTable(upserts(a), 0, func(stored, update *int) { *update += *cmp.Or(stored, new(0)) }))
	}},
	{"ExpiringTable", ties, func(a, _ rows) texts { return text(expiring(a)) }},
	{"Suppress", ties, func(a, _ rows) texts { return text(transforms.Suppress(expiring(a), delay)) }},
	{"join of tables", ties, func(a, b rows) texts { return transforms.FullJoin(expiring(a), expiring(b), fullPair) }},
	{"foreign key", ties, func(a, b rows) texts {
		return text(transforms.LeftJoinByForeignKey(expiring(a), expiring(b), foreignKey, leftPair))
	}},
}

// listedSubjects depend on the pace by definition, so only their classification is checked.
var listedSubjects = []subject{
	{"discarded early panes", everything, sumIn(model.WindowingStrategy{Windows: fixed, Trigger: early, Panes: model.Discarding})},
	{"accumulated early sessions", everything, sumIn(model.WindowingStrategy{Windows: sessions, Trigger: early, Panes: model.Accumulating})},
	{"Changes", everything, func(a, _ rows) texts { return text(transforms.Changes(transforms.Table(a))) }},
	{"table as a side input", everything, func(a, b rows) texts { return lookUp(a, transforms.Table(b)) }},
	{"windows over a table", "pace, order", func(a, b rows) texts {
		return sumIn(model.WindowingStrategy{Windows: fixed, Lateness: period, Panes: model.Retracting})(transforms.Table(a), b)
	}},
	{"DeduplicateByProcessingTime", "pace, order", func(a, _ rows) texts { return text(transforms.DeduplicateByProcessingTime(a, keyOf, period)) }},
	{"GroupIntoBatches", "pace, order", func(a, _ rows) texts {
		return text(transforms.GroupIntoBatches(a, transforms.Batches{Values: 3, Wait: period}))
	}},
	{"LatestRow", "pace, order", func(a, _ rows) texts { return text(transforms.LatestRow(transforms.Table(a))) }},
	{"SamplePerKey", "pace, order", func(a, _ rows) texts { return text(transforms.SamplePerKey(in(a, fixed), 2)) }},
	{"SplitAhead", "pace, clock", func(a, _ rows) texts {
		rest, _ := transforms.SplitAhead(a, period)
		return text(rest)
	}},
}
