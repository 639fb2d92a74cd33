package upgrade

import "slices"

// This file recognizes the helper transforms that the library adds to a pipeline. A checkpoint of an earlier release may
// lack them although the user has changed nothing.

// isHelperOfEarlierRelease reports whether n is a helper transform that may be missing from the checkpoint only because
// an earlier release of Millrace did not add it.
func (u *planner) isHelperOfEarlierRelease(n *Node) bool {
	mayBeMissing := u.old.LacksDigests && u.can.MovesState || n.MayStartEmpty
	return mayBeMissing && u.isNew(n) && u.old.hasOwnerOfHelper(n)
}

// hasOwnerOfHelper reports whether n is a table that serves a stored transform.
func (s *Stored) hasOwnerOfHelper(n *Node) bool {
	isStored := func(owner string) bool { return owner != n.Name && findTransform(s.Transforms, owner) != nil }
	return n.Traits.KeepsTable && slices.ContainsFunc(n.Owners, isStored)
}

// isFedByNewHelper reports whether one of the origins of an input is such a helper.
func (u *planner) isFedByNewHelper(in *Input) bool {
	return slices.ContainsFunc(in.Origins, func(c *Collection) bool { return u.isHelperOfEarlierRelease(c.Producer) })
}

// followsNewHelper is like isFedByNewHelper, for the origins that are compared with those of the old job.
func (s subject) followsNewHelper() bool {
	_, origins := s.originsOf(s.in)
	return slices.ContainsFunc(origins, func(name string) bool { return s.isHelperOfEarlierRelease(s.nodeNamed(name)) })
}
