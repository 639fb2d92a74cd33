package patterns

import (
	"slices"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/model"
)

// A matcher finds the matches of a pattern for one task. It refers to values by sequence number, so it is not
// generic.
//
// Each partial match (patternRun) starts at a value that satisfies the first step, and yields at most one match. Unless
// the pattern is Overlapping, only one partial match is active at a time. When it ends, matching restarts after its
// last value if it succeeded, or after its first value if it failed. The matcher therefore retains the values that it
// may have to process again.
type matcher struct {
	*Steps
	op *engine.Op
	// matchesStep calls the user's predicate for a step on the value with sequence number n; p is the partial match so far.
	// If pathRead is false, the result holds for every path.
	matchesStep func(step int, n int64, p *patternPath) (ok, pathRead bool)
	// onMatch receives a match that became final at the given time.
	onMatch func(at model.Timestamp, p *patternPath)

	index []stepIndex // of the current key; nil while the key retains few values
	// firstChangedRun is the index of the first partial match that finishDecidedMatches has not seen in its current form.
	firstChangedRun int

	// Scratch buffers.
	candidateSteps, negatedSteps, matchingSteps []int // step indexes
	paths                                       []patternPath
	times                                       []model.Timestamp
	stateAliasesTimes                           bool // patternState.Times aliases the times buffer, and must be copied before it is stored
}

// emptyPath is the path of a partial match before its first value.
var emptyPath = patternPath{Step: -1}

// processValues processes n new values with timestamp at, and reports the matches that are final once the watermark
// passes at.
func (m *matcher) processValues(s *patternState, n int, at model.Timestamp) {
	if m.stateAliasesTimes = len(s.Runs) == 0; m.stateAliasesTimes {
		s.Times = m.times[:0]
	}
	m.index = m.stepIndexes(s)
	if s.Pattern != m.fingerprint { // an upgrade changed the pattern
		s.Pattern, s.Fed, s.Runs = m.fingerprint, s.First, nil
	}
	for range n {
		s.Times = append(s.Times, at)
	}
	if m.stateAliasesTimes {
		m.times = s.Times
	}
	m.firstChangedRun = len(s.Runs)
	for {
		until, more := at, s.Fed < s.nextSequenceNumber()
		if more {
			until = s.TimestampOfValue(s.Fed) - 1
		}
		switch {
		case m.finishDecidedMatches(s, until, at):
		case more:
			m.feedNextValue(s)
		default:
			s.discardUnneededValues()
			return
		}
	}
}

// discardUnneededValues discards the values that no partial match needs.
func (s *patternState) discardUnneededValues() {
	first := s.Fed
	if len(s.Runs) > 0 {
		first = s.Runs[0].Start
	}
	s.Times = s.Times[first-s.First:]
	s.First = first
}

// feedNextValue offers the next value to each partial match, and may start a new one with it.
func (m *matcher) feedNextValue(s *patternState) {
	n := s.Fed
	if s.Fed = m.skipRejectedValues(s); s.Fed > n {
		return
	}
	s.Fed++
	m.firstChangedRun = m.firstAffectedRun(s, n)
	for i := m.firstChangedRun; i < len(s.Runs); i++ {
		r := &s.Runs[i]
		r.Paths = m.extendPaths(r.Paths, n)
	}
	if !m.overlapping && len(s.Runs) > 0 {
		return
	}
	m.paths = m.paths[:0]
	m.appendSuccessors(&emptyPath, n)
	if len(m.paths) > 0 {
		s.Runs = append(s.Runs, patternRun{n, slices.Clone(m.paths)})
	}
}

// extendPaths offers the value with sequence number n to each path of a partial match. A path is one possible
// assignment of values to steps. Paths are in order of preference, so once a path is complete, the paths after it are
// discarded.
func (m *matcher) extendPaths(paths []patternPath, n int64) []patternPath {
	m.paths = m.paths[:0]
	for i := range paths {
		m.appendSuccessors(&paths[i], n)
		if last := len(m.paths) - 1; last >= 0 && m.paths[last].Whole {
			break
		}
	}
	clear(paths)
	return append(paths[:0], m.paths...)
}

// appendSuccessors appends to m.paths the paths that result from offering value number n to path p. The path forks if
// the value satisfies several steps.
func (m *matcher) appendSuccessors(p *patternPath, n int64) {
	if p.Whole {
		m.paths = append(m.paths, *p)
		return
	}
	m.findCandidateSteps(p)
	m.matchingSteps = m.matchingSteps[:0]
	for _, step := range m.candidateSteps {
		if ok, _ := m.testStep(step, n, p); ok {
			m.matchingSteps = append(m.matchingSteps, step)
		}
	}
	if len(m.matchingSteps) == 0 {
		m.skipValue(p, n)
		return
	}
	for i, step := range m.matchingSteps {
		fork := *p
		if i < len(m.matchingSteps)-1 {
			fork.Taken = slices.Clone(p.Taken)
		}
		fork.assignValue(step, n)
		m.keepPathIfViable(fork)
	}
}

