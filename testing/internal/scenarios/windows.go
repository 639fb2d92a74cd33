package scenarios

import (
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/windowing"
)

func parseWindows(s string) (model.WindowFn, error) {
	switch s {
	case "global":
		return windowing.Global{}, nil
	case "sessions by-value":
		return valueGapSessions{}, nil
	}
	var words [6]string
	copy(words[:], strings.Fields(s))
	size, err := parseDuration(words[1])
	every, errEvery := parseDuration(words[3])
	offset, errOffset := parseDuration(words[5])
	if err := errors.Join(err, errEvery, errOffset); err != nil {
		return nil, err
	}
	switch words[0] + " " + words[2] + " " + words[4] {
	case "fixed  ":
		return windowing.Fixed{Size: size}, nil
	case "fixed offset ":
		return windowing.Fixed{Size: size, Offset: every}, nil
	case "sliding every ", "sliding every offset":
		return windowing.Sliding{Size: size, Every: every, Offset: offset}, nil
	case "sessions  ":
		return windowing.Sessions{Gap: size}, nil
	case "sessions touching ":
		return touching{size}, nil
	case "sessions at-most ":
		return cappedSessions{size, every}, nil
	}
	return nil, fmt.Errorf("no window reads %q", s)
}

// parseDuration is like time.ParseDuration, but returns 0 for "".
func parseDuration(s string) (time.Duration, error) {
	if s == "" {
		return 0, nil
	}
	return time.ParseDuration(s)
}

// valueGapSessions assigns session windows whose gap is the element's value, parsed as a duration.
type valueGapSessions struct{}

func (valueGapSessions) AssignElementWindows(dst []model.Window, kv text, t model.Timestamp) []model.Window {
	gap, err := time.ParseDuration(kv.Value)
	if err != nil {
		panic(err)
	}
	return append(dst, model.Window{Start: t, End: t.Add(gap)})
}

// AssignWindows is never called, because windows are assigned by AssignElementWindows.
func (valueGapSessions) AssignWindows([]model.Window, model.Timestamp) []model.Window {
	panic("by element")
}
func (valueGapSessions) ElementType() string { return "a text" }
func (valueGapSessions) MergeWindows(windows, into []model.Window) {
	windowing.MergeOverlapping(windows, into)
}
func (valueGapSessions) MergesOverlapping() {}
func (valueGapSessions) Validate() error    { return nil }
func (valueGapSessions) String() string     { return "sessions(by value)" }

// touching assigns session windows that merge even if one ends exactly where the next begins.
type touching struct{ gap time.Duration }

func (s touching) AssignWindows(dst []model.Window, t model.Timestamp) []model.Window {
	return windowing.Sessions{Gap: s.gap}.AssignWindows(dst, t)
}

func (touching) MergeWindows(windows, into []model.Window) {
	join(windows, into, func(w, next model.Window) bool { return next.Start <= w.End })
}

func (touching) Validate() error  { return nil }
func (s touching) String() string { return fmt.Sprintf("sessions(%v, touching)", s.gap) }

// cappedSessions assigns session windows that merge only if the merged window does not exceed a maximum length. Sessions of one
// key may therefore overlap.
type cappedSessions struct{ gap, most time.Duration }

func (s cappedSessions) AssignWindows(dst []model.Window, t model.Timestamp) []model.Window {
	return windowing.Sessions{Gap: s.gap}.AssignWindows(dst, t)
}

func (s cappedSessions) MergeWindows(windows, into []model.Window) {
	join(windows, into, func(w, next model.Window) bool {
		both := w.Span(next)
		return next.Overlaps(w) && both.End.Sub(both.Start) <= s.most
	})
}

func (cappedSessions) Validate() error { return nil }
func (s cappedSessions) String() string {
	return fmt.Sprintf("sessions(%v, at most %v)", s.gap, s.most)
}

// join merges each window into the preceding merged window if the together predicate returns true for the pair.
func join(windows, into []model.Window, together func(w, next model.Window) bool) {
	first := 0
	for i, w := range windows {
		into[i] = w
		if i > 0 && together(into[first], w) {
			w = into[first].Span(w)
		} else {
			first = i
		}
		for j := first; j <= i; j++ {
			into[j] = w
		}
	}
}
