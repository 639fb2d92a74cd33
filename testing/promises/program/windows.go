package main

import (
	"fmt"
	"iter"
	"slices"
	"strings"
	"time"

	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/sketches"
	"github.com/millrace/millrace/transforms"
	"github.com/millrace/millrace/triggers"
	"github.com/millrace/millrace/windowing"
)

// windows covers open windows for each aggregation, combiner and windowed join.
func windows(p *model.Pipeline) {
	rows := read(p)
	minutes := transforms.Window(rows, minute)
	kinds := amounts(minutes)
	write(transforms.Count(transforms.Keys(kinds), model.Name("count")), "count")
	write(transforms.CombinePerKey(kinds, transforms.Mean, model.Name("mean")), "mean")
	write(transforms.CombinePerKey(kinds, transforms.Min, model.Name("min")), "min")
	write(transforms.CombinePerKey(kinds, transforms.Top(3, func(a, b int64) int { return int(a - b) }), model.Name("top")), "top")
	write(transforms.CombinePerKey(kinds, transforms.Combine2(transforms.Sum[int64], transforms.Max[int64], func(s, m int64) string { return fmt.Sprint(s, "/", m) }), model.Name("two")), "two")
	write(transforms.CombinePerKey(kinds, sketches.Quantiles[int64](0.01, 0.5, 0.9), model.Name("quantiles")), "quantiles")
	write(transforms.CombinePerKey(transforms.Map(minutes, func(r Row) model.KV[string, string] { return model.KVOf(r.Kind, r.User) }), sketches.CountDistinct[string], model.Name("distinct users")), "distinct-users")
	write(transforms.Distinct(transforms.Keys(kinds), model.Name("distinct")), "distinct")
	write(transforms.Reduce(kinds, func(a, b int64) int64 { return max(a, b) }, model.Name("reduce")), "reduce")
	lists := transforms.GroupByKey(kinds, model.Name("group"))
	write(transforms.Map(lists, func(kv model.KV[string, iter.Seq[int64]]) string { return kv.Key + ": " + sorted(kv.Value) }), "group")
	sliding := transforms.Window(rows, model.WindowingStrategy{Windows: windowing.Sliding{Size: 5 * time.Minute, Every: time.Minute}})
	write(transforms.CombinePerKey(amounts(sliding), transforms.Sum, model.Name("sliding")), "sliding")
	zone := time.FixedZone("Lima", -5*3600)
	write(transforms.CombineGlobally(transforms.Values(amounts(transforms.Window(rows, model.WindowingStrategy{Windows: windowing.Days{Zone: zone}}))), transforms.Sum, model.Name("day")), "day")
	a, b, c := of(minutes, "k0"), of(minutes, "k1"), of(minutes, "k2", "k3")
	write(transforms.Join(a, b, func(k string, a, b int64) string { return fmt.Sprint(k, a, b) }, model.Name("join")), "join")
	as, bs := transforms.SpreadHotKeys(a, b, model.Name("spread"))
	write(transforms.Join(as, bs, func(k transforms.KeyPart[string], a, b int64) string { return fmt.Sprint(k.Key, a, b) }, model.Name("spread join")), "spread-join")
	write(transforms.LeftJoin(a, b, func(k string, a, b int64, found bool) string { return fmt.Sprint(k, a, b, found) }, model.Name("left join")), "left-join")
	write(transforms.FullJoin(a, b, func(k string, a, b int64, inA, inB bool) string { return fmt.Sprint(k, a, b, inA, inB) }, model.Name("full join")), "full-join")
	write(transforms.CoGroup3(a, b, c, func(k string, a, b, c []int64, emit func(string)) {
		emit(fmt.Sprint(k, " ", sorted(slices.Values(a)), "|", sorted(slices.Values(b)), "|", sorted(slices.Values(c))))
	}, model.Name("group of three")), "cogroup3")
}

// sessionWindows covers merging windows and their downstream results.
func sessionWindows(p *model.Pipeline) {
	rows := read(p)
	sessions := transforms.Window(byUser(rows), model.WindowingStrategy{Windows: windowing.Sessions{Gap: 4 * time.Second}, Lateness: time.Minute, Panes: model.Retracting})
	visits := transforms.CombinePerKey(sessions, func() model.Combiner[Row, Visit, Visit] { return visit{} }, model.Name("visits"))
	write(visits, "table-visits")
	lengths := transforms.Map(visits, func(kv model.KV[string, Visit]) int64 { return kv.Value.Rows })
	write(transforms.Count(transforms.Window(lengths, model.WindowingStrategy{Windows: windowing.Fixed{Size: 5 * time.Minute}, Lateness: 2 * time.Minute, Panes: model.Retracting}), model.Name("lengths")), "table-lengths")
	plain := transforms.Window(byUser(rows), model.WindowingStrategy{Windows: windowing.Sessions{Gap: 20 * time.Second}})
	total := transforms.CombinePerKey(plain, func() model.Combiner[Row, Visit, Visit] { return visit{} }, model.Name("long visits"))
	write(total, "long-visits")
	hourly := transforms.Window(total, model.WindowingStrategy{Windows: windowing.Fixed{Size: 3 * time.Minute}})
	write(transforms.Count(transforms.Map(hourly, func(kv model.KV[string, Visit]) int64 { return kv.Value.Rows }), model.Name("chained")), "chained")
}

