package main

import (
	"context"
	"fmt"
	"iter"
	"time"

	"github.com/millrace/millrace/io/csvio"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/state"
	"github.com/millrace/millrace/transforms"
	"github.com/millrace/millrace/triggers"
	"github.com/millrace/millrace/windowing"
)

// keyed covers every kind of state cell and timer.
func keyed(p *model.Pipeline) {
	rows := read(p)
	write(transforms.ParDoKeyed(transforms.Window(byUser(rows), model.WindowingStrategy{Windows: windowing.Fixed{Size: 4 * time.Minute}}), newKeeper(), model.Name("windowed")), "cells")
	write(transforms.ParDoKeyed(byUser(rows), newKeeper(), model.Name("global")), "global-cells")
	seen := state.NewValue[int64]("last", state.ExpireAfterEventTime(1000*time.Hour))
	write(transforms.DoKeyed(transforms.OrderByTime(byUser(rows), nil, model.Name("in order")), []state.Cell{seen}, func(_ context.Context, e *transforms.Keyed[string, Row], to transforms.Output[string]) error {
		if before, ok := seen.Lookup(e); ok {
			to.Emit(fmt.Sprint(e.Key, " ", before, " ", e.Value.ID))
		}
		seen.Set(e, e.Value.ID)
		return nil
	}, model.Name("pairs")), "pairs")
}

// joins covers elements buffered by temporal joins.
func joins(p *model.Pipeline) {
	rows := read(p)
	a, b, prices := of(rows, "k0", "k4"), of(rows, "k1"), of(rows, "k2", "k3")
	within := transforms.Within{Before: 10 * time.Second, After: 20 * time.Second}
	write(transforms.JoinWithin(a, b, within, func(k string, a, b int64) string { return fmt.Sprint(k, a, b) }, model.Name("within")), "within")
	write(transforms.LeftJoinWithin(a, b, within, func(k string, a, b int64, found bool) string { return fmt.Sprint(k, a, b, found) }, model.Name("left")), "left-within")
	write(transforms.FullJoinWithin(a, b, within, func(k string, a, b int64, inA, inB bool) string { return fmt.Sprint(k, a, b, inA, inB) }, model.Name("full")), "full-within")
	write(transforms.JoinAsOf(a, prices, func(k string, a, price int64, found bool) string { return fmt.Sprint(k, a, price, found) }, model.Name("as of")), "as-of")
	write(transforms.JoinAsOf(a, prices, func(k string, a, price int64, found bool) string { return fmt.Sprint(k, a, price, found) }, transforms.ValidFor(15*time.Second), model.Name("valid")), "as-of-valid")
}

