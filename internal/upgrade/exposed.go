package upgrade

import "slices"

// This file limits warnings to the consumers that an edited function can affect.

// ExposedConsumers reports for each consumer whether an edited function could make a retraction differ from its row. That is
// impossible for a sink that directly follows aggregations, which retract the results that they have stored.
func (j *Job) ExposedConsumers() map[string]bool {
	exposed := map[string]bool{}
	for _, in := range j.Inputs {
		runsFunctions := slices.ContainsFunc(in.Edges[1:], func(e Consumer) bool { return e.Node.RunsUserCode })
		recomputes := slices.ContainsFunc(in.Origins, func(c *Collection) bool { return !c.Replayable })
		onlyStores := in.Node.IsSink || in.isSideInput()
		exposed[in.Node.Name] = exposed[in.Node.Name] || in.isFromTable() && (!onlyStores || runsFunctions || recomputes)
	}
	return exposed
}

// AffectedByEdits returns the findings whose consumers an edit can have affected, given the results of
// [Job.ExposedConsumers] for the old and the new program. The former is nil if it is unknown.
func AffectedByEdits(findings []Finding, before, now map[string]bool) []Finding {
	return slices.DeleteFunc(slices.Clone(findings), func(f Finding) bool {
		wasExposed, hasRun := before[f.Consumer]
		return before != nil && !(hasRun && (wasExposed || now[f.Consumer]))
	})
}
