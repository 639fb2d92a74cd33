package upgrade

import (
	"slices"

	"github.com/millrace/millrace/internal/state/lineage"
)

// A table of a script is replaced if its stored rows no longer fit it, as after a column has changed from integer to text. The
// new table emits every row, and the former one retracts none. This file keeps -allow-partial from the consumers, which
// would hold each row twice.

// refuseDoubleCounts must run after the other rules, because it revises their advice.
func (u *planner) refuseDoubleCounts() {
	for _, in := range u.job.Inputs {
		n := in.Node
		overwritesRows := in.Mirror && n.TakesUpserts
		if !isSQL(n) || overwritesRows || !u.hasLostTable(n) {
			continue
		}
		table := u.findNewTable(in)
		if table == nil {
			continue
		}

		if u.allowsPartial(n) {
			u.firstChangeOf(n).refuse(note(HoldsReplacedTable, Text(table.KeyedTable)), note(NoExemptionAdvice, Text(n.flagName())))
		}
		u.withdrawExemptionAdvice(n.flagName())
	}
}

// findNewTable returns a transform of a new table whose rows reach an input, directly or through other tables, or nil.
func (u *planner) findNewTable(in *Input) *Node {
	for _, origin := range in.Origins {
		from := origin.Producer
		if !changesRows(origin) {
			continue
		}
		if _, existed := u.savedTransforms[from.Name]; from.KeyedTable != "" && !existed {
			return from
		}
		for _, upstream := range u.job.Inputs {
			if upstream.Node != from {
				continue
			}
			if table := u.findNewTable(upstream); table != nil {
				return table
			}
		}
	}
	return nil
}

// hasLostTable reports whether a table was upstream of n, and no longer is. The new table may have another name, so the names
// of the two are not compared.
func (u *planner) hasLostTable(n *Node) bool {
	lost := u.savedUpstream(n.Name)
	for _, current := range upstreamNodes(n) {
		delete(lost, current.Name)
	}
	for name := range lost {
		if lineage.StoresKeyedTable(name) {
			return true
		}
	}
	return false
}

// withdrawExemptionAdvice replaces the remedies that offer -allow-partial for a statement.
func (u *planner) withdrawExemptionAdvice(statement string) {
	for i := range u.Changes {
		c := &u.Changes[i]
		if c.Remedy.equal(note(NoRebuildsAdvice, note(StartWithoutSavepointAdvice, Text(statement)))) {
			c.Remedy = note(UndoAdvice, u.rereadAdvice())
		}
		if c.Remedy == nil || !slices.Contains(c.Remedy.Args, Arg(Text(statement))) {
			continue
		}
		switch c.Remedy.Reason {
		case UndoOrAcceptAdvice, BoundedStateAdvice, BoundedSinkAdvice:
			c.Remedy = note(UndoAdvice, u.rereadAdvice())
		case UpgradeAdvice:
			c.Remedy = note(UpgradeReplacedAdvice)
		}
	}
}
