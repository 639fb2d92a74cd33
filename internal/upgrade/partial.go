package upgrade

import (
	"slices"

	"github.com/millrace/millrace/model"
)

// This file finds the stateful transforms that an upgrade starts without some of their earlier input, and determines
// from when their results are complete.

// markPartialConsumers fills u.partial.
func (u *planner) markPartialConsumers() {
	for _, in := range u.job.Inputs {
		n := in.Node
		if n.Class != model.Exchange || !u.isNewInput(in) && !slices.Contains(u.Rebuilt, in) || u.subjectOf(in).fillsKeyStage() {
			continue
		}
		for _, c := range in.Origins {
			if until, missed := u.missedUntil(in, c); missed {
				if u.partial[n.Name] == nil {
					u.partial[n.Name] = &Partial{Until: int64(model.MinTimestamp), Withhold: u.can.withholds() && u.mustWithhold(n)}
				}
				p := u.partial[n.Name]
				p.Until = max(p.Until, int64(lastPartialStart(in.collection(), until)))
			}
		}
	}
}

// reportPartialConsumers adds u.partial to the changes.
func (u *planner) reportPartialConsumers() {
	for _, in := range u.job.Inputs {
		p := u.partial[in.Node.Name]
		if p == nil || in.Port > 0 {
			continue
		}

		// A stale input that cannot be filled has a more specific reason already.
		if c := u.changesOf(in)[0]; u.can.MovesState || c.Partial == nil && c.Verdict != Refused {
			c.Partial = PartialNote(*p, in.collection().Global)
		}
	}
}

// missedUntil reports whether an input misses earlier elements of one of its origins, and returns an upper bound on their
// timestamps.
func (u *planner) missedUntil(in *Input, origin *Collection) (until model.Timestamp, missed bool) {
	from := origin.Producer
	if p := u.partial[from.Name]; p != nil { // the results of its incomplete windows are missing or too low
		return lastPartialEnd(from.Inputs[0], model.Timestamp(p.Until)), true
	}
	switch filled := u.stale[in] != nil && (origin.Replayable || from.Traits.KeepsTable); {
	case !u.startsEmpty(from) && in.dependsOnEarlierChanges():
		return u.highestTimestamp(from), true
	case u.isNew(from):
		return 0, false
	case filled && origin.Global && in.collection().Global:
		return 0, false
	case !origin.Global && in.keepsWindows() && (filled || u.emitsWholeWindows(from)):
		return 0, false
	case filled: // only the windows that have expired are missing
		return u.savedTransforms[from.Name].Progress.Out, true
	}
	return u.highestTimestamp(from), true
}

// keepsWindows reports whether the elements reach the input in the windows of their origins.
func (in *Input) keepsWindows() bool {
	return !slices.ContainsFunc(in.Edges, func(e Consumer) bool { return e.Node.Traits.Rewindows })
}

// emitsWholeWindows reports whether n had emitted either all results of a window or none at the checkpoint.
func (u *planner) emitsWholeWindows(n *Node) bool {
	saved := u.savedTransforms[n.Name]
	firesOnce := n.Traits.AwaitsWindows && saved.Trigger == "" && saved.Lateness == 0

	// The key groups of a Kafka application stop at different watermarks.
	hasOneWatermark := u.can.withholds() && saved.Progress.IsKnown && !saved.Progress.IsMidway
	return firesOnce && hasOneWatermark
}

// dependsOnEarlierChanges reports whether an input is a changelog whose consumer may need more than its current rows.
func (in *Input) dependsOnEarlierChanges() bool {
	keepsLatest := in.Node.Traits.Replays || in.Node.IsLookup || in.isSideInput()
	return in.isFromTable() && !in.ReceivesRetractions && !(keepsLatest && in.collection().Global)
}

// highestTimestamp returns an upper bound on the timestamps of the elements that n had emitted at the checkpoint. The
// watermark is too low, because elements usually run ahead of it.
func (u *planner) highestTimestamp(n *Node) model.Timestamp {
	highest := model.MinTimestamp
	if s := u.savedTransforms[n.Name].Progress; s.IsKnown {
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
		return lastPartialEnd(n.Inputs[0], min(highest, u.savedTransforms[n.Name].Progress.Watermark))
	}
	return highest
}

// lastPartialStart returns the start of the last window of c that may lack an element with a timestamp up to t.
func lastPartialStart(c *Collection, t model.Timestamp) model.Timestamp {
	if _, merging := c.Strategy.Windows.(model.MergingWindowFn); merging {
		return lastPartialEnd(c, t) // a later session might have been merged with such an element
	}
	return t
}

// lastPartialEnd returns the last timestamp of the windows of c that contain t, or t if those are unknown.
func lastPartialEnd(c *Collection, t model.Timestamp) model.Timestamp {
	fn := c.Strategy.Windows
	if _, byElement := fn.(model.ElementAware); byElement || c.Global || t <= model.MinTimestamp || t >= model.EndOfGlobalWindow {
		return t
	}
	for _, w := range fn.AssignWindows(nil, t) {
		t = max(t, w.MaxTimestamp())
	}
	return t
}

// PartialNote states which results of a partial transform are complete.
func PartialNote(p Partial, inGlobalWindow bool) *Note {
	until := model.Timestamp(p.Until)
	switch {
	case until == model.MinTimestamp:
		return note(OmitsEarlierInput)
	case inGlobalWindow:
		return note(OmitsInputUntil, Text(until.String()))
	case p.Withhold:
		return note(WithholdsWindows, Text(until.String()))
	}
	return note(IncompleteWindows, Text(until.String()))
}
