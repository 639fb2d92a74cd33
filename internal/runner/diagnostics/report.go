// Package diagnostics describes the health of a job: it builds reports from counters, derives sink guarantees, logs
// warnings, and produces diagnostics with an [Analyzer].
//
// All runners share it. It depends only on plans and counters, never on a particular runner.
package diagnostics

import (
	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/util/typename"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/runners"
)

// AddCounts adds the counters of the transforms of p to rep, in pipeline order, and the user metrics.
func AddCounts(rep *runners.Report, p *model.Pipeline, counts func(*model.Node) engine.Counts) {
	rep.SQL = describeSQL(p)
	for _, m := range p.Metrics() {
		s := m.Snapshot()
		rep.Metrics = append(rep.Metrics, runners.MetricReport{Name: m.Name, Kind: m.Kind, Value: s.Value, Bounds: m.Bounds, Counts: s.Counts})
	}
	for _, n := range p.Nodes() {
		c := counts(n)
		rep.Skipped += c.Skipped
		if c.Failing > 0 {
			rep.Failing = append(rep.Failing, runners.FailingReport{Name: n.Name, Rows: c.Failing})
		}
		if c.Windowless > 0 || c.WindowlessRestored > 0 {
			rep.Windowless = append(rep.Windowless, runners.WindowlessReport{Name: n.Name, Elements: c.Windowless + c.WindowlessRestored, Restored: c.WindowlessRestored})
		}
		if c.UnmatchedRetractions > 0 {
			rep.Unmatched = append(rep.Unmatched, runners.UnmatchedReport{Name: n.Name, Retractions: c.UnmatchedRetractions})
		}
		switch n.Spec.(type) {
		case engine.SourceSpec:
			rep.Sources = append(rep.Sources, runners.SourceReport{Name: n.Name, Elements: c.Read, Disorder: outOfOrdernessReport(n)})
		case engine.SinkSpec:
			rep.Sinks = append(rep.Sinks, runners.SinkReport{Name: n.Name, Elements: c.Written})
		case engine.ExchangeSpec:
			if table := engine.QueryableTableInfoOf(n); table != nil {
				rep.Tables = append(rep.Tables, runners.TableReport{
					Name: table.Table, Key: typename.Of(table.Keys.Type()), Value: typename.Of(table.Values.Type()), Rows: c.Rows,
				})
			} else if !engine.IsRedistributionOnly(n) {
				rep.Groupings = append(rep.Groupings, runners.GroupingReport{
					Name: n.Name, OnTime: c.OnTime, Late: c.Late, Panes: c.Panes, Waiting: c.Waiting,
					Dropped: c.Dropped + c.DroppedRestored, DroppedRestored: c.DroppedRestored,
					DroppedRetractions: c.DroppedRetractions, ExpectsDrops: n.ExpectsDrops,
				})
			}
		}
	}
}
