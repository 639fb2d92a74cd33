package physical

import (
	"slices"

	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/triggers"
	"github.com/millrace/millrace/windowing"
)

// This file bounds the state of the operators and sinks that consume the early and late results of windows.
//
// Such a result changes only until its window expires, and it has the window's last timestamp. A consumer with a bound among
// its keys can therefore run in windows too. If those allow as much lateness, it never drops a row or a retraction.

// An Expiry is the property of rows that are neither inserted nor retracted once the watermark has passed their timestamp
// by Lateness. The results of windows have it. A source does not, because its rows may be late by any amount.
type Expiry struct {
	// Lateness is in microseconds.
	Lateness int64
	// Signatures has the [logical.Emit.Signature] of each clause that has added early or late results, in sorted order.
	Signatures []string

	hasEarlyResults bool
	// isUsed is set if an operator upstream has the mode of followingPanes.
	isUsed bool
}

// expiryOf returns an expiry that holds for the rows of all inputs, or nil.
func expiryOf(inputs ...*Node) *Expiry {
	all := new(Expiry)
	for _, in := range inputs {
		if in.expiry == nil {
			return nil
		}
		all.Lateness = max(all.Lateness, in.expiry.Lateness)
		all.Signatures = append(all.Signatures, in.expiry.Signatures...)
		all.hasEarlyResults = all.hasEarlyResults || in.expiry.hasEarlyResults
		all.isUsed = all.isUsed || in.expiry.isUsed
	}
	slices.Sort(all.Signatures)
	all.Signatures = slices.Compact(all.Signatures)
	return all
}

// FollowsPanes reports whether the rows are the results of windows whose own input has early or late results.
func (p *Properties) FollowsPanes() bool { return p.expiry != nil && p.expiry.isUsed }

// resultExpiry returns the expiry of the results of an operator with the mode m, or nil.
func (m Mode) resultExpiry() *Expiry {
	switch {
	case m.Timing != InWindows:
		return nil
	case m.Follows != nil:
		return m.Follows
	}
	return new(Expiry)
}

// expiry returns the expiry of an aggregation to which the clauses have added panes.
func (e *emitClauses) expiry() *Expiry {
	return &Expiry{Lateness: e.Lateness, Signatures: []string{e.Signature}, hasEarlyResults: e.Delay > 0}
}

// canCloseWindows reports whether an operator with a window bound among its keys can run in windows.
func (p *Planner) canCloseWindows(inputs ...*Node) bool {
	all := combined(inputs...)
	if !all.Updating {
		return true
	}
	if !all.Grows || expiryOf(inputs...) == nil {
		return false
	}

	// The earlier plan has unbounded state, so no job has stored it unless its script allows that.
	return p.UsesExpiry() || !p.AllowUnboundedState
}

// followingPanes returns the mode of an operator in windows whose inputs have early or late results.
func (p *Planner) followingPanes(windows model.WindowFn, inputs ...*Node) Mode {
	expiry := expiryOf(inputs...)
	expiry.isUsed = true
	strategy := expiry.strategy(windows)

	var early model.Trigger
	if expiry.hasEarlyResults {
		early = triggers.Always{}
	}

	// As without windows, the delay does not apply to a join, whose output is proportional to its input.
	if isJoin := len(inputs) > 1; !isJoin && p.emit != nil && p.emit.Delay > 0 {
		p.emit.throttled = true
		expiry.hasEarlyResults = true
		early = triggers.AfterProcessingTime{Delay: Micros(p.emit.Delay)}
	}
	if early != nil {
		strategy.Trigger = triggers.AfterWatermark{Early: early, Late: triggers.Always{}}
	}
	return Mode{Timing: InWindows, Strategy: strategy, Follows: expiry, state: closedBy(inputs...)}
}

func (e *Expiry) strategy(windows model.WindowFn) model.WindowingStrategy {
	return model.WindowingStrategy{Windows: windows, Lateness: Micros(e.Lateness), Panes: model.Retracting}
}

// SinkWindows returns windows that expire when the rows of n become final, so that a sink can release its copies of them.
func (p *Planner) SinkWindows(n *Node) (_ model.WindowingStrategy, ok bool) {
	if !n.Updating || !n.Grows || n.expiry == nil || !n.expiry.isUsed && !p.UsesExpiry() {
		return model.WindowingStrategy{}, false
	}

	// The branches of a union may have different windows. One microsecond is the end of each of them.
	return n.expiry.strategy(windowing.Fixed{Size: Micros(1)}), true
}

// ExplainSink returns the line of EXPLAIN for a sink that stores the rows of n, or "" unless they are updating and grow.
func (n *Node) ExplainSink(releasesRows bool) string {
	if !n.Updating || !n.Grows {
		return ""
	}
	state := stateBound{kind: notBounded, sources: n.sources}
	if releasesRows {
		state = closedBy(n)
	}
	return "write by key; state: " + state.String() + "\n"
}