// skipValue adds to m.paths the successor of path p that skips value number n, if that path can still complete.
func (m *matcher) skipValue(p *patternPath, n int64) {
	if p.Step < 0 {
		return
	}
	after := *p
	after.Skipped = true
	for _, step := range m.negatedSteps {
		if ok, _ := m.testStep(step, n, p); ok {
			after.Barred = step
			break
		}
	}
	m.keepPathIfViable(after)
}

// keepPathIfViable adds path p to m.paths, unless p can never become a complete match.
func (m *matcher) keepPathIfViable(p patternPath) {
	complete := m.findCandidateSteps(&p)
	if len(m.candidateSteps) == 0 {
		if !complete {
			return
		}
		p.Whole = len(m.negatedSteps) == 0
	}
	m.paths = append(m.paths, p)
}

// findCandidateSteps sets m.candidateSteps to the steps that may match the next value of p, and m.negatedSteps to the
// Not steps that a skipped value must not satisfy. It reports whether p is already a valid match.
func (m *matcher) findCandidateSteps(p *patternPath) (complete bool) {
	m.candidateSteps, m.negatedSteps = m.candidateSteps[:0], m.negatedSteps[:0]
	if p.Step >= 0 {
		s := &m.steps[p.Step]
		if p.Count < s.max && !(s.strictContiguity && p.Skipped) {
			m.candidateSteps = append(m.candidateSteps, p.Step)
		}
		if p.Count < s.min {
			return false
		}
	}
	for i := p.Step + 1; i < len(m.steps); i++ {
		s := &m.steps[i]
		if s.negated {
			if p.Barred == i {
				return false
			}
			m.negatedSteps = append(m.negatedSteps, i)
			continue
		}
		if !(s.strictContiguity && p.Skipped) {
			m.candidateSteps = append(m.candidateSteps, i)
		}
		if s.min > 0 {
			return false
		}
	}
	return true
}

// finishDecidedMatches ends the partial matches whose outcome is final. The until argument is the timestamp up to which
// the matcher has received all values. The result reports whether the matcher must process some values again.
func (m *matcher) finishDecidedMatches(s *patternState, until, now model.Timestamp) (reprocess bool) {
	expired := 0
	for expired < len(s.Runs) && m.lastMatchTime(s, &s.Runs[expired]) <= until {
		expired++
	}
	unchanged := max(expired, m.firstChangedRun) // the partial matches from expired to unchanged are still undecided
	open := s.Runs[expired:unchanged]
	for i := 0; i < len(s.Runs); i++ {
		if i == expired {
			if i = unchanged; i == len(s.Runs) {
				break
			}
		}
		r := s.Runs[i]
		match, decided := m.preferredMatch(r.Paths, i < expired)
		if !decided {
			open = append(open, r)
			continue
		}
		if match != nil {
			m.onMatch(now, match)
		}
		if m.overlapping {
			continue
		}
		reprocess = true
		if s.Fed = r.Start + 1; match != nil {
			s.Fed = match.endSequenceNumber()
		}
	}
	clear(s.Runs[:expired])
	clear(s.Runs[expired+len(open):])
	if len(open) == 0 {
		open = s.Runs[:0] // keep the capacity
	}
	s.Runs, m.firstChangedRun = open, len(open)
	return reprocess
}

// preferredMatch returns the preferred match among the given paths, or nil, and reports whether that outcome is final.
// The expired argument reports that the partial match's deadline has passed, in which case the outcome is always final.
func (m *matcher) preferredMatch(paths []patternPath, expired bool) (match *patternPath, decided bool) {
	for i := range paths {
		p := &paths[i]
		switch {
		case p.Whole, expired && m.findCandidateSteps(p):
			return p, true
		case !expired:
			return nil, false
		}
	}
	return nil, true
}

// lastMatchTime returns the latest timestamp of a value that partial match r can still accept.
func (p *Steps) lastMatchTime(s *patternState, r *patternRun) model.Timestamp {
	return min(s.TimestampOfValue(r.Start).Add(p.within), model.GlobalWindow.MaxTimestamp())
}

// deadline returns the deadline of the oldest partial match, which must exist.
func (p *Steps) deadline(s *patternState) model.Timestamp {
	return p.lastMatchTime(s, &s.Runs[0])
}

// nextWakeup returns the event time at which the key next needs processing: the timestamp of the first waiting value or
// the deadline of the oldest partial match, whichever is earlier.
func (p *Steps) nextWakeup(s *patternState, first model.Timestamp, hasPending bool) (at model.Timestamp, ok bool) {
	if len(s.Runs) == 0 {
		return first, hasPending
	}
	if end := p.deadline(s); !hasPending || end < first {
		return end, true
	}
	return first, true
}
