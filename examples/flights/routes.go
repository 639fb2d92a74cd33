package main

import (
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/transforms"
	"github.com/millrace/millrace/triggers"
	"github.com/millrace/millrace/windowing"
)

// WorstRoutes maintains the ten routes with the highest mean delay so far, worst first. It ignores routes with fewer
// than atLeast flights.
//
// A route's mean is updated every ten flights. Each update retracts the previous mean, so a route appears at most
// once and leaves the ranking when it improves.
func WorstRoutes(departed model.PCollection[Flight], atLeast int) model.PCollection[[]Delays] {
	delays := transforms.Map(departed, func(f Flight) model.KV[string, int] { return model.KVOf(f.Origin+" to "+f.Dest, *f.Delay) })
	means := transforms.CombinePerKey(transforms.Window(delays, model.WindowingStrategy{
		Windows: windowing.Global{},
		Trigger: triggers.Repeatedly{Trigger: triggers.AfterCount{N: 10}},
		Panes:   model.Retracting,
	}), Stats)
	busy := transforms.Filter(means, func(d Delays) bool { return d.Value.Flights >= atLeast })
	return transforms.CombineGlobally(transforms.Window(busy, model.WindowingStrategy{
		Windows: windowing.Global{},
		Trigger: triggers.Always{}, // update the ranking for each new mean
		Panes:   model.Retracting,
	}), transforms.Top(10, compareByMeanDelay))
}
