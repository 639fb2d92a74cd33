// Package needs compares what the transforms and connectors of a pipeline need with the capabilities of a runner. Every
// runner calls [Unmet] when it explains or starts a pipeline.
//
// Invariant: a pipeline is refused only if it could not run, or if its results would be wrong although nothing fails or
// changes. Any other unmet need is a warning.
package needs

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/source"
	"github.com/millrace/millrace/runners"
)

// A Declarer is a source, sink or DoFn with needs that do not follow from its other interfaces. For example, a source
// that emits a whole transaction in each Read declares [runners.WholeTransactions].
type Declarer interface {
	Needs() []runners.Capability
}

// Unmet returns the needs of p that a runner with the given capabilities does not meet, in pipeline order. It returns
// nil for a pipeline with construction errors.
func Unmet(p *model.Pipeline, c runners.Capabilities) runners.UnmetNeeds {
	pl, err := plan.New(p)
	if err != nil {
		return nil
	}
	var unmet runners.UnmetNeeds
	for _, n := range p.Nodes() {
		t := transform{n, pl}
		declared := t.declaredNeeds()
		for _, r := range rules {
			if c.Has(r.capability) || !slices.Contains(declared, r.capability) && !r.appliesTo(t, c) {
				continue
			}
			u := runners.UnmetNeed{
				Capability: r.capability,
				Transform:  t.title(r.ofStatement),
				Line:       n.Site.String(),
				Text:       fmt.Sprintf("%s %s, so %s", cmp.Or(c.Runner, "this runner"), r.lack, r.consequence),
				Remedy:     cmp.Or(c.Remedies[r.capability], r.remedy),
				Refused:    r.refuses,
			}
			if !slices.Contains(unmet, u) { // several transforms of a statement may have the need
				unmet = append(unmet, u)
			}
		}
	}
	return unmet
}

// A transform is a node with the plan that contains it.
type transform struct {
	*model.Node
	plan *plan.Plan
}

// connector returns the transform's source or sink, or nil.
func (t transform) connector() any {
	switch spec := t.Spec.(type) {
	case interface{ Reads() any }:
		return spec.Reads()
	case interface{ Writes() any }:
		return spec.Writes()
	}
	return nil
}

func (t transform) declaredNeeds() (all []runners.Capability) {
	for _, object := range append([]any{t.connector()}, plan.FunctionsOf(t.Node)...) {
		if d, ok := source.As[Declarer](object); ok {
			all = append(all, d.Needs()...)
		}
	}
	return all
}

// title returns the name by which messages refer to the transform, or to its whole SQL statement.
func (t transform) title(ofStatement bool) string {
	o := plan.OperatorOf(t.Node)
	switch {
	case o == nil:
		return t.Name
	case ofStatement:
		return "the query of " + o.Statement
	}
	return cmp.Or(o.Title, t.Name)
}
