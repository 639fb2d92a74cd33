package blocks

import (
	"slices"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/upgrade"
	"github.com/millrace/millrace/model"
)

// This file reads the summaries that a header or a Kafka version may have in place of a description. They are never written.

// A QueryPart summarizes a source, sink or stateful transform of SQL. See [upgrade.Operator].
type QueryPart struct {
	Title string `json:"title"`
	// Role is equal for the stateful transforms whose names differ only in a serial number. It is "" for other transforms.
	Role       string            `json:"role,omitempty"`
	Inputs     string            `json:"inputs,omitempty"`
	Filters    string            `json:"filters,omitempty"`
	Rows       string            `json:"rows,omitempty"`
	Use        string            `json:"use,omitempty"`
	Generated  map[string]string `json:"generated,omitempty"`
	Aggregates map[string]string `json:"aggregates,omitempty"`
}

// Operator returns the description of the part. What the summary lacks is taken from similar, which may be nil.
func (p QueryPart) Operator(similar *upgrade.Operator) *upgrade.Operator {
	o := &upgrade.Operator{Title: p.Title, Inputs: p.Inputs, Filters: p.Filters, Rows: p.Rows, Use: p.Use, Generated: p.Generated, Aggregates: p.Aggregates}
	if similar == nil {
		return o
	}
	o.Scope = similar.Scope
	o.Role = similar.Role
	if o.Aggregates == nil {
		o.Aggregates = similar.Aggregates
	}
	return o
}

// addedReaders returns a finding for each consumer of a table's retractions that the table's header does not list.
func addedReaders(table *model.Node, saved *logIdentity) (findings []upgrade.Finding) {
	if saved.Readers == nil {
		return nil
	}
	seen := map[model.Consumer]bool{}
	var visit func(n *model.Node)
	visit = func(n *model.Node) {
		for _, out := range n.Outputs {
			for _, c := range out.Consumers {
				if seen[c] || out.Windowing.TakenBack == nil {
					continue
				}
				seen[c] = true
				_, isSink := c.Node.Spec.(engine.SinkSpec)
				switch {
				case isStateless(c.Node):
					visit(c.Node)
				case (isSink || c.Node.Class == model.Exchange) && !slices.Contains(saved.Readers, c.Node.Name):
					findings = append(findings, upgrade.Finding{Consumer: c.Node.Name, Reason: upgrade.WouldMissRows, Origin: table.Name})
				}
			}
		}
	}
	visit(table)
	return findings
}

// isStateless reports whether n's output is a function of its input elements.
func isStateless(n *model.Node) bool {
	return n.Class == model.Fused && len(n.Outputs) > 0 || n.Class == model.Exchange && engine.IsRedistributionOnly(n)
}
