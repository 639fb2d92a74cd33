package patterns

import (
	"slices"
	"sort"

	"github.com/millrace/millrace/internal/engine/dofn"
	"github.com/millrace/millrace/internal/transforms/stateful"
)

// A stepIndex lets a matcher avoid offering a value to partial matches that would ignore it. It exists only in
// memory, for one step and key. The zero value is valid for any state.
//
// A step rejects a value if its predicate returns false without reading the partial match. A path that has already
// skipped a value is unchanged by a value that all of its next steps reject.
type stepIndex struct {
	// oldestRun is a sequence number. No partial match with an earlier Start tests this step. It serves Overlapping
	// patterns.
	oldestRun int64
	// The step rejects the values in [rejectedFrom, rejectedTo). The range serves patterns that process values again.
	rejectedFrom, rejectedTo int64
}

// minIndexedValues is the number of retained values from which a key has a stepIndex for each step.
const minIndexedValues = 16

// A patternIndex is the dofn.CellIndex of a key. Its last stepIndex belongs to no step: that oldestRun applies to the
// partial matches for which justMatched is true.
type patternIndex struct {
	stateful.ReadOnlyIndex
	steps []stepIndex
}

// stepIndexes returns the indexes of the current key, or nil if its state s is too small to need them.
func (m *matcher) stepIndexes(s *patternState) []stepIndex {
	if len(s.Times) < minIndexedValues || s.Pattern != m.fingerprint {
		stateful.DropCellIndex(m.op)
		return nil
	}
	x, ok := dofn.CellIndexOf(m.op).(*patternIndex)
	if !ok {
		x = &patternIndex{steps: make([]stepIndex, len(m.steps)+1)}
		dofn.SetCellIndex(m.op, x)
	}
	return x.steps
}

// testStep calls matchesStep, and records a rejection.
func (m *matcher) testStep(step int, n int64, p *patternPath) (ok, rejected bool) {
	ok, pathRead := m.matchesStep(step, n, p)
	if rejected = !ok && !pathRead; rejected && m.index != nil {
		if x := &m.index[step]; n > x.rejectedTo {
			x.rejectedFrom, x.rejectedTo = n, n+1
		} else if n == x.rejectedTo {
			x.rejectedTo++
		}
	}
	return ok, rejected
}

// pathTesting returns a path of r that tests its next value against the given step, or nil.
func (m *matcher) pathTesting(r *patternRun, step int) *patternPath {
	for i := range r.Paths {
		if p := &r.Paths[i]; !p.Whole {
			if m.findCandidateSteps(p); slices.Contains(m.candidateSteps, step) || slices.Contains(m.negatedSteps, step) {
				return p
			}
		}
	}
	return nil
}

// justMatched reports whether a path of r matched the previous value, and therefore changes even if it skips the next.
func (r *patternRun) justMatched() bool {
	return slices.ContainsFunc(r.Paths, func(p patternPath) bool { return !p.Skipped && !p.Whole })
}

// skipRejectedValues returns the sequence number of the next value that may change the single partial match of a pattern
// that is not Overlapping. An earlier partial match has tested the values before it, so they are within the deadline.
func (m *matcher) skipRejectedValues(s *patternState) int64 {
	if m.index == nil || m.overlapping || len(s.Runs) == 0 || s.Runs[0].justMatched() {
		return s.Fed
	}
	next := int64(-1)
	for step, x := range m.index {
		if m.pathTesting(&s.Runs[0], step) == nil {
			continue
		}
		if s.Fed < x.rejectedFrom || s.Fed >= x.rejectedTo {
			return s.Fed
		}
		if next < 0 || x.rejectedTo < next {
			next = x.rejectedTo
		}
	}
	return max(next, s.Fed)
}

// firstAffectedRun returns the index of the first partial match that value n may change. Older partial matches tend to
// be at later steps, so a value for an early step affects only the newest ones.
func (m *matcher) firstAffectedRun(s *patternState, n int64) int {
	if m.index == nil || !m.overlapping {
		return 0
	}
	first, start := len(s.Runs), n
	for step := len(m.steps); step >= 0; step-- {
		x := &m.index[step]
		i := sort.Search(first, func(i int) bool { return s.Runs[i].Start >= x.oldestRun })
		for ; i < first; i++ {
			r := &s.Runs[i]
			affected := step == len(m.steps) && r.justMatched()
			if p := m.pathTesting(r, step); p != nil {
				if _, rejected := m.testStep(step, n, p); rejected {
					break
				}
				affected = true
			}
			if affected {
				first, start = i, r.Start
				break
			}
		}
		if x.oldestRun = start; i < first {
			x.oldestRun = s.Runs[i].Start
		}
	}
	for step := range m.index {
		m.index[step].oldestRun = min(m.index[step].oldestRun, start)
	}
	return first
}
