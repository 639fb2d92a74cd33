package main

import (
	"context"

	"github.com/millrace/millrace/examples/flights/internal/report"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/transforms"
	"github.com/millrace/millrace/windowing"
)

// grouping is the name of the transform that aggregates the delays.
const grouping = "Delays"

// Hourly aggregates the delays of each airport in fixed windows of size s.Window.
func Hourly(departed model.PCollection[Flight], s Settings) model.PCollection[report.Hour] {
	windowed := transforms.Window(departed, model.WindowingStrategy{
		Windows:  windowing.Fixed{Size: s.Window},
		Lateness: s.Lateness,
		Panes:    model.Accumulating,
	})
	delays := transforms.Map(windowed, func(f Flight) model.KV[string, int] { return model.KVOf(f.Origin, *f.Delay) })
	return Latest(transforms.EachPane(transforms.CombinePerKey(delays, Stats, model.Name(grouping))))
}

// Latest keeps only the last pane of each airport and window. A late flight fires a new
// pane of its window, which replaces the earlier ones.
func Latest(panes model.PCollection[model.KV[string, Delay]]) model.PCollection[report.Hour] {
	return transforms.Composite("Latest", panes, func(panes model.PCollection[model.KV[string, Delay]]) model.PCollection[report.Hour] {
		numbered := transforms.Do(panes, withPaneIndex)
		global := transforms.Window(numbered, model.WindowingStrategy{Windows: windowing.Global{}})
		return transforms.Map(transforms.Reduce(global, laterPane), toHourResult)
	})
}

// An hourKey identifies an airport and a window.
type hourKey struct {
	Origin     string
	Start, End model.Timestamp
}

// A pane is the delay summary from one firing of a window, with the index of that firing.
type pane struct {
	Index int64
	Delay Delay
}

func withPaneIndex(_ context.Context, e model.Element[model.KV[string, Delay]], out transforms.Output[model.KV[hourKey, pane]]) error {
	out.Emit(model.KVOf(hourKey{e.Value.Key, e.Window.Start, e.Window.End}, pane{e.Pane.Index, e.Value.Value}))
	return nil
}

func laterPane(a, b pane) pane {
	if b.Index > a.Index {
		return b
	}
	return a
}

func toHourResult(kv model.KV[hourKey, pane]) report.Hour {
	d := kv.Value.Delay
	return report.Hour{
		Origin:  kv.Key.Origin,
		Start:   kv.Key.Start.Time(),
		End:     kv.Key.End.Time(),
		Flights: d.Flights,
		Mean:    d.Mean(),
		Worst:   d.Worst,
	}
}
