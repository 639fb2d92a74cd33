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

// midway covers windows and timers that are due for many keys at once. With -half they fire slowly, so a checkpoint
// interrupts the watermark advance and uses format 5.
func midway(p *model.Pipeline) {
	many := transforms.FlatMap(read(p), func(r Row) iter.Seq[model.KV[int64, int64]] {
		return func(yield func(model.KV[int64, int64]) bool) {
			for i := r.ID * 8; i < r.ID*8+8 && yield(model.KVOf(i*7919%2000, i)); i++ {
			}
		}
	})
	slowly := func(c model.PCollection[model.KV[int64, int64]], name string) {
		write(transforms.Map(c, func(kv model.KV[int64, int64]) string {
			if half > 0 {
				tellHalf()
				time.Sleep(5 * time.Millisecond)
			}
			return fmt.Sprint(kv.Key, " ", kv.Value)
		}, model.Name("slow "+name)), name)
	}
	sliding := model.WindowingStrategy{Windows: windowing.Sliding{Size: 8 * time.Minute, Every: 4 * time.Minute}}
	slowly(transforms.CombinePerKey(transforms.Window(many, sliding), transforms.Sum[int64], model.Name("sliding")), "sliding")

	latest := model.WindowingStrategy{Windows: windowing.Fixed{Size: 4 * time.Minute}, Timestamps: model.Latest}
	slowly(transforms.CombinePerKey(transforms.Window(many, latest), transforms.Sum[int64], model.Name("latest")), "latest")

	fixed := model.WindowingStrategy{Windows: windowing.Fixed{Size: 4 * time.Minute}}
	slowly(transforms.ParDoKeyed(transforms.Window(many, fixed), closingSum{state.NewValue[int64]("sum")}, model.Name("closing")), "closing")
}

// closingSum emits the sum of a key when its window expires.
type closingSum struct{ sum state.Value[int64] }

func (d closingSum) Cells() []state.Cell { return []state.Cell{d.sum} }

func (d closingSum) Process(_ context.Context, e *transforms.Keyed[int64, int64], _ transforms.Output[model.KV[int64, int64]]) error {
	d.sum.Set(e, d.sum.Get(e)+e.Value)
	return nil
}

func (d closingSum) OnWindowExpiration(_ context.Context, f *transforms.Firing[int64], to transforms.Output[model.KV[int64, int64]]) error {
	to.Emit(model.KVOf(f.Key, d.sum.Get(f)))
	return nil
}