// triggered covers each trigger, in fixed windows and sessions.
func triggered(p *model.Pipeline) {
	rows := read(p)
	for name, t := range map[string]model.Trigger{
		"early-late": triggers.AfterWatermark{Early: triggers.AfterCount{N: 7}, Late: triggers.Always{}},
		"any":        triggers.Repeatedly{Trigger: triggers.AfterAny{triggers.AfterCount{N: 11}, triggers.AfterProcessingTime{Delay: 1000 * time.Hour}}},
		"all":        triggers.Repeatedly{Trigger: triggers.AfterAll{triggers.AfterCount{N: 5}, triggers.AfterCount{N: 13}}},
		"each":       triggers.AfterEach{triggers.AfterCount{N: 3}, triggers.AfterCount{N: 4}, triggers.Repeatedly{Trigger: triggers.AfterCount{N: 9}}},
		"until":      triggers.Repeatedly{Trigger: triggers.OrFinally{Main: triggers.Repeatedly{Trigger: triggers.AfterCount{N: 4}}, Until: triggers.AfterCount{N: 10}}},
		"never":      triggers.Never{},
		"clock":      triggers.AfterWatermark{Early: triggers.AfterProcessingTime{Delay: 300 * time.Millisecond}, Late: triggers.AfterSynchronizedProcessingTime{}},
	} {
		s := model.WindowingStrategy{Windows: windowing.Fixed{Size: 2 * time.Minute}, Trigger: t, Lateness: 30 * time.Second, Panes: model.Retracting, Closing: model.FireAlways}
		write(transforms.CombinePerKey(amounts(transforms.Window(rows, s, model.Name("windows "+name))), transforms.Sum, model.Name(name)), "table-"+name)
		s.Windows = windowing.Sessions{Gap: 3 * time.Second}
		users := transforms.Map(transforms.Window(rows, s, model.Name("sessions "+name)), func(r Row) model.KV[string, int64] { return model.KVOf(r.User, r.Amount) })
		write(transforms.CombinePerKey(users, transforms.Sum, model.Name("sessions of "+name)), "table-sessions-"+name)
	}
	discarded := transforms.Window(rows, model.WindowingStrategy{Windows: windowing.Global{}, Panes: model.Discarding, Trigger: triggers.Repeatedly{Trigger: triggers.AfterCount{N: 10}}})
	parts := transforms.EachPane(transforms.CombinePerKey(amounts(discarded), transforms.Sum, model.Name("parts")))
	write(transforms.CombinePerKey(transforms.Window(parts, model.WindowingStrategy{Windows: windowing.Global{}}), transforms.Sum, model.Name("whole")), "whole")
}

// retractions covers results that are retracted and replaced.
func retractions(p *model.Pipeline) {
	updating := model.WindowingStrategy{Windows: windowing.Global{}, Trigger: triggers.Always{}, Panes: model.Retracting}
	balances := transforms.CombinePerKey(transforms.Map(transforms.Window(read(p), updating), func(r Row) model.KV[string, int64] { return model.KVOf(r.User, r.Amount) }), transforms.Sum, model.Name("balances"))
	write(balances, "table-balances")
	write(transforms.CombineGlobally(balances, transforms.Top(5, func(a, b model.KV[string, int64]) int {
		if a.Value != b.Value {
			return int(a.Value - b.Value)
		}
		return strings.Compare(a.Key, b.Key)
	}), model.Name("richest")), "table-richest")
	write(transforms.CombineGlobally(transforms.Values(balances), transforms.Mean, model.Name("mean")), "table-mean")
	write(transforms.Count(transforms.Map(balances, func(kv model.KV[string, int64]) int64 { return kv.Value / 500 }), model.Name("levels")), "table-levels")
	write(transforms.Distinct(transforms.Map(balances, func(kv model.KV[string, int64]) bool { return kv.Value < 0 }), model.Name("signs")), "table-signs")
}
