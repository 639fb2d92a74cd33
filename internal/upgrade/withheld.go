package upgrade

import (
	"slices"

	"github.com/millrace/millrace/model"
)

// This file keeps a new aggregation of a stream from emitting the windows that were open at the upgrade, whose results would
// be too low. A runner withholds those results, or refuses the edit.

// withholds reports whether the runner can withhold incomplete windows. That takes the highest timestamp that the job has
// read, which only the direct runner records.
func (c Capabilities) withholds() bool { return c.Rebuilds && !c.ForApplication }

// acceptsIncompleteWindows reports whether the user lets n emit incomplete windows.
func (u *planner) acceptsIncompleteWindows(n *Node) bool {
	return u.can.EmitPartial || u.allowsPartial(n)
}

// mustWithhold reports whether the results of n must not be emitted for windows in which it has missed input.
func (u *planner) mustWithhold(n *Node) bool {
	return u.isNew(n) && aggregatesWindows(n) && !u.acceptsIncompleteWindows(n) && !u.isNeededInOpenWindows(n)
}

// aggregatesWindows reports whether n combines the elements of a period. SQL also sorts a stream with an aggregation, whose
// windows are instants.
func aggregatesWindows(n *Node) bool {
	if !n.Traits.AwaitsWindows || n.Inputs[0].Global {
		return false
	}
	fn := n.Inputs[0].Strategy.Windows
	if _, byElement := fn.(model.ElementAware); byElement {
		return true
	}
	return slices.ContainsFunc(fn.AssignWindows(nil, 0), func(w model.Window) bool { return w.Start < w.MaxTimestamp() })
}

// isNeededInOpenWindows reports whether n feeds a side input, or an aggregation that continues. Withholding would make their
// results wrong, whereas otherwise the edit applies to the later elements.
func (u *planner) isNeededInOpenWindows(n *Node) bool {
	return slices.ContainsFunc(u.job.Inputs, func(in *Input) bool {
		continues := in.Node.Traits.AwaitsWindows && !u.isNew(in.Node)
		return (continues || in.isSideInput()) && slices.Contains(upstreamNodes(in.collection().Producer), n)
	})
}

// earlierPartial returns the input that n has missed at an earlier upgrade, or nil.
func (u *planner) earlierPartial(n *Node) *Partial {
	saved := u.savedTransforms[n.Name].Partial
	if saved != nil && u.acceptsIncompleteWindows(n) {
		return &Partial{Until: saved.Until}
	}
	return saved
}

// stillWithholds reports whether n has open windows that an earlier upgrade has decided to withhold.
func (u *planner) stillWithholds(n *Node) bool {
	p := u.earlierPartial(n)
	if p == nil || !p.Withhold || u.isNew(n) || !aggregatesWindows(n) {
		return false
	}
	end := lastPartialEnd(n.Inputs[0], model.Timestamp(p.Until))
	return u.savedTransforms[n.Name].Progress.Watermark <= end.Add(n.Lateness)
}

// refuseIncompleteWindows rejects the aggregations that must withhold windows, if the runner cannot.
func (u *planner) refuseIncompleteWindows() {
	if u.can.withholds() {
		return
	}
	for _, in := range u.job.Inputs {
		n := in.Node
		var reason, remedy *Note
		switch {
		case u.partial[n.Name] != nil && u.mustWithhold(n):
			reason = note(CannotWithhold)
			remedy = note(IncompleteWindowsAdvice, Text(n.flagName())).about(n)
		case u.stillWithholds(n):
			reason = note(StillWithholds)
			remedy = note(CloseWindowsAdvice, Text(n.flagName()))
		default:
			continue
		}

		// Another refusal has a more specific remedy.
		if c := u.changesOf(in)[0]; c.Verdict != Refused {
			c.refuse(reason, remedy)
		}
	}
}
