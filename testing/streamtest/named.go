package streamtest

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing"
)

// Named names the stream's latest step. Failure messages include the name, and [Pane.AtStepNamed] refers to it:
//
//	Watermark(at(time.Minute)).Named("the minute is over")
func (s *Stream[T]) Named(name string) *Stream[T] {
	if s.acceptsSteps("Named") {
		var latest *step
		if n := len(s.input.events); n > 0 {
			latest = s.input.events[n-1].step
		}
		s.script.nameStep(s.input.name, latest, name)
	}
	return s
}

// Named names the script's latest step, as [Stream.Named] does for an input.
func (s *Script) Named(name string) *Script {
	if s.ended {
		s.fail(scriptName, "Named after End: the script has ended; put the step before End")
		return s
	}
	var latest *step
	if n := len(s.steps); n > 0 {
		latest = s.steps[n-1]
	}
	s.nameStep(scriptName, latest, name)
	return s
}

// nameStep names st. It records a construction error if st is nil or the name is invalid.
func (s *Script) nameStep(transform string, st *step, name string) {
	switch {
	case st == nil:
		s.fail(transform, "Named(%q) has no step to name yet; put it after the step", name)
	case name == "":
		s.fail(transform, `Named("") has an empty name; remove the call or pass a name`)
	case slices.ContainsFunc(s.steps, func(o *step) bool { return o != st && o.name == name }):
		s.fail(transform, "Named(%q) duplicates the name of another step; step names must be unique", name)
	default:
		st.name = name
	}
}

// AtStepNamed expects the pane to fire in the step that was given this name by [Stream.Named].
func (p Pane[T]) AtStepNamed(name string) Pane[T] {
	p.constraints = p.constraints.withStepNamed(name)
	return p
}

// resolveStepNames returns a copy of want in which step names are resolved to step numbers.
func resolveStepNames(t testing.TB, play *playback, want []expectedPane) []expectedPane {
	t.Helper()
	want = slices.Clone(want)
	for i := range want {
		if p := &want[i]; p.stepName != "" {
			n, err := play.stepNumber(p.stepName)
			if err != nil {
				t.Fatal(err)
			}
			p.step = &n
		}
	}
	return want
}

// stepNumber returns the number of the step with this name.
func (p *playback) stepNumber(name string) (int, error) {
	var found []int
	var names []string
	if p != nil {
		for i, st := range p.interleavedSteps() {
			if st.name == name {
				found = append(found, i+1)
			}
			if st.name != "" {
				names = append(names, strconv.Quote(st.name))
			}
		}
	}
	switch {
	case len(found) == 1:
		return found[0], nil
	case len(found) > 1:
		return 0, fmt.Errorf("steps %d and %d are both named %q; step names must be unique", found[0], found[1], name)
	case len(names) == 0:
		return 0, fmt.Errorf("no step is named %q, and no other step has a name; name the step with Named", name)
	}
	return 0, fmt.Errorf("no step is named %q; the named steps are %s", name, strings.Join(names, ", "))
}