// tables covers tables, table joins and changelogs.
func tables(p *model.Pipeline) {
	rows := read(p)
	orders := transforms.Map(rows, func(r Row) model.KV[int64, string] { return model.KVOf(r.ID%70, r.User) })
	users := transforms.Map(transforms.Filter(rows, func(r Row) bool { return r.Kind < "k3" }), func(r Row) model.KV[string, *int64] {
		if r.Amount < 0 {
			return model.KVOf(r.User, (*int64)(nil))
		}
		return model.KVOf(r.User, &r.Amount)
	})
	a, b := transforms.Table(orders, model.Name("orders")), transforms.UpsertTable(users, time.Minute, model.Name("users"))
	write(a, "table-orders")
	write(b, "table-users")
	write(transforms.JoinByForeignKey(a, b, func(_ int64, user string) string { return user }, func(_ int64, user string, n int64) string { return fmt.Sprint(user, n) }, model.Name("refers")), "table-refers")
	write(transforms.LeftJoinByForeignKey(a, b, func(_ int64, user string) string { return user }, func(_ int64, user string, n int64, found bool) string { return fmt.Sprint(user, n, found) }, model.Name("may refer")), "table-may-refer")
	write(transforms.Count(transforms.Values(a), model.Name("orders of a user")), "table-count")
	kinds := transforms.Table(transforms.Map(rows, func(r Row) model.KV[string, string] { return model.KVOf(r.User, r.Kind) }), model.Name("kinds"))
	write(transforms.FullJoin(b, kinds, func(k string, n int64, kind string, inA, inB bool) string { return fmt.Sprint(k, n, kind, inA, inB) }, model.Name("both")), "table-both")
	write(transforms.Suppress(kinds, triggers.AfterCount{N: 20}, model.Name("slow")), "table-suppressed")
	changes := transforms.Changes(transforms.Filter(kinds, func(kv model.KV[string, string]) bool { return kv.Value == "k1" }), model.Name("changes"))
	counts := transforms.Map(changes, func(c transforms.Change[model.KV[string, string]]) model.KV[string, int64] {
		switch c.Kind {
		case transforms.Insert:
			return model.KVOf(c.New.Key, int64(1))
		case transforms.Delete:
			return model.KVOf(c.Old.Key, int64(-1))
		}
		return model.KVOf(c.New.Key, int64(0))
	})
	write(transforms.Filter(transforms.CombinePerKey(counts, transforms.Sum, model.Name("present")), func(kv model.KV[string, int64]) bool { return kv.Value != 0 }), "table-present")
	// Whether rows from about 100 s before the end have expired depends on the last watermark.
	recent := transforms.ExpiringTable(transforms.Map(rows, func(r Row) model.KV[int64, int64] { return model.KVOf(r.ID%170, r.Ms) }), 100*time.Second, model.Name("recent"))
	write(transforms.Filter(recent, func(kv model.KV[int64, int64]) bool { return kv.Value < 1709208490000 || kv.Value > 1709208505000 }), "table-recent")
}

// sides covers side inputs and elements that wait for them.
func sides(p *model.Pipeline) {
	minutes := transforms.Window(read(p), minute)
	totals := transforms.AsMap(transforms.CombinePerKey(amounts(minutes), transforms.Sum, model.Name("totals")))
	all := transforms.AsSingletonOr(transforms.CombineGlobally(minutes, transforms.Counting, model.Name("all")), -1)
	write(transforms.MapWith(minutes, transforms.Both(totals, all), func(r Row, s transforms.Pair[transforms.MapView[string, int64], int64]) string {
		sum, ok := s.A.Get(r.Kind)
		return fmt.Sprint(r.ID, " ", sum, ok, s.B)
	}, model.Name("with sides")), "with-sides")
	names := transforms.AsMap(csvio.Read(p, "in/names.csv", csvio.Options[model.KV[string, string]]{Columns: []string{"key", "value"}}, model.Name("names")))
	write(transforms.Wait(transforms.Map(minutes, func(r Row) int64 { return r.ID }), transforms.CombineGlobally(minutes, transforms.Counting, model.Name("before")), model.Name("wait")), "waited")
	write(transforms.MapWith(minutes, names, func(r Row, names transforms.MapView[string, string]) string {
		n, _ := names.Get(r.User)
		return fmt.Sprint(r.ID, n)
	}, model.Name("named")), "named")
}

// services covers in-flight async calls and queued elements.
func services(p *model.Pipeline) {
	rows := read(p)
	// The service stops responding shortly before half of the input.
	ask := func(ctx context.Context, r Row) (string, error) {
		if half > 0 && r.ID >= half-30 {
			tellHalf()
			<-ctx.Done()
			return "", ctx.Err()
		}
		return fmt.Sprint("answer ", r.ID), nil
	}
	write(transforms.Async(rows, transforms.Calls{AtOnce: 8}, ask, model.Name("async")), "async")
	write(transforms.Async(rows, transforms.Calls{AtOnce: 8, Unordered: true}, ask, model.Name("unordered")), "unordered")
	write(transforms.AsyncBatches(rows, transforms.Calls{AtOnce: 2}, 10, func(ctx context.Context, rs []Row) (out []string, err error) {
		for _, r := range rs {
			s, err := ask(ctx, r)
			if err != nil {
				return nil, err
			}
			out = append(out, s)
		}
		return out, nil
	}, model.Name("batches")), "async-batches")
	per := time.Millisecond
	if half > 0 {
		per = 2 * time.Second
	}
	write(transforms.Map(transforms.LimitRate(rows, 100, per, model.Name("rate")), func(r Row) int64 { return r.ID }), "rate")
	batches := transforms.GroupIntoBatches(transforms.Map(rows, func(r Row) model.KV[string, int64] { return model.KVOf(r.User, r.ID) }), transforms.Batches{Values: 9, Wait: 1000 * time.Hour}, model.Name("groups"))
	write(transforms.FlatMap(batches, func(kv model.KV[string, []int64]) iter.Seq[string] {
		return func(yield func(string) bool) {
			for _, v := range kv.Value {
				if !yield(fmt.Sprint(kv.Key, v)) {
					return
				}
			}
		}
	}), "batched")
}

