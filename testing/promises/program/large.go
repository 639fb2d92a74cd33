package main

import (
	"context"
	"fmt"
	"iter"
	"time"

	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/state"
	"github.com/millrace/millrace/transforms"
	"github.com/millrace/millrace/windowing"
)

// large covers windows and a side input with many keys, and keys with many values. With a small memory budget, they
// are stored in format 4 encodings.
func large(p *model.Pipeline) {
	rows := read(p)
	spread := func(keys int64, name string) model.PCollection[model.KV[int64, int64]] {
		return transforms.FlatMap(rows, func(r Row) iter.Seq[model.KV[int64, int64]] {
			return func(yield func(model.KV[int64, int64]) bool) {
				for i := r.ID * 8; i < r.ID*8+8 && yield(model.KVOf(i*7919%keys, i)); i++ {
				}
			}
		}, model.Name(name))
	}
	many, few := spread(1000, "many"), spread(2, "few")
	day := model.WindowingStrategy{Windows: windowing.Fixed{Size: 24 * time.Hour}}
	write(transforms.Map(transforms.GroupByKey(transforms.Window(many, day), model.Name("groups")), summed), "groups")
	write(transforms.Map(transforms.GroupByKey(transforms.Window(few, day), model.Name("large groups")), summed), "large-groups")
	sessions := model.WindowingStrategy{Windows: windowing.Sessions{Gap: time.Hour}}
	write(transforms.Map(transforms.GroupByKey(transforms.Window(few, sessions), model.Name("sessions")), summed), "sessions")

	bag := state.NewBag[int64]("bag")
	write(transforms.DoKeyed(few, []state.Cell{bag}, func(_ context.Context, e *transforms.Keyed[int64, int64], to transforms.Output[string]) error {
		if bag.Add(e, e.Value); bag.Len(e) == 4000 {
			to.Emit(summed(model.KVOf(e.Key, bag.All(e))))
		}
		return nil
	}, model.Name("bags")), "bags")

	write(transforms.MapWith(transforms.Window(rows, day), transforms.AsMultimap(transforms.Window(many, day)), func(r Row, side transforms.MultimapView[int64, int64]) string {
		return fmt.Sprint(r.ID, " ", len(side.Get(r.ID)))
	}, model.Name("with side")), "with-side")
}

func summed(g model.KV[int64, iter.Seq[int64]]) string {
	var n, sum int64
	for v := range g.Value {
		n, sum = n+1, sum+v
	}
	return fmt.Sprint(g.Key, " ", n, " ", sum)
}
