package script

import (
	stages "github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/internal/sinkcontract/mirror"
	"github.com/millrace/millrace/model"
)

// declareOwnership applies the option ownership to the sink of t, which is the last transform of p. A connector that can
// delete the rows of an exclusive table reads the option too.
func declareOwnership(p *model.Pipeline, t *Table) {
	if !t.Has("ownership") {
		return
	}
	nodes := p.Nodes()
	sink := nodes[len(nodes)-1]
	if t.Choice("ownership", "exclusive", "shared") == "shared" {
		stages.Annotate(sink, stages.SharedDestination{})
	} else if d := mirror.Of(sink); d != nil && d.Open == nil {
		t.Fail("ownership", "this connector cannot delete rows that the job has not written; remove the option, and empty the destination before the first start")
	}
}
