package distributed

import (
	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/internal/runner/diagnostics"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/runners"
	"github.com/millrace/millrace/runners/needs"
)

// Guarantees returns the delivery guarantee of each sink and ForEach of p on r, in pipeline order. It does not run
// the pipeline.
func (r Runner) Guarantees(p *model.Pipeline) ([]runners.Guarantee, error) {
	pl, err := plan.New(p)
	if err != nil {
		return nil, err
	}
	if err := needs.Unmet(p, r.Capabilities()).Err(); err != nil {
		return nil, err
	}
	return diagnostics.Guarantees(pl.Pipeline, r.deliveryGuarantee), nil
}

func (r Runner) deliveryGuarantee(o diagnostics.Output) (runners.Level, string) {
	repeatReason := o.Repeats()
	switch {
	case o.Sink == nil:
		repeatReason = "side effects of user code are repeated if the portable runner retries a bundle"
	case repeatReason == "" && r.declaresSpark():
		repeatReason = sparkRepeatsCommits + "; " + sparkRepeatsCommitsRemedy
	case repeatReason == "" && !o.HasUnboundedInput() && r.requestsRetries():
		repeatReason = "bounded input has no checkpoints, so a job that fails after this sink has committed restarts from scratch (" + optionRetries + ") and writes everything again"
	}
	return diagnostics.GuaranteeWithRestore(o, repeatReason, "prepared output is kept in the portable runner's state until it is committed")
}

// Explain describes the stages of p on r, its guarantees and its unmet needs.
func (r Runner) Explain(p *model.Pipeline) (string, error) {
	pl, err := plan.New(isolateSinks(p))
	if err != nil {
		return "", err
	}
	guarantees, err := r.Guarantees(p)
	if err != nil {
		return "", err
	}
	return r.unmetNeeds(p).Explain(diagnostics.ExplainPlan(pl, guarantees))
}

// unmetNeeds returns the unmet needs of the pipeline's transforms, and that of the runner's quarantine.
func (r Runner) unmetNeeds(p *model.Pipeline) runners.UnmetNeeds {
	c := r.Capabilities()
	unmet := needs.Unmet(p, c)
	if r.QuarantineDir == "" || c.Has(runners.Quarantine) {
		return unmet
	}
	return append(unmet, runners.UnmetNeed{
		Capability: runners.Quarantine,
		Transform:  "all functions",
		Line:       "-quarantine-after",
		Text:       c.Runner + " cannot quarantine elements, so an element on which a function fails cannot be skipped",
		Remedy:     "handle the error in the function, or send the element to a dead-letter output",
	})
}
