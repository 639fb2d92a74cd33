package direct

import (
	"fmt"
	"slices"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/state/msglog"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/source"
)

// refuseLossyAcknowledgements returns an error if a job without a state directory would acknowledge input that may never reach
// a sink. A job that only prints has no results to lose.
func refuseLossyAcknowledgements(p *model.Pipeline) error {
	for _, sink := range p.Nodes() {
		if _, isSink := sink.Spec.(engine.SinkSpec); !isSink {
			continue
		}
		for _, n := range engine.SourcesOf(sink) {
			if loss := lossAfterAcknowledgement(n, sink); loss != "" {
				return fmt.Errorf("%v: %s: the job has no state directory, so %s; set -state-dir (millrace.Options.StateDir)", n.Site, n.Name, loss)
			}
		}
	}
	return nil
}

// lossAfterAcknowledgement describes how input that the source n has acknowledged can fail to reach the sink, or returns "".
func lossAfterAcknowledgement(n, sink *model.Node) string {
	spec := n.Spec.(engine.SourceSpec)
	if engine.AcknowledgingSourceOf(spec) == nil {
		return ""
	}
	if msglog.SourceOf(n) != nil {
		return "a failure would lose messages that it has acknowledged"
	}

	// If all input is bounded, the positions are acknowledged only once every result is complete.
	s, ok := source.As[interface{ StartsAtAcknowledged() bool }](spec.Reads())
	if !ok || !s.StartsAtAcknowledged() || !slices.ContainsFunc(engine.SourcesOf(sink), isUnboundedSource) {
		return ""
	}
	if holder := stateBetween(n, sink, map[*model.Node]bool{}); holder != nil {
		return fmt.Sprintf("a stop would discard the state of %s, and the next start would skip the records that it came from", holder.Name)
	}
	return ""
}

func isUnboundedSource(n *model.Node) bool { return !n.Spec.(engine.SourceSpec).Bounded() }

// stateBetween returns a transform with state on a path from one node to another, or nil.
func stateBetween(from, to *model.Node, visited map[*model.Node]bool) *model.Node {
	if visited[to] || !slices.Contains(engine.SourcesOf(to), from) {
		return nil
	}
	visited[to] = true
	if to.Class == model.Exchange && !engine.IsRedistributionOnly(to) {
		return to
	}
	for _, in := range to.Inputs {
		if holder := stateBetween(from, in.Producer, visited); holder != nil {
			return holder
		}
	}
	return nil
}
