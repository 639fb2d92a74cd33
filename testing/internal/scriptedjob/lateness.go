package scriptedjob

import (
	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/model"
)

// unsortedRecords returns a notice for each OrderByTime whose sources have read late records in this process. Another partition
// may have held the watermark back, but need not do so in production.
func (p *process) unsortedRecords() (all []Notice) {
	for _, n := range p.pipeline.Nodes() {
		if n.Kind != "OrderByTime" || plan.OperatorOf(n) != nil { // SQL has dropped its late rows before
			continue
		}
		if count := p.lateRecordsIn(n.Inputs[0]); count > 0 {
			all = append(all, Notice{Subject: Subject{Sorter: n.Name}, Count: count, IsAccepted: expectsDrops(n), site: n.Site})
		}
	}
	return all
}

// lateRecordsIn counts the late records that may reach c with their own timestamps.
func (p *process) lateRecordsIn(c *model.Collection) (count int64) {
	n := c.Producer
	switch {
	case n.Class == model.Source:
		return p.lateRecords[n]
	case n.Traits.Retimes:
		return 0
	case engine.IsSideInputLookupOnly(n):
		return p.lateRecordsIn(n.Inputs[0])
	case n.Class == model.Exchange && !engine.IsRedistributionOnly(n):
		return 0
	}
	for _, in := range n.Inputs {
		count += p.lateRecordsIn(in)
	}
	return count
}
