package upgrade

import (
	"slices"

	"github.com/millrace/millrace/internal/state/lineage"
)

// A runner refuses a [Loss] with a hint, because the field seems to have been renamed and would continue from zero.

// ignoreRenamesInRereadRows removes the hints of the transforms whose sources supply the values again.
func (u *planner) ignoreRenamesInRereadRows() {
	for i := range u.Changes {
		c := &u.Changes[i]
		n := u.nodeNamed(u.ownerOf(*c))
		if n == nil || c.Lost == nil || !u.storesRereadRows(n) {
			continue
		}
		c.Lost = slices.Clone(c.Lost)
		for j := range c.Lost {
			c.Lost[j].Hint = ""
		}
	}
}

// storesRereadRows reports whether the state of n follows the rows of tables that are read again after a field is added.
func (u *planner) storesRereadRows(n *Node) bool {
	_, servesSink := lineage.HelperOwner(n.Name)

	// Such a source is followed by its connector's own transform, which compares the rows that are read again.
	servesSource := slices.ContainsFunc(u.job.Inputs, func(in *Input) bool {
		return in.Node == n && slices.ContainsFunc(in.Origins, func(c *Collection) bool { return isSource(c.Producer) })
	})
	followsRows := n.Traits.KeepsTable || n.Traits.Replays || n.IsLookup || n.IsSink || servesSink || servesSource
	readsOnce := func(from *Node) bool { return isSource(from) && !from.RereadsNewFields }
	return followsRows && !slices.ContainsFunc(upstreamNodes(n), readsOnce)
}
