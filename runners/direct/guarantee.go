package direct

import (
	"slices"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/internal/runner/diagnostics"
	"github.com/millrace/millrace/internal/state/msglog"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/runners"
)

// These messages explain why a sink has a weaker delivery guarantee if the input is unbounded and there is no state
// directory.
const (
	reasonCommitOnStop = "without a state directory, its output is committed when the job is stopped, and lost if the job fails"
	reasonDuplicated   = "without a state directory, records are written immediately, and again if the job is restarted"
)

// Guarantees returns the guarantee of each sink and ForEach of p under r, in pipeline order. It does not run the
// pipeline.
func (r Runner) Guarantees(p *model.Pipeline) ([]runners.Guarantee, error) {
	pl, err := plan.New(p)
	if err != nil {
		return nil, err
	}
	return diagnostics.Guarantees(pl.Pipeline, r.deliveryGuarantee), nil
}

func (r Runner) deliveryGuarantee(o diagnostics.Output) (runners.Level, string) {
	switch {
	case r.Checkpoints.Dir != "" && o.Sink == nil:
		return diagnostics.GuaranteeWithRestore(o, "user code repeats its side effects since the last checkpoint", "")
	case r.Checkpoints.Dir != "":
		return diagnostics.GuaranteeWithRestore(o, o.Repeats(), "checkpoints store the source positions together with the sink's prepared output")
	case o.Sink == nil:
		return runners.AtMostOnce, "without a state directory, a failed job cannot resume"
	case writesImmediately(o.Sink) && slices.ContainsFunc(o.Sources, func(n *model.Node) bool { return msglog.SourceOf(n) != nil }):
		return runners.AtMostOnce, "without a state directory, the inbox is in memory"
	case writesImmediately(o.Sink):
		return runners.AtLeastOnce, reasonDuplicated
	case o.HasUnboundedInput():
		return runners.AtMostOnce, reasonCommitOnStop
	case o.Repeats() != "":
		return runners.AtLeastOnce, o.Repeats()
	}
	return runners.ExactlyOnce, "all output is committed when the input ends, or none is"
}

// logGuarantees logs the sinks whose delivery guarantee is weaker than a user may expect.
func (r Runner) logGuarantees(p *model.Pipeline, list []runners.Guarantee) {
	for _, g := range list {
		if g.Why == reasonCommitOnStop || g.Why == reasonDuplicated && diagnostics.HasUnboundedSource(p) {
			r.Logger.Warn("the input is unbounded: set a state directory", "sink", g.Sink, "why", g.Why)
		}
		if r.Checkpoints.Dir != "" && g.Level != runners.ExactlyOnce {
			r.Logger.Info("an output is not exactly-once", "sink", g.Sink, "guarantee", string(g.Level), "why", g.Why)
		}
	}
}

// writesImmediately reports whether the sink makes output visible without a commit when the job has no state directory.
func writesImmediately(sink engine.SinkSpec) bool {
	s, ok := sink.(interface{ Immediate() bool })
	return ok && s.Immediate()
}

// Explain describes the stages that r builds for p, and the guarantees:
//
//	guarantees
//	  Write: exactly once: all output is committed when the input ends, or none is
func (r Runner) Explain(p *model.Pipeline) (string, error) {
	pl, err := plan.New(p)
	if err != nil {
		return "", err
	}
	return r.unmetNeeds(p).Explain(diagnostics.ExplainPlan(pl, diagnostics.Guarantees(p, r.deliveryGuarantee)))
}
