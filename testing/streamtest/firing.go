package streamtest

import (
	"cmp"
	"slices"
	"strings"

	"github.com/millrace/millrace/model"
)

// An emittedPane holds emitted elements that share a script step, window and pane timing. Retractions and ordinary
// elements are never in the same emittedPane.
type emittedPane []Fired[any]

// groupIntoPanes groups elements into panes, in order.
func groupIntoPanes(all []Fired[any], byIndex bool) (panes []emittedPane) {
	order := func(a, b Fired[any]) int {
		index := 0
		if byIndex {
			index = cmp.Compare(a.Pane.Index, b.Pane.Index)
		}
		return cmp.Or(
			cmp.Compare(a.Step, b.Step),
			a.Window.Compare(b.Window),
			cmp.Compare(a.Pane.Timing, b.Pane.Timing),
			compareRetractionsFirst(a.Pane, b.Pane),
			index,
		)
	}
	all = slices.Clone(all)
	slices.SortStableFunc(all, order)
	for i, e := range all {
		if i == 0 || order(all[i-1], e) != 0 {
			panes = append(panes, nil)
		}
		last := &panes[len(panes)-1]
		*last = append(*last, e)
	}
	return panes
}

func compareRetractionsFirst(a, b model.Pane) int {
	switch {
	case a.Retraction == b.Retraction:
		return 0
	case a.Retraction:
		return -1
	}
	return 1
}

func (f emittedPane) values() []any {
	values := make([]any, len(f))
	for i, e := range f {
		values[i] = e.Value
	}
	return values
}

// matchesPane reports whether the emitted pane f matches the expected pane p.
func (k *recording) matchesPane(p expectedPane, f emittedPane) bool {
	e := f[0]
	if p.window != e.Window || p.timing != e.Pane.Timing || p.retracted != e.Pane.Retraction || p.step != nil && *p.step != e.Step {
		return false
	}
	if slices.ContainsFunc(f, func(e Fired[any]) bool { return !p.satisfiedBy(e) }) {
		return false
	}
	missing, extra, _ := k.matchValues(p.values, f.values())
	return len(missing)+len(extra) == 0
}

// satisfiedBy reports whether the pane info and timestamp of e satisfy p's constraints.
func (p expectedPane) satisfiedBy(e Fired[any]) bool {
	return matchesIfSet(p.index, e.Pane.Index) && matchesIfSet(p.nonSpeculativeIndex, e.Pane.NonSpeculativeIndex) &&
		matchesIfSet(p.isFirst, e.Pane.First) && matchesIfSet(p.isLast, e.Pane.Last) && matchesIfSet(p.timestamp, e.Timestamp)
}

// matchesIfSet reports whether got equals *want. A nil want matches any value.
func matchesIfSet[V comparable](want *V, got V) bool { return want == nil || *want == got }

// indentLines adds prefix to every line of each text.
func indentLines(prefix string, texts []string) (lines []string) {
	for _, s := range texts {
		lines = append(lines, prefix+strings.ReplaceAll(s, "\n", "\n"+prefix))
	}
	return lines
}
