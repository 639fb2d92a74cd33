package scenarios

import (
	"cmp"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/testing/streamtest"
	"github.com/millrace/millrace/windowing"
)

// These constants specify whether the pipeline consumes the elements that its aggregations drop. If it does not, the
// aggregations may use combiner lifting.
const (
	withLateData    = true
	withoutLateData = false
)

// run runs s, and returns its results. If late is false, it runs a second job to obtain the dropped elements.
func (s *scenario) run(t *testing.T, late bool, how streamtest.Option) string {
	t.Helper()
	var p model.Pipeline
	parts := s.build(&p, late)
	if err := p.Err(); err != nil {
		var mistake *model.BuildError
		if errors.As(err, &mistake) {
			err = mistake.Err
		}
		return fmt.Sprintf("mistake: %s\n", sourceLocationPattern.ReplaceAllString(err.Error(), ""))
	}
	streamtest.Run(t, &p, how)
	var lines []line
	for i, part := range parts {
		lines = append(lines, part.panesTold(i)...)
	}
	if late {
		lines = append(lines, droppedElementLines(parts)...)
	} else {
		var q model.Pipeline
		other := s.build(&q, withLateData)
		streamtest.Run(t, &q, how)
		drops := droppedElementLines(other)
		parts[len(parts)-1].panes.WantDropped(t, int64(len(drops))+s.windowless())
		lines = append(lines, drops...)
	}
	return s.tell(lines)
}

// windowless counts the elements that fall into gaps between the windows of the first aggregation.
func (s *scenario) windowless() (n int64) {
	sliding, ok := s.groupings[0].strategy.Windows.(windowing.Sliding)
	for _, st := range s.steps {
		if ok && len(sliding.AssignWindows(nil, st.at)) == 0 {
			n += int64(len(st.elements))
		}
	}
	return n
}

// sourceLocationPattern matches the source location in a construction error. Scenarios have no location.
var sourceLocationPattern = regexp.MustCompile(`(, set)? at [a-z_]+\.go:\d+`)

// tell formats the output lines, each below the input step that caused it.
func (s *scenario) tell(lines []line) string {
	slices.SortStableFunc(lines, line.order)
	var b strings.Builder
	step := 0
	for _, l := range lines {
		if l.step > len(s.steps) {
			break // the implicit end of input, which is not printed
		}
		if l.step != step {
			step = l.step
			fmt.Fprintln(&b, s.steps[step-1].text)
		}
		fmt.Fprintln(&b, "  "+l.text)
	}
	return b.String()
}

// A line is a formatted pane or dropped element, with the fields that order it within its step.
type line struct {
	step, part int
	drop       bool
	key        string
	heirs      int // 0 for a retraction from a window that was merged away, which sorts first; otherwise 1
	window     model.Window
	place      int64 // the sort position among the window's panes
	text       string
}

func (l line) order(o line) int {
	return cmp.Or(cmp.Compare(l.step, o.step), cmp.Compare(l.part, o.part), falseFirst(l.drop, o.drop), cmp.Compare(l.key, o.key),
		cmp.Compare(l.heirs, o.heirs), l.window.Compare(o.window), cmp.Compare(l.place, o.place), cmp.Compare(l.text, o.text))
}

func falseFirst(a, b bool) int {
	switch {
	case a == b:
		return 0
	case b:
		return -1
	}
	return 1
}

// panesTold formats the panes of p, which is part i of the pipeline. It returns one line per key and pane.
func (p part) panesTold(i int) (lines []line) {
	type said struct {
		step   int
		key    string
		window model.Window
	}
	fired := p.panes.Elements()
	alive := map[said]bool{}
	for _, e := range fired {
		if !e.Pane.Retraction {
			alive[said{e.Step, e.Value.Key, e.Window}] = true
		}
	}
	for _, e := range fired {
		l := line{step: e.Step, part: i, key: e.Value.Key, window: e.Window, place: 2 * e.Pane.Index}
		if alive[said{e.Step, l.key, l.window}] {
			l.heirs = 1
		}
		if e.Pane.Retraction {
			l.place++ // a retraction sorts between the pane that it retracts and the next pane
		}
		title := p.label + title(e)
		if n := len(lines) - 1; n >= 0 && strings.HasPrefix(lines[n].text, title+": ") && lines[n].step == l.step {
			lines[n].text += ", " + e.Value.Value
			continue
		}
		l.text = title + ": " + cmp.Or(e.Value.Value, "nothing")
		lines = append(lines, l)
	}
	return lines
}

// title formats a pane without its values.
func title(e streamtest.Fired[text]) string {
	var words []string
	if e.Value.Key != "" {
		words = append(words, e.Value.Key)
	}
	words = append(words, span(e.Window))
	if e.Pane.Retraction {
		words = append(words, "retracts")
	}
	words = append(words, e.Pane.Timing.String(), fmt.Sprintf("#%d", e.Pane.Index))
	if e.Pane.First {
		words = append(words, "first")
	}
	if e.Pane.Last {
		words = append(words, "last")
	}
	if e.Timestamp != e.Window.MaxTimestamp() {
		words = append(words, "at", clock(e.Timestamp))
	}
	return strings.Join(words, " ")
}

func droppedElementLines(parts []part) (lines []line) {
	for i, p := range parts {
		for _, e := range p.drops.Elements() {
			l := e.Value
			what := l.Value.Value
			verb := "drop"
			if l.Retraction {
				verb = "drop the retraction of"
			}
			if l.Value.Key != "" {
				what = l.Value.Key + ":" + what
			}
			lines = append(lines, line{
				step: e.Step, part: i, drop: true, key: l.Value.Key, window: l.Window,
				text: fmt.Sprintf("%s%s %s of %s: %v", p.label, verb, what, span(l.Window), l.Reason),
			})
		}
	}
	return lines
}

// span formats a window in the time notation of scenarios.
func span(w model.Window) string {
	if w == model.GlobalWindow {
		return "global"
	}
	return "[" + clock(w.Start) + ", " + clock(w.End) + ")"
}

// clock formats t as the time since the Unix epoch, without trailing units that are zero.
func clock(t model.Timestamp) string {
	s := (time.Duration(t) * time.Microsecond).String()
	if strings.HasSuffix(s, "m0s") {
		s = strings.TrimSuffix(s, "0s")
	}
	if strings.HasSuffix(s, "h0m") {
		s = strings.TrimSuffix(s, "0m")
	}
	return s
}
