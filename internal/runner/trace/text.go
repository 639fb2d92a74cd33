package trace

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"text/tabwriter"

	"github.com/millrace/millrace/internal/util/oneline"
	"github.com/millrace/millrace/model"
)

// Caveats returns warnings about the ways in which the trace is incomplete.
func (x *TransformTrace) Caveats() (notes []string) {
	if x.Partial {
		notes = append(notes, "The trace is partial: it began after the job's first element, so panes may include earlier elements.")
	}
	if x.Truncated {
		notes = append(notes, "The trace is truncated: recording stopped at its size limit.")
	}
	return notes
}

// Text returns the timeline of x, one event per line. Effects are indented below their cause.
func (x *TransformTrace) Text(key string) string {
	var b strings.Builder
	fmt.Fprintf(&b, "%s (%s), key %q, windows: %s\n", escapeText(x.Name), escapeText(x.Site), key, escapeText(x.Windowing))
	for _, note := range x.Caveats() {
		fmt.Fprintln(&b, note)
	}
	w := tabwriter.NewWriter(&b, 0, 0, 2, ' ', 0)
	fmt.Fprintln(w, "PROCESSING TIME\tEVENT\tEVENT TIME\tDETAILS")
	for i, e := range x.Events {
		if e.Kind == Clock && (i+1 == len(x.Events) || x.Events[i+1].IsInput()) { // omit a clock advance without effects, because every line shows the processing time
			continue
		}
		kind, at := string(e.Kind), e.At.String()
		switch e.Kind {
		case Watermark:
			at = e.Watermark.String()
		case Clock, Dropped:
			at = ""
		}
		if e.Kind == Dropped || e.Kind == Timer || e.Kind == Pane {
			kind = "  " + kind
		}
		now := ""
		if e.Now > model.MinTimestamp {
			now = e.Now.Time().Format("15:04:05.000000")
		}
		fmt.Fprintf(w, "%s\t%s\t%s\t%s\n", now, kind, at, escapeText(x.describeEvent(&e)))
	}
	w.Flush() // a Builder never fails
	lines := strings.Split(b.String(), "\n")
	for i := range lines {
		lines[i] = strings.TrimRight(lines[i], " ")
	}
	return strings.Join(lines, "\n")
}

func (x *TransformTrace) describeEvent(e *Event) string {
	var parts []string
	if e.Kind == Element && x.Inputs > 1 {
		parts = append(parts, fmt.Sprintf("input %d:", e.Port))
	} else if e.Kind == Pane && x.Outputs > 1 {
		parts = append(parts, fmt.Sprintf("output %d:", e.Port))
	}
	parts = append(parts, e.Text, e.Window, e.Pane)
	switch {
	case e.Kind == Dropped:
		parts = append(parts, "too late, or the trigger has finished, in at least one window")
	case e.Kind == Element && e.At < e.Watermark && e.At > model.MinTimestamp && e.Watermark < model.EndOfGlobalWindow:
		parts = append(parts, fmt.Sprintf("(%v behind the watermark)", e.Watermark.Sub(e.At)))
	}
	return strings.Join(slices.DeleteFunc(parts, func(part string) bool { return part == "" }), "  ")
}

// String returns the sample as one line.
func (s Sample) String() string {
	value := s.Value
	if s.Key != "" {
		value = s.Key + ": " + value
	}
	return escapeText(fmt.Sprintf("%v  %s  %s  %s", s.At, s.Windows, cmp.Or(s.Pane, "-"), value))
}

// escapeText escapes text, so that it cannot break the layout or control a terminal.
func escapeText(s string) string {
	return strings.ReplaceAll(oneline.Escape(strings.ToValidUTF8(s, "\uFFFD")), "\t", `\t`)
}
