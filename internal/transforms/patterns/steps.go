package patterns

import (
	"errors"
	"fmt"
	"hash/fnv"
	"strings"
	"time"

	"github.com/millrace/millrace/model"
)

// Steps is the non-generic part of a transforms.Pattern: its steps without their predicates. All tasks share it.
type Steps struct {
	steps       []patternStep
	within      time.Duration
	overlapping bool
	fingerprint uint64
}

// A patternStep is a transforms.Step in which unset Min and Max fields have been replaced by their defaults.
type patternStep struct {
	name                      string
	min, max                  int
	strictContiguity, negated bool
	err                       error
}

// NewSteps returns a pattern without steps.
func NewSteps(within time.Duration, overlapping bool) *Steps {
	return &Steps{within: within, overlapping: overlapping}
}

// Add validates a step and appends it to the pattern.
func (p *Steps) Add(name string, minCount, maxCount int, next, negated bool) {
	s := patternStep{name: name, min: minCount, max: maxCount, strictContiguity: next, negated: negated}
	switch {
	case minCount < 0 || maxCount < 0 || maxCount > 0 && maxCount < minCount:
		s.err = fmt.Errorf("step %q has Min: %d and Max: %d; neither may be negative, and Max must not be below Min", name, minCount, maxCount)
	case negated && (next || minCount > 0 || maxCount > 0):
		s.err = fmt.Errorf("step %q is negated (Not), so it cannot have Next, Min or Max; to exclude only the very next value, use a step with Next whose Where returns false for it", name)
	case negated && len(p.steps) == 0:
		s.err = fmt.Errorf("the first step, %q, is negated (Not); a pattern must begin with a step that matches a value", name)
	}
	if maxCount == 0 {
		s.min = max(minCount, 1)
		s.max = s.min
	}
	for _, other := range p.steps {
		if other.name == name {
			s.err = errors.Join(s.err, fmt.Errorf("two steps have the name %q; step names must be unique", name))
			break
		}
	}
	p.steps = append(p.steps, s)
}

// Check validates the steps and computes their fingerprint.
func (p *Steps) Check() error {
	h := fnv.New64a()
	fmt.Fprint(h, p.within, p.overlapping)
	var errs []error
	if len(p.steps) == 0 {
		errs = append(errs, errors.New("the pattern has no Steps; add at least one"))
	}
	for _, s := range p.steps {
		fmt.Fprintf(h, "%q %d %d %t %t", s.name, s.min, s.max, s.strictContiguity, s.negated)
		errs = append(errs, s.err)
	}
	p.fingerprint = h.Sum64()
	return errors.Join(errs...)
}

// IndexOf returns the index of the named step. It panics if there is no such step.
func (p *Steps) IndexOf(name string) int {
	for i := range p.steps {
		if p.steps[i].name == name {
			return i
		}
	}
	var names []string
	for _, s := range p.steps {
		names = append(names, fmt.Sprintf("%q", s.name))
	}
	panic(fmt.Sprintf("the pattern has no step %q; its steps are %s", name, strings.Join(names, ", ")))
}

// A patternState is the per-key state of a matcher. Values are numbered in timestamp order.
type patternState struct {
	// Pattern is the id of the pattern for which the partial matches in Runs were computed.
	Pattern uint64
	// First is the sequence number of the first value that is kept. Times holds the timestamps of the kept values.
	First int64
	Times []model.Timestamp
	// Fed is the sequence number of the next value to feed to the partial matches.
	Fed int64
	// Runs holds the partial matches, ordered by their first values.
	Runs []patternRun
}

func (s *patternState) nextSequenceNumber() int64                { return s.First + int64(len(s.Times)) }
func (s *patternState) TimestampOfValue(n int64) model.Timestamp { return s.Times[n-s.First] }

// A patternRun is a partial match that begins at the value with sequence number Start. Paths holds its alternatives, in
// order of preference.
type patternRun struct {
	Start int64
	Paths []patternPath
}

// A patternPath is one assignment of values to steps in a partial match.
type patternPath struct {
	Taken []patternRange
	// Step is the step that matched the last value, and Count the number of values it has matched.
	Step, Count int
	// The Skipped field reports that a value was skipped since the last matched value. The Barred field is the index of
	// the first negated step that a skipped value satisfied, or 0. The Whole field reports that the path is a complete
	// match and accepts no more values.
	Skipped bool
	Barred  int
	Whole   bool
}

// Path is the exported name of a stored type.
type Path = patternPath

// A patternRange is the range [From, To) of sequence numbers of the values that a step matched.
type patternRange struct {
	Step     int
	From, To int64
}

// assignValue assigns the value with sequence number n to the given pattern step. It may modify the backing array of
// p.Taken.
func (p *patternPath) assignValue(step int, n int64) {
	if step != p.Step {
		p.Count = 0
	}
	p.Step, p.Skipped, p.Barred = step, false, 0
	p.Count++
	if i := len(p.Taken) - 1; i >= 0 && p.Taken[i].Step == step && p.Taken[i].To == n {
		p.Taken[i].To++
		return
	}
	p.Taken = append(p.Taken, patternRange{step, n, n + 1})
}

// endSequenceNumber returns the sequence number that follows the path's last value.
func (p *patternPath) endSequenceNumber() int64 { return p.Taken[len(p.Taken)-1].To }

// LastValueOfStep returns the sequence number of the last value that a step matched.
func (p *patternPath) LastValueOfStep(step int) (n int64, ok bool) {
	for i := len(p.Taken) - 1; i >= 0; i-- {
		if p.Taken[i].Step == step {
			return p.Taken[i].To - 1, true
		}
	}
	return 0, false
}

// ValueCountOfStep returns the number of values that a step matched.
func (p *patternPath) ValueCountOfStep(step int) (n int) {
	for _, r := range p.Taken {
		if r.Step == step {
			n += int(r.To - r.From)
		}
	}
	return n
}
