package variations

import (
	"slices"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/testing/internal/scriptedjob"
)

const cacheRemedy = "the function keeps rows of a lookup in a variable, and so never sees their changes; read the side input in each call, because it is already in memory"

// cachedLookups finds a function that remembers the rows of a lookup, although the script may never change one. The records are
// read while the tables are empty, and again after they have been filled. A restart in between clears only the user's variables.
func (c *checker) cachedLookups() error {
	job := c.baseline.job
	if len(c.InitialRows) == 0 || len(c.prefix) > 0 || !slices.ContainsFunc(c.baseline.pipeline.Nodes(), onlyReadsSideInputs) {
		return nil
	}
	records := slices.DeleteFunc(slices.Clone(c.Steps), func(s step) bool { return !c.arrives(s) })
	untilLoaded := slices.Concat(records, c.InitialRows, []step{{Kind: scriptedjob.Elapse, Duration: job.LongestLookupPeriod()}})

	// A job may reject an empty table or a repeated record, which is no mistake.
	empty := *c
	empty.InitialRows = nil
	running, err := empty.play(variation{steps: slices.Concat(untilLoaded, records)})
	if err != nil {
		return nil
	}
	restart := variation{
		circumstance: "with a restart after its lookup tables, which were empty at first, have got their rows",
		remedy:       cacheRemedy,
		steps:        slices.Concat(untilLoaded, []step{{Kind: scriptedjob.Restart}}, records),
	}
	restarted, err := empty.play(restart)
	if err != nil {
		return nil
	}

	empty.baseline = running
	differenceIn := func(out *model.Collection) *difference {
		return differenceOf(out.Producer, running.elements[out.ID], restarted.elements[out.ID])
	}
	for _, n := range running.pipeline.Nodes() {
		if !onlyReadsSideInputs(n) || empty.isExcepted(n) || !hasKnownResults(n.Inputs[0]) || differenceIn(n.Inputs[0]) != nil {
			continue
		}
		if d := differenceIn(n.Outputs[0]); d != nil {
			return d.report(running.pipeline, restart)
		}
	}
	return nil
}

// onlyReadsSideInputs reports whether n is a Go function whose only state is the tables of lookups.
func onlyReadsSideInputs(n *model.Node) bool {
	if !engine.IsSideInputLookupOnly(n) || plan.OperatorOf(n) != nil || len(n.Outputs) == 0 || !hasKnownResults(n.Outputs[0]) {
		return false
	}
	return !slices.ContainsFunc(n.Inputs[1:], func(side *model.Collection) bool { return !isPartOfLookup(side.Producer) })
}
