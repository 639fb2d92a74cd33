package distributed

import (
	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/model"
)

// Element counts are reported as Beam metrics, which the portable runner sums over successful bundles. A metric name
// consists of a node ID and the name of an engine.Counts field.

// countFields are the counts that are reported.
var countFields = []struct {
	name string
	of   func(*engine.Counts) *int64
}{
	{"read", func(c *engine.Counts) *int64 { return &c.Read }},
	{"written", func(c *engine.Counts) *int64 { return &c.Written }},
	{"onTime", func(c *engine.Counts) *int64 { return &c.OnTime }},
	{"late", func(c *engine.Counts) *int64 { return &c.Late }},
	{"dropped", func(c *engine.Counts) *int64 { return &c.Dropped }},
	{"droppedRetractions", func(c *engine.Counts) *int64 { return &c.DroppedRetractions }},
	{"unmatchedRetractions", func(c *engine.Counts) *int64 { return &c.UnmatchedRetractions }},
	{"skipped", func(c *engine.Counts) *int64 { return &c.Skipped }},
	{"windowless", func(c *engine.Counts) *int64 { return &c.Windowless }},
	{"panes", func(c *engine.Counts) *int64 { return &c.Panes }},
	{"waiting", func(c *engine.Counts) *int64 { return &c.Waiting }},
}

// addCountMetrics adds the change in a node's element counts to the bundle's metrics. It also adds the changes in the
// user metrics.
func addCountMetrics(r *bundleContext, transform string, n *model.Node, before, now engine.Counts) {
	for _, f := range countFields {
		if d := *f.of(&now) - *f.of(&before); d != 0 {
			r.Counter(transform, metricNamespace, nodeMetric(n, f.name)).Add(d)
		}
	}
	addUserMetrics(r, transform)
	r.warningTransform = transform
}

// countsOf returns the counts of a transform.
func (m metricValues) countsOf(n *model.Node) (c engine.Counts) {
	for _, f := range countFields {
		*f.of(&c) = m.sum(nodeMetric(n, f.name))
	}
	return c
}
