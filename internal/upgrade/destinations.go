package upgrade

import (
	"slices"

	"github.com/millrace/millrace/internal/state/lineage"
)

// The location and key of a mirror's destination are part of the sink's identity. After either changes, the ledger no
// longer describes the destination: a deletion computed from it could remove another writer's row, or lack a key column.
// Such a sink therefore counts as new. It receives all rows, and the runner then compares it with its destination.

// hasMoved reports whether n is a mirror whose location differs from the saved one. A checkpoint without the record
// matches any location.
func hasMoved(saved Transform, n *Node) bool {
	before := saved.Destination
	now := n.Destination
	return before != nil && now != nil && (before.Location != now.Location || DescriptionsDiffer(before.Server, now.Server))
}

// isRekeyed is like hasMoved, for the key columns in any order.
func isRekeyed(saved Transform, n *Node) bool {
	before := saved.Destination
	now := n.Destination
	return before != nil && now != nil && !slices.Equal(SortedSet(slices.Clone(before.Key)), SortedSet(slices.Clone(now.Key)))
}

// whyOutputIsMisdirected returns the reason why a mirror must not commit the output in the checkpoint, or nil. That output
// may delete keys, which in another table could belong to another writer. A server's address may change while the table
// stays the same, so it does not count.
func (u *planner) whyOutputIsMisdirected(n *Node) *Note {
	before := u.savedTransforms[n.Name].Destination
	now := n.Destination
	if before == nil || now == nil || before.Location == now.Location || !u.hasPendingOutput(n) {
		return nil
	}
	return note(MisdirectedOutput, Text(before.Location), Text(now.Location))
}

// wasMirrorHelper reports whether a saved transform has only served a mirror. Its state is a copy of the mirror's rows,
// and the helper of a later mirror is filled from the tables.
func (u *planner) wasMirrorHelper(name string) bool {
	owner, isHelper := lineage.HelperOwner(name)
	if !isHelper {
		return false
	}
	if u.savedTransforms[owner].Destination != nil {
		return true
	}

	// A mirror bypasses the helper of its changelog, which then has no consumer and no rows.
	all := u.old.Transforms
	isPart := func(i int) bool {
		other, isHelper := lineage.HelperOwner(all[i].Name)
		return isHelper && other == owner
	}
	for i, t := range all {
		if !isPart(i) && slices.ContainsFunc(t.From, isPart) {
			return false
		}
	}
	return len(u.savedTransforms[name].From) > 0 // early checkpoints do not record the graph
}

// hasMovedDestination reports whether a mirror writes to another table than before, as after an edit of the SQL option
// table.
func (s subject) hasMovedDestination() bool {
	return hasMoved(s.savedTransforms[s.in.Node.Name], s.in.Node) && !s.hasMovedWithRows()
}

// hasMovedWithRows reports whether the user states that the rows have been copied, which workers cannot do themselves.
func (s subject) hasMovedWithRows() bool {
	return !s.can.MovesState && s.can.AllowChangedIO && s.savedTransforms[s.in.Node.Name].Description != s.in.Node.Description
}

// hasOtherDestinationKey reports whether a mirror has other key columns than before, as after a column is added to the
// primary key or renamed.
func (s subject) hasOtherDestinationKey() bool {
	return isRekeyed(s.savedTransforms[s.in.Node.Name], s.in.Node)
}

// hasOtherColumns reports whether the fields of a mirror's rows go to other columns than before, as after a field is renamed
// or gets a tag. The rows may still have the same encoding, and so the same digest.
func (s subject) hasOtherColumns() bool {
	before := s.savedTransforms[s.in.Node.Name].Destination
	now := s.in.Node.Destination
	return s.saved != nil && before != nil && now != nil && before.Columns != nil && !slices.Equal(before.Columns, now.Columns)
}

// needsComparison reports whether the destination of a mirror may have rows that its ledger does not account for.
func (u *planner) needsComparison(in *Input) bool {
	saved := u.savedTransforms[in.Node.Name].Destination
	wasExclusive := saved != nil && saved.Exclusive
	switch {
	case u.isNew(in.Node):
		return true
	case saved != nil && saved.Unverified:
		return true
	case in.Node.Destination.Exclusive && !wasExclusive:
		return true
	}

	// A correction cannot delete a row whose key it computes differently, as after a key column was renamed in a job
	// whose checkpoint lacks the record.
	return slices.Contains(u.Corrected, in)
}

// awaitsComparison reports whether the checkpoint has a ledger that the job has yet to compare with the destination.
func (u *planner) awaitsComparison(in *Input) bool {
	saved := u.savedTransforms[in.Node.Name].Destination
	return saved != nil && saved.Unverified && !u.isNew(in.Node)
}