// sequences covers transforms that process a key's elements in order.
func sequences(p *model.Pipeline) {
	rows := read(p)
	users := byUser(rows)
	up := transforms.Pattern[Row]{Within: 40 * time.Second, Steps: []transforms.Step[Row]{
		{Name: "a", Where: func(r Row, _ transforms.Match[Row]) bool { return r.Kind == "k0" }},
		{Name: "b", Where: func(r Row, m transforms.Match[Row]) bool { return r.Amount > m.Last("a").Amount }, Min: 2, Max: 3},
		{Name: "c", Where: func(r Row, _ transforms.Match[Row]) bool { return r.Kind == "k5" }, Not: true},
	}}
	write(transforms.MatchPattern(users, up, func(k string, m transforms.Match[Row]) string {
		s := k
		for _, step := range []string{"a", "b"} {
			for _, r := range m.All(step) {
				s += fmt.Sprint(" ", r.ID)
			}
		}
		return s
	}, model.Name("pattern")), "pattern")
	write(transforms.GroupIntoSessions(users, 5*time.Second, func(r Row) bool { return r.Kind == "k6" }, model.Name("until k6")), "sessions")
	levels := transforms.Map(rows, func(r Row) model.KV[string, float64] { return model.KVOf(r.User, float64(r.Amount)) })
	grid := transforms.Grid{Every: 10 * time.Second, MaxGap: time.Minute}
	write(transforms.FillGaps(levels, grid, transforms.Linear[float64], model.Name("gaps")), "gaps")
	write(transforms.TimeWeightedMean(levels, grid, model.Name("weighted")), "weighted")
	pair := func(r Row) string { return r.Kind + r.User }
	write(transforms.Map(transforms.Deduplicate(rows, pair, 1000*time.Hour, model.Name("first")), pair), "first")
	write(transforms.Map(transforms.DeduplicateByProcessingTime(rows, pair, 1000*time.Hour, model.Name("first by the clock")), pair), "first-by-the-clock")
	write(transforms.LatestPerKey(users, model.Name("latest")), "latest")
	write(transforms.Map(transforms.SamplePerKey(users, 100_000, model.Name("sample")), func(kv model.KV[string, []Row]) string { return fmt.Sprint(kv.Key, len(kv.Value)) }), "sample")
}

// paged covers more keys than fit in -state-memory.
func paged(p *model.Pipeline) {
	rows := read(p)
	many := transforms.FlatMap(rows, func(r Row) iter.Seq[model.KV[int64, string]] {
		return func(yield func(model.KV[int64, string]) bool) {
			for i := range int64(4) {
				if !yield(model.KVOf((r.ID*7919+i*104729)%2500, r.User)) {
					return
				}
			}
		}
	})
	n := state.NewCombining[string, int64, int64]("n", transforms.Counting[string]())
	users := state.NewSet[string]("users")
	done := transforms.ParDoKeyed(many, counter{n, users, state.NewEventTimer("end")}, model.Name("counter"))
	write(done, "counted")
	sessions := transforms.Window(many, model.WindowingStrategy{Windows: windowing.Sessions{Gap: time.Minute}})
	write(transforms.CombinePerKey(sessions, transforms.Counting, model.Name("sessions")), "sessions")
}
