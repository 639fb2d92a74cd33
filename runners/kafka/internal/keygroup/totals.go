package keygroup

import (
	"maps"
	"slices"

	"github.com/millrace/millrace/internal/runner/totals"
	"github.com/millrace/millrace/internal/state/lineage"
	"github.com/millrace/millrace/internal/util/datawarning"
	"github.com/millrace/millrace/runners/kafka/internal/changelog"
)

// These are the names of optional values in a key group's changelog. The values are written only if they are not empty,
// and older versions of Millrace discard them.
const (
	totalsValueName = "totals"
	// copiedTotalsValueName names the value that holds the totals copied from key group 0; see importTotals.
	copiedTotalsValueName = "copied"
)

// readTotals reads a saved value, and keeps the entries of the transforms that the pipeline still has.
func (g *Group) readTotals(name string) (totals.ByTransform, error) {
	var saved totals.ByTransform
	if err := g.changelog.readValue(name, &saved); err != nil {
		return nil, err
	}
	p, renamed, kept := g.plan.Plan.Pipeline, totals.ByTransform{}, totals.ByTransform{}
	for oldName, now := range lineage.CurrentNames(slices.Sorted(maps.Keys(saved)), p) {
		renamed[now] = saved[oldName]
	}
	for _, n := range p.Nodes() {
		kept.Add(n.Name, renamed[n.Name])
	}
	g.addLosses(kept, saved.Losses()) // a loss outlives the transform that holds its record
	g.writeTotals(name, kept)
	return kept, nil
}

func (g *Group) addLosses(all totals.ByTransform, losses map[string]int64) {
	all.Add(g.plan.Plan.Pipeline.Nodes()[0].Name, totals.Total{Lost: losses})
}

func (g *Group) writeTotals(name string, all totals.ByTransform) {
	if len(all) > 0 || g.changelog.lastLoggedValues[name] != nil {
		g.changelog.writeValue(name, all)
	}
}

func (g *Group) restoreTotals() (err error) {
	if g.restoredTotals, err = g.readTotals(totalsValueName); err == nil {
		g.copiedTotals, err = g.readTotals(copiedTotalsValueName)
	}
	datawarning.FromContext(g.host.Context).RestoreLosses(g.restoredTotals.Losses())
	return err
}

// totals returns the totals since the first start of the application.
func (g *Group) totals() totals.ByTransform {
	all := totals.ByTransform{}
	all.AddAll(g.restoredTotals)
	g.failing.SaveQuarantined(all)

	// A report has no key group, so each key group of the worker stores it.
	g.addLosses(all, datawarning.FromContext(g.host.Context).Losses())
	for _, s := range g.stages {
		if s.task != nil {
			all.AddOperatorCounters(s.task.EngineTask().CheckpointedCounters())
		}
		if s.sinkBuf != nil { // a sink's tasks exist for only one commit, so the buffer keeps their counts
			for n, c := range s.sinkBuf.counts {
				all.Add(n.Name, totals.Total{Windowless: c.Windowless})
			}
		}
	}
	return all
}

// importTotals adds a checkpoint's totals to the first snapshot of a key group. Only key group 0 gets the counts of
// dropped and windowless elements. Every key group gets the records of quarantined elements, because a checkpoint does
// not record in which key group their retractions will arrive.
func importTotals(e *changelog.Entry, all totals.ByTransform, index int) {
	if index > 0 {
		withheld := totals.ByTransform{}
		for name, t := range all {
			withheld.Add(name, totals.Total{Withheld: t.Withheld})
		}
		if all = withheld; len(all) > 0 {
			e.Set(copiedTotalsValueName, mustEncodeJSON(all))
		}
	}
	if len(all) > 0 {
		e.Set(totalsValueName, mustEncodeJSON(all))
	}
}

// exportTotals returns the key group's share of the totals of a checkpoint.
func (g *Group) exportTotals() totals.ByTransform {
	all := g.totals()
	for name, t := range g.copiedTotals {
		for key, n := range t.Withheld {
			all.Add(name, totals.Total{Withheld: map[string]int64{key: -n}})
		}
	}
	return all
}
