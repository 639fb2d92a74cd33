package upgrade

import (
	"regexp"
	"slices"
	"strings"

	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/internal/state/lineage"
	"github.com/millrace/millrace/model"
)

// This file finds the operators over a stream that have moved to another side of a self-join. Such operators are named after
// their sides, so each alone looks as if its filters had been edited.

// sides holds the saved transforms, and the one whose state each current transform would continue.
type sides struct {
	job         *Job
	saved       []Transform
	counterpart map[*Node]int
}

// moves returns the index of the saved transform that has the rows of each moved transform.
func (s sides) moves() map[*Node]int {
	moves := map[*Node]int{}
	for _, n := range s.job.Nodes {
		if !isScoped(n) || n.Class != model.Exchange || s.job.isRebuildable(n) || s.keepsFilters(n) {
			continue
		}
		_, continuesState := s.counterpart[n]
		for i, t := range s.saved {
			if !hasRowsOnOtherSide(t, n) {
				continue
			}
			if heir := s.heirOf(i); heir == nil && continuesState || heir != nil && !s.keepsFilters(heir) {
				moves[n] = i
			}
		}
	}
	return moves
}

// keepsFilters reports whether n selects the rows of the transform whose state it would continue. The filters omit the
// arguments of a generator such as unnest, so any edit counts downstream of one.
func (s sides) keepsFilters(n *Node) bool {
	followsGenerator := slices.ContainsFunc(upstreamNodes(n), func(up *Node) bool { return up.Query != nil && up.Query.Base == "expand" })
	return s.hasEqualFilters(n) && (!followsGenerator || s.saved[s.counterpart[n]].SQL.Rows == n.SQL.Rows)
}

func (s sides) hasEqualFilters(n *Node) bool {
	i, ok := s.counterpart[n]
	return ok && s.saved[i].SQL != nil && s.saved[i].SQL.Filters == n.SQL.Filters
}

// heirOf returns the transform that would continue the state of a saved one, or nil.
func (s sides) heirOf(saved int) *Node {
	for _, n := range s.job.Nodes {
		if i, ok := s.counterpart[n]; ok && i == saved {
			return n
		}
	}
	return nil
}

// hasRowsOnOtherSide reports whether t is an operator like n under another name, and has received the rows that n selects.
func hasRowsOnOtherSide(t Transform, n *Node) bool {
	if t.SQL == nil || hasRoleOf(t.Name, n.Query) || !hasSimilarRole(t.Name, n.Query) || DescriptionsDiffer(t.Windows, n.Windows) {
		return false
	}
	hasFilters := t.SQL.Filters == n.SQL.Filters || slices.Contains(n.FiltersBySide, t.SQL.Filters)
	return hasFilters && t.SQL.Inputs == n.SQL.Inputs && mayShareAggregate(t.SQL, n.SQL)
}

func mayShareAggregate(a, b *Operator) bool {
	texts := sortedValues(b.Aggregates)
	return len(a.Aggregates) == 0 || slices.ContainsFunc(sortedKeys(a.Aggregates), func(canonical string) bool {
		return b.Aggregates[canonical] != "" || slices.Contains(texts, a.Aggregates[canonical])
	})
}

var serialSuffixPattern = regexp.MustCompile(` [0-9]{1,9}$`)

// hasSimilarRole is like [hasRoleOf], but ignores the side and the digest of the stored columns.
func hasSimilarRole(name string, o *plan.Operator) bool {
	rest, inScope := strings.CutPrefix(name, o.Scope+"/")
	numbered, hasPart := strings.CutSuffix(rest, o.Part)
	base := serialSuffixPattern.ReplaceAllString(numbered, "")
	return inScope && hasPart && lineage.RoleOnEitherSide(base) == lineage.RoleOnEitherSide(o.Base)
}

// followMovedSides gives each moved aggregation its own state. State that cannot move loses its counterpart.
func (m *sqlMatch) followMovedSides() {
	s := sides{m.Job, m.old.Transforms, map[*Node]int{}}
	for n, i := range m.saved {
		s.counterpart[n] = i
	}
	moves := s.moves()
	for n, from := range moves {
		if own, ok := s.counterpart[n]; ok {
			m.reasons[own] = note(MovedSides)
		}
		m.reasons[from] = note(MovedSides)
		delete(m.saved, n)
		delete(m.saved, s.heirOf(from))
	}

	for _, n := range m.Nodes {
		from, hasMoved := moves[n]
		if !hasMoved || m.isTaken(from) {
			continue
		}

		// If both names existed before and after the edit, their layouts are unchanged.
		_, existed := s.counterpart[n]
		if existed && !s.hasEqualFilters(n) && s.heirOf(from) != nil && canTakeOtherSide(n, s.saved[from]) {
			m.saved[n] = from
			delete(m.reasons, from)
		}
	}
}

// canTakeOtherSide reports whether n is an aggregation with the layout of t. Only the title has the order of the aggregates.
func canTakeOtherSide(n *Node, t Transform) bool {
	// After a self-join, the same column of its two sides gives different keys.
	followsShuffle := slices.ContainsFunc(upstreamNodes(n)[1:], func(up *Node) bool { return up.Class == model.Exchange })
	hasSameAggregates := n.SQL.Aggregates != nil && n.SQL.Title == t.SQL.Title && slices.Equal(sortedKeys(n.SQL.Aggregates), sortedKeys(t.SQL.Aggregates))
	return !followsShuffle && hasSameAggregates && n.Kind == t.Kind
}

// hasChangedSides reports whether n has moved, or the state under its name belongs to a transform that has.
func (u *planner) hasChangedSides(n *Node) bool {
	s := sides{u.job, u.old.Transforms, map[*Node]int{}}
	for i, t := range s.saved {
		if heir := u.nodeNamed(t.Name); heir != nil && heir.SQL != nil {
			s.counterpart[heir] = i
		}
	}
	for moved, from := range s.moves() {
		if moved == n || s.saved[from].Name == n.Name {
			return true
		}
	}
	return false
}
