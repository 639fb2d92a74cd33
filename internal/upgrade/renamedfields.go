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
		if n == nil || c.Lost == nil || !storesRereadRows(n) {
			continue
		}
		c.Lost = slices.Clone(c.Lost)
		for j := range c.Lost {
			c.Lost[j].Hint = ""
		}
	}
}

// storesRereadRows reports whether the state of n follows the rows of tables that are read again after a field is added.
func storesRereadRows(n *Node) bool {
	_, servesSink := lineage.HelperOwner(n.Name)
	followsRows := n.Traits.KeepsTable || n.Traits.Replays || n.IsLookup || n.IsSink || servesSink
	readsOnce := func(from *Node) bool { return isSource(from) && !from.RereadsNewFields }
	return followsRows && !slices.ContainsFunc(upstreamNodes(n), readsOnce)
}
