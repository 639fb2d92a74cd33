package compat

import (
	"fmt"
	"slices"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/state/checkpoint"
	"github.com/millrace/millrace/model"
)

// This file finds the stateful transforms that an upgrade starts without some of their earlier input, and determines
// from when their results are complete.

// markPartialConsumers fills u.partial.
func (u *Upgrade) markPartialConsumers() {
	for _, in := range u.Inputs {
		n := in.Node
		if n.Class != model.Exchange || !u.isNew(n) && !slices.Contains(u.Rebuilt, in) {
			continue
		}
		for _, c := range in.Origins {
			if until, missed := u.missedUntil(in, c); missed {
				if u.partial[n.Name] == nil {
					u.partial[n.Name] = &checkpoint.Partial{Until: int64(model.MinTimestamp), Withhold: u.options.WithholdPartial && u.isNew(n)}
				}
				p := u.partial[n.Name]
				p.Until = max(p.Until, int64(lastPartialStart(inputOf(in.Consumer), until)))
			}
		}
	}
}

// missedUntil reports whether an input misses earlier elements of one of its origins, and returns an upper bound on their
// timestamps.
func (u *Upgrade) missedUntil(in *Input, origin *model.Collection) (until model.Timestamp, missed bool) {
	from := origin.Producer
	if p := u.partial[from.Name]; p != nil { // the results of its incomplete windows are missing or too low
		return lastPartialEnd(from.Inputs[0], model.Timestamp(p.Until)), true
	}
	switch filled := u.stale[in] != "" && (engine.CanReplay(origin) || from.Traits.KeepsTable); {
	case !u.startsEmpty(from) && in.dependsOnEarlierChanges():
		return u.highestTimestamp(from), true
	case u.isNew(from):
		return 0, false
	case filled && isGlobal(origin) && isGlobal(inputOf(in.Consumer)):
		return 0, false
	case filled: // only the windows that have expired are missing
		return u.savedStage(from.Name).Out, true
	}
	return u.highestTimestamp(from), true
}

// dependsOnEarlierChanges reports whether an input is a changelog whose consumer may need more than its current rows.
func (in *Input) dependsOnEarlierChanges() bool {
	keepsLatest := in.Node.Traits.Replays || engine.IsSideInputLookupOnly(in.Node)
	return in.IsFromTable() && !in.ReceivesRetractions() && !(keepsLatest && isGlobal(inputOf(in.Consumer)))
}

// highestTimestamp returns an upper bound on the timestamps of the elements that n had emitted at the checkpoint. The
// watermark is too low, because elements usually run ahead of it.
func (u *Upgrade) highestTimestamp(n *model.Node) model.Timestamp {
	highest := model.MinTimestamp
	if s := u.savedStage(n.Name); s.Name != "" {
		if s.Out < model.EndOfGlobalWindow {
			highest = s.Out
		}
		if s.Highest != nil {
			highest = max(highest, *s.Highest)
		}
	}
	for _, in := range n.Inputs {
		highest = max(highest, u.highestTimestamp(in.Producer))
	}
	if n.Traits.AwaitsWindows { // a result has the timestamp of its window's end
		return lastPartialEnd(n.Inputs[0], min(highest, u.savedStage(n.Name).Watermark))
	}
	return highest
}

// lastPartialStart returns the start of the last window of c that may lack an element with a timestamp up to t.
func lastPartialStart(c *model.Collection, t model.Timestamp) model.Timestamp {
	if _, merging := c.Windowing.Strategy.Windows.(model.MergingWindowFn); merging {
		return lastPartialEnd(c, t) // a later session might have been merged with such an element
	}
	return t
}

// lastPartialEnd returns the last timestamp of the windows of c that contain t, or t if those are unknown.
func lastPartialEnd(c *model.Collection, t model.Timestamp) model.Timestamp {
	fn := c.Windowing.Strategy.Windows
	if _, byElement := fn.(model.ElementAware); byElement || isGlobal(c) || t <= model.MinTimestamp || t >= model.EndOfGlobalWindow {
		return t
	}
	for _, w := range fn.AssignWindows(nil, t) {
		t = max(t, w.MaxTimestamp())
	}
	return t
}

// DescribePartial states which results of a partial transform are complete.
func DescribePartial(n *model.Node, p *checkpoint.Partial) string {
	until := model.Timestamp(p.Until)
	switch {
	case until == model.MinTimestamp:
		return "its results omit the input from before the upgrade"
	case isGlobal(n.Inputs[0]):
		return fmt.Sprintf("its results omit the input from before the upgrade, which has timestamps up to %v", until)
	case p.Withhold:
		return fmt.Sprintf("its results are complete for windows that start after %v; earlier windows are withheld", until)
	}
	return fmt.Sprintf("its results are complete only for windows that start after %v", until)
}

// WithheldUntil returns the start of the last window whose results n must not emit, or MinTimestamp.
func (f *RestorePlan) WithheldUntil(n *model.Node) model.Timestamp {
	if p := f.Transforms[n.ID].Partial; p != nil && p.Withhold && !isGlobal(n.Inputs[0]) {
		return model.Timestamp(p.Until)
	}
	return model.MinTimestamp
}
