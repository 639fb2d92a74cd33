package blocks

import (
	"maps"

	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/internal/upgrade"
	"github.com/millrace/millrace/model"
)

// This file records the parts of SQL statements, so that the state of one part does not reach another after an edit.

// A QueryPart is the stored description of a source, sink or stateful transform that SQL has added. See [plan.Operator].
type QueryPart struct {
	Title string `json:"title"`
	// Role is equal for the stateful transforms whose names differ only in a serial number. It is "" for other transforms.
	Role      string            `json:"role,omitempty"`
	Inputs    string            `json:"inputs,omitempty"`
	Filters   string            `json:"filters,omitempty"`
	Rows      string            `json:"rows,omitempty"`
	Use       string            `json:"use,omitempty"`
	Generated map[string]string `json:"generated,omitempty"`
	// Aggregates is nil in the records of earlier versions of Millrace.
	Aggregates map[string]string `json:"aggregates,omitempty"`
}

// QueryParts holds the parts of a pipeline's statements by transform name.
type QueryParts map[string]QueryPart

// QueryPartsOf returns the parts of the statements in p.
func QueryPartsOf(p *model.Pipeline) QueryParts {
	parts := QueryParts{}
	for _, n := range p.Nodes() {
		o := plan.OperatorOf(n)
		if o == nil || isStateless(n) {
			continue
		}
		part := QueryPart{Title: o.Title, Inputs: o.Inputs, Filters: o.Filters, Rows: o.Rows, Use: o.Use, Generated: o.Generated, Aggregates: o.Aggregates}
		if n.Class == model.Exchange && o.Scope != "" {
			part.Role = upgrade.DigestOf([]string{n.Kind, o.Scope, o.Base, o.Part})
		}
		parts[n.Name] = part
	}
	return parts
}

// Siblings returns the parts that have the role of the named part, including that part. It returns nil if the part has no
// role.
func (parts QueryParts) Siblings(name string) QueryParts {
	role := parts[name].Role
	if role == "" {
		return nil
	}
	siblings := maps.Clone(parts)
	maps.DeleteFunc(siblings, func(_ string, part QueryPart) bool { return part.Role != role })
	return siblings
}

// AddTo adds the part to the description of its transform.
func (p QueryPart) AddTo(t *upgrade.Transform) {
	t.Family = p.Role
	t.SQL = &upgrade.Operator{Title: p.Title, Inputs: p.Inputs, Filters: p.Filters, Rows: p.Rows, Use: p.Use, Generated: p.Generated, Aggregates: p.Aggregates}
}
