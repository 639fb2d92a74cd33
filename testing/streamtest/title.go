package streamtest

import (
	"fmt"
	"slices"
	"strings"

	"github.com/millrace/millrace/model"
)

// title returns the heading of p in failure messages.
func (p expectedPane) title() string {
	s := paneHeading(p.timing, p.window, p.retracted)
	if p.index != nil {
		s += fmt.Sprintf(" #%d", *p.index)
	}
	if p.nonSpeculativeIndex != nil {
		s += fmt.Sprintf(" non-speculative #%d", *p.nonSpeculativeIndex)
	}
	if p.isFirst != nil {
		s += negationPrefix(*p.isFirst) + "first"
	}
	if p.isLast != nil {
		s += negationPrefix(*p.isLast) + "last"
	}
	if p.timestamp != nil {
		s += " stamped " + formatTime(*p.timestamp)
	}
	if p.step != nil {
		s += fmt.Sprintf(" at step %d", *p.step)
	}
	return s
}

// title returns the heading of the emitted pane f in failure messages. The heading shows f's value for each property
// that the given expected pane constrains.
func (f emittedPane) title(expected expectedPane) string {
	e := f[0]
	s := paneHeading(e.Pane.Timing, e.Window, e.Pane.Retraction)
	if expected.index != nil {
		s += " " + f.formatDistinctValues(func(e Fired[any]) string { return fmt.Sprintf("#%d", e.Pane.Index) })
	}
	if expected.nonSpeculativeIndex != nil {
		s += " non-speculative " + f.formatDistinctValues(func(e Fired[any]) string { return fmt.Sprintf("#%d", e.Pane.NonSpeculativeIndex) })
	}
	if expected.isFirst != nil {
		s += describeFlag(f, "first", func(e Fired[any]) bool { return e.Pane.First })
	}
	if expected.isLast != nil {
		s += describeFlag(f, "last", func(e Fired[any]) bool { return e.Pane.Last })
	}
	if expected.timestamp != nil {
		s += " stamped " + f.formatDistinctValues(func(e Fired[any]) string { return formatTime(e.Timestamp) })
	}
	if expected.step != nil {
		s += fmt.Sprintf(" at step %d", e.Step)
	}
	return s
}

// formatDistinctValues formats each element of f with the given function, and joins the first few distinct strings with
// "and".
func (f emittedPane) formatDistinctValues(text func(Fired[any]) string) string {
	const limit = 3
	var texts []string
	for _, e := range f {
		if s := text(e); !slices.Contains(texts, s) {
			texts = append(texts, s)
		}
		if len(texts) > limit {
			texts[limit] = "others"
			break
		}
	}
	return strings.Join(texts, " and ")
}

func negationPrefix(is bool) string {
	if is {
		return " "
	}
	return " not "
}

func describeFlag(f emittedPane, word string, is func(Fired[any]) bool) string {
	switch n := len(slices.DeleteFunc(slices.Clone(f), func(e Fired[any]) bool { return !is(e) })); n {
	case 0, len(f):
		return negationPrefix(n > 0) + word
	default:
		return fmt.Sprintf(" %s for %d of %d values", word, n, len(f))
	}
}

// paneHeading returns the start of a pane's first line.
func paneHeading(t model.Timing, w model.Window, retracted bool) string {
	name := t.String()
	if t == model.Unknown {
		name = "unfired"
	}
	if retracted {
		name = "retraction of " + name
	}
	return name + " " + formatWindow(w)
}
