package diagnostics

import (
	"slices"
	"strings"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/source"
	"github.com/millrace/millrace/runners"
)

// An Output is a transform with external effects: a sink or a ForEach.
type Output struct {
	Name    string
	Sink    engine.SinkSpec // nil for ForEach
	Sources []*model.Node   // the upstream sources
}

// Repeats returns the reason why the sink may write an element more than once even if the runner commits it only once.
// It returns "" if the sink never does.
func (o Output) Repeats() string {
	if s, ok := o.Sink.(interface{ Repeats() string }); ok {
		return s.Repeats()
	}
	return ""
}

// uncertainReplayReason returns a reason if an upstream source relies on acknowledgements and may not be replayable, or "".
func (o Output) uncertainReplayReason() string {
	for _, n := range o.Sources {
		spec := n.Spec.(engine.SourceSpec)
		if r, ok := source.As[source.Replayable](spec.Reads()); engine.AcknowledgingSourceOf(spec) != nil && !(ok && r.Replayable()) {
			return n.Name + " acknowledges messages and is not a source.Replayable, so a restart may lose or duplicate them; read a queue through io/inbox"
		}
	}
	return ""
}

// HasUnboundedInput reports whether any upstream source is unbounded.
func (o Output) HasUnboundedInput() bool { return slices.ContainsFunc(o.Sources, isUnbounded) }

// Guarantees returns the guarantee of each output of p, in pipeline order. The runner supplies guaranteeOf, which
// classifies one output.
func Guarantees(p *model.Pipeline, guaranteeOf func(Output) (runners.Level, string)) (list []runners.Guarantee) {
	for _, n := range p.Nodes() {
		sink, isSink := n.Spec.(engine.SinkSpec)
		if !isSink && len(n.Outputs) > 0 || engine.QueryableTableInfoOf(n) != nil {
			continue
		}
		g := runners.Guarantee{Sink: n.Name}
		g.Level, g.Why = guaranteeOf(Output{n.Name, sink, engine.SourcesOf(n)})
		list = append(list, g)
	}
	return list
}

// GuaranteeWithRestore returns the delivery guarantee of an output in a job that restores its state after a failure,
// and an explanation. The duplicateReason argument is the reason why the output may contain duplicates, or "". The
// exactlyOnceReason argument is the explanation to return if the output is exactly-once.
func GuaranteeWithRestore(o Output, duplicateReason, exactlyOnceReason string) (runners.Level, string) {
	lossReason := engine.ExplainNonReplayableSource(o.Sources)
	for _, n := range o.Sources {
		if d, ok := source.As[source.Duplicating](n.Spec.(engine.SourceSpec).Reads()); ok && d.Duplicates() != "" {
			duplicateReason = strings.TrimSuffix(n.Name+": "+d.Duplicates()+"; "+duplicateReason, "; ")
		}
	}
	switch {
	case lossReason == "" && o.uncertainReplayReason() != "":
		return runners.NoGuarantee, o.uncertainReplayReason()
	case lossReason != "" && duplicateReason != "":
		return runners.NoGuarantee, lossReason + "; " + duplicateReason
	case lossReason != "":
		return runners.AtMostOnce, lossReason
	case duplicateReason != "":
		return runners.AtLeastOnce, duplicateReason
	}
	return runners.ExactlyOnce, exactlyOnceReason
}

// ExplainPlan prints the stages of pl, followed by the guarantees:
//
//	guarantees
//	  Write: exactly once: all output is committed when the input ends, or none is
func ExplainPlan(pl *plan.Plan, list []runners.Guarantee) string {
	var b strings.Builder
	b.WriteString(pl.Explain())
	if len(list) > 0 {
		b.WriteString("\nguarantees\n")
	}
	for _, g := range list {
		b.WriteString("  " + g.String() + "\n")
	}
	b.WriteString(explainWindowedTables(pl.Pipeline))
	return b.String()
}

// HasUnboundedSource reports whether p has an unbounded source.
func HasUnboundedSource(p *model.Pipeline) bool { return slices.ContainsFunc(p.Nodes(), isUnbounded) }

// isUnbounded reports whether n is an unbounded source.
func isUnbounded(n *model.Node) bool {
	spec, ok := n.Spec.(engine.SourceSpec)
	return ok && !spec.Bounded()
}
