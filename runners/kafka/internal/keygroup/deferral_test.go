package keygroup

import (
	"testing"
	"time"

	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/transforms"
	"github.com/millrace/millrace/windowing"
)

func TestOnlyPipelinesWhoseResultsWaitForWindowEndsDefer(t *testing.T) {
	minute := windowing.Fixed{Size: time.Minute}
	count := func(c model.PCollection[int]) { transforms.Count(c) }
	for name, c := range map[string]struct {
		strategy model.WindowingStrategy
		build    func(model.PCollection[int])
		want     bool
	}{
		"fixed windows":    {model.WindowingStrategy{Windows: minute}, count, true},
		"two aggregations": {model.WindowingStrategy{Windows: minute}, func(c model.PCollection[int]) { transforms.Count(transforms.Values(transforms.Count(c))) }, true},
		"allowed lateness": {model.WindowingStrategy{Windows: minute, Lateness: time.Hour, Panes: model.Accumulating}, count, false},
		"sessions":         {model.WindowingStrategy{Windows: windowing.Sessions{Gap: time.Minute}}, count, false},
		"a reshuffle":      {model.WindowingStrategy{Windows: minute}, func(c model.PCollection[int]) { count(c); transforms.Reshuffle(c) }, false},
		"no aggregation":   {model.WindowingStrategy{Windows: minute}, func(model.PCollection[int]) {}, false},
	} {
		var p model.Pipeline
		c.build(transforms.Window(transforms.Create(&p, 1), c.strategy))
		job, err := NewJob(&p, 2, func(*model.Node) bool { return false })
		if err != nil {
			t.Fatal(name, err)
		}
		if got := aggregationWindows(job.Plan) != nil; got != c.want {
			t.Errorf("%s: defers is %v", name, got)
		}
	}
}

func TestAWatermarkAtTheEndOfAWindowIsNotDeferred(t *testing.T) {
	const end = model.Timestamp(60_000_000)
	d := transactionDeferral{windows: []model.WindowFn{windowing.Fixed{Size: time.Minute}}}
	for _, c := range []struct {
		from, to model.Timestamp
		want     bool
	}{{0, end - 2, false}, {0, end - 1, true}, {end - 1, end - 1, false}, {end - 1, end, true}, {end, end + 5, false}, {model.MinTimestamp, 0, true}, {0, model.MaxTimestamp, true}} {
		if got := d.reachesWindowEnd(c.from, c.to); got != c.want {
			t.Errorf("from %d to %d: got %v", c.from, c.to, got)
		}
	}
}
