package transforms_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/testing/streamtest"
	"github.com/millrace/millrace/transforms"
	"github.com/millrace/millrace/windowing"
)

func TestTheFunctionOfReduceMayModifyItsFirstArgument(t *testing.T) {
	type row = model.KV[string, int]
	type listRow = model.KV[string, []int]
	add := func(a, b []int) []int {
		if a[0] == 0 {
			return b
		}
		a[0] += b[0]
		return a
	}
	sum := func(c model.PCollection[row]) model.PCollection[int] {
		lists := transforms.Map(c, func(r row) listRow { return model.KVOf("all", []int{r.Value}) })
		return transforms.Map(transforms.Reduce(lists, add), func(r listRow) int { return r.Value[0] })
	}

	var p model.Pipeline
	stream := streamtest.NewStream[row](&p)
	for i, n := range []int{0, 1, 2, 4} {
		stream.Add(streamtest.At(time.Duration(i)*time.Second), model.KVOf(fmt.Sprint(i), n))
	}
	rows := stream.End()

	const size = 4 * time.Second
	all := model.Window{Start: 0, End: streamtest.At(size)}
	for _, windows := range []model.WindowFn{windowing.Fixed{Size: size}, windowing.Sliding{Size: size, Every: time.Second}} {
		streamtest.Collect(t, sum(transforms.Window(rows, model.WindowingStrategy{Windows: windows}))).WantFinal(t, all, 7)
	}
	streamtest.Collect(t, sum(transforms.Table(rows))).WantFinal(t, model.GlobalWindow, 7)
	streamtest.Run(t, &p)
}

func TestTheFunctionOfReduceMayAdoptTheEntriesOfAMap(t *testing.T) {
	type totals = map[string]*int
	type row = model.KV[string, totals]
	merge := func(a, b totals) totals {
		for name, n := range b {
			if a[name] == nil {
				a[name] = n
			} else {
				*a[name] += *n
			}
		}
		return a
	}

	var p model.Pipeline
	stream := streamtest.NewStream[row](&p)
	for i, v := range []totals{{}, {"x": new(1)}, {"x": new(2)}, {"x": new(4)}} {
		stream.Add(streamtest.At(time.Duration(i)*time.Second), model.KVOf("all", v))
	}
	const size = 4 * time.Second
	windowed := transforms.Window(stream.End(), model.WindowingStrategy{Windows: windowing.Sliding{Size: size, Every: time.Second}})
	sums := transforms.Map(transforms.Reduce(windowed, merge), func(r row) (sum int) {
		for _, n := range r.Value {
			sum += *n
		}
		return sum
	})
	streamtest.Collect(t, sums).WantFinal(t, model.Window{Start: 0, End: streamtest.At(size)}, 7)
	streamtest.Run(t, &p)
}
