package streamtest

import (
	"fmt"
	"reflect"
	"slices"
	"strings"

	gocmp "github.com/google/go-cmp/cmp"

	"github.com/millrace/millrace/internal/util/plural"
)

// explainPanes returns the failure message for unexpected panes.
func (k *recording) explainPanes(scope string, want []expectedPane, got []emittedPane) string {
	var b strings.Builder
	fmt.Fprintf(&b, "%s did not emit the expected panes%s\n", k.name(), scope)
	b.WriteString("\n")
	k.writeTimeline(&b)
	if numMatching := k.countMatchingPanes(want, got); max(len(want), len(got)) > maxDiffRows && numMatching > 1 {
		fmt.Fprintf(&b, "\nthe first %d panes match\n", numMatching)
		want, got = want[numMatching-1:], got[numMatching-1:]
	}
	want, got = want[:min(maxDiffRows, len(want))], got[:min(maxDiffRows, len(got))]
	if !writeDiffTable(&b, "wanted", "emitted", k.sideBySideDiff(want, got)) {
		var wanted, emitted []any // a slice of values for each pane
		for _, p := range want {
			wanted = append(wanted, toTypedSlice(k.valueType, p.values))
		}
		for _, f := range got {
			emitted = append(emitted, toTypedSlice(k.valueType, f.values()))
		}
		k.writeCmpDiff(&b, "wanted", "emitted", reflect.SliceOf(k.valueType), wanted, emitted)
	}
	k.writeDropCounts(&b)
	return b.String()
}

// countMatchingPanes returns the number of panes before the first mismatch.
func (k *recording) countMatchingPanes(want []expectedPane, got []emittedPane) (n int) {
	for n < min(len(want), len(got)) && k.matchesPane(want[n], got[n]) {
		n++
	}
	return n
}

// sideBySideDiff returns a two-column diff in which matching panes and equal values are aligned.
func (k *recording) sideBySideDiff(want []expectedPane, got []emittedPane) []diffRow {
	pairs := make([]int, len(got)) // for each pane in got, the index of its match in want, or -1
	free := make([]bool, len(want))
	for j := range want {
		free[j] = true
	}
	for i, f := range got {
		pairs[i] = -1
		for _, strict := range []bool{true, false} {
			for j, p := range want {
				if pairs[i] < 0 && free[j] && (k.matchesPane(p, f) || !strict && p.window == f[0].Window && p.timing == f[0].Pane.Timing && p.retracted == f[0].Pane.Retraction) {
					pairs[i], free[j] = j, false
				}
			}
		}
	}
	var wantBlocks, gotBlocks []diffBlock
	for _, p := range want {
		wantBlocks = append(wantBlocks, diffBlock{title: p.title(), formattedValues: k.sortedStrings(p.values)})
	}
	for i, f := range got {
		var expected expectedPane
		if pairs[i] >= 0 {
			expected = want[pairs[i]]
		}
		_, extra, matched := k.matchValues(expected.values, f.values()) // equal values are printed in their expected form
		b := diffBlock{title: f.title(expected), formattedValues: k.sortedStrings(append(matched, extra...))}
		if expected.step == nil && k.job.playback != nil {
			b.note = fmt.Sprintf(" at step %d", f[0].Step)
		}
		gotBlocks = append(gotBlocks, b)
	}
	return alignBlocks(wantBlocks, gotBlocks, pairs)
}

// explainValues returns the failure message for missing or unexpected values.
func (k *recording) explainValues(scope string, missing, extra, matched []any) string {
	var b strings.Builder
	if len(missing)+len(matched) == 0 {
		fmt.Fprintf(&b, "%s emitted values%s, want none\n", k.name(), scope)
	} else {
		fmt.Fprintf(&b, "%s did not emit the expected values%s\n", k.name(), scope)
	}
	b.WriteString("\n")
	k.writeTimeline(&b)
	k.writeValueDiff(&b, "wanted", "emitted", missing, extra, matched)
	k.writeDropCounts(&b)
	return b.String()
}

// explainCollectionDiff returns the failure message for two collections that differ. The missing values occur only in
// recording k, and the extra values only in the other recording.
func (k *recording) explainCollectionDiff(other *recording, missing, extra, matched []any) string {
	var b strings.Builder
	fmt.Fprintf(&b, "%s and %s emitted different values\n", k.name(), other.name())
	for _, c := range []*recording{k, other} {
		fmt.Fprintf(&b, "\n%s ", c.name())
		c.writeTimeline(&b)
	}
	k.writeValueDiff(&b, k.name(), other.name(), missing, extra, matched)
	k.writeDropCounts(&b)
	if other.job != k.job || !slices.Equal(k.upstreamDrops(), other.upstreamDrops()) {
		other.writeDropCounts(&b)
	}
	return b.String()
}

// writeValueDiff prints a diff of the missing and the extra values, with the common values as context.
func (k *recording) writeValueDiff(b *strings.Builder, left, right string, missing, extra, matched []any) {
	rows := alignTexts(k.sortedStrings(slices.Concat(missing, matched)), k.sortedStrings(slices.Concat(extra, matched)))
	if !writeDiffTable(b, left, right, rows) {
		k.writeCmpDiff(b, left, right, k.valueType, missing[:min(maxPaneValues, len(missing))], extra[:min(maxPaneValues, len(extra))])
	}
}

// writeCmpDiff prints a go-cmp diff for values that differ but are formatted identically.
func (k *recording) writeCmpDiff(b *strings.Builder, left, right string, elemType reflect.Type, want, got []any) {
	fmt.Fprintf(b, "\ndifference (-%s +%s) between values that print identically:\n", left, right)
	writeLines(b, []string{gocmp.Diff(toTypedSlice(elemType, want), toTypedSlice(elemType, got), k.cmpOptions)})
}

// sortedStrings formats values and sorts the strings.
func (k *recording) sortedStrings(values []any) []string {
	texts := make([]string, len(values))
	for i, v := range values {
		texts[i] = k.formatValue(v)
	}
	slices.Sort(texts)
	return texts
}

// These limits keep failure messages short.
const (
	// maxTimelineEntries is the maximum number of panes in a failure message's timeline of script steps. Steps that emitted no
	// pane are listed only if the script has at most maxTimelineEntries steps.
	maxTimelineEntries = 40
	// maxPaneValues is the maximum number of values printed per pane.
	maxPaneValues = 20
	// maxDiffRows is the maximum number of rows in the diff of expected and emitted values.
	maxDiffRows = 60
)

// writeTimeline prints each script step and the panes that it emitted.
func (k *recording) writeTimeline(b *strings.Builder) {
	panes := groupIntoPanes(k.emitted, false)
	if len(panes) == 0 {
		b.WriteString("emitted nothing in any step:\n")
	} else {
		b.WriteString("emitted, step by step:\n")
	}
	lines := k.job.describeSteps()
	for step, i := 0, 0; step <= len(lines); step++ {
		hasPanes := i < len(panes) && panes[i][0].Step == step
		if hasPanes || step > 0 && len(lines) <= maxTimelineEntries {
			fmt.Fprintf(b, "  %s\n", describeStep(step, lines))
		}
		for ; i < len(panes) && panes[i][0].Step == step; i++ {
			if i == maxTimelineEntries {
				fmt.Fprintf(b, "      ... and %s, in this step and later ones\n", plural.Format(len(panes)-i, "more pane"))
				return
			}
			title := panes[i].title(expectedPane{}) + k.retractionOrigin(panes[i])
			writePane(b, "      ", title, k.sortedStrings(panes[i].values()))
		}
	}
}

// retractionOrigin describes where the values retracted by pane f were emitted, by naming the script steps.
func (k *recording) retractionOrigin(f emittedPane) string {
	if !f[0].Pane.Retraction {
		return ""
	}
	var steps []int
	for _, e := range f[:min(maxPaneValues, len(f))] {
		for _, emitted := range k.emitted {
			if !emitted.Pane.Retraction && emitted.Step <= e.Step && emitted.Window == e.Window && emitted.Pane.Timing == e.Pane.Timing &&
				emitted.Pane.Index == e.Pane.Index && gocmp.Equal(emitted.Value, e.Value, k.cmpOptions) {
				steps = append(steps, emitted.Step)
			}
		}
	}
	slices.Sort(steps)
	switch steps = slices.Compact(steps); len(steps) {
	case 0:
		return ", though no pane emitted these values"
	case 1:
		return fmt.Sprintf(" of step %d", steps[0])
	}
	return " of steps " + strings.Trim(strings.ReplaceAll(fmt.Sprint(steps), " ", ", "), "[]")
}

// describeStep returns the description of a script step. The lines argument holds the descriptions of all steps.
func describeStep(step int, lines []string) string {
	switch {
	case len(lines) == 0:
		return "no script"
	case step == 0:
		return "before the script"
	}
	return lines[step-1]
}

func writePane(b *strings.Builder, prefix, title string, values []string) {
	fmt.Fprintf(b, "%s%s\n", prefix, title)
	for _, line := range indentLines(prefix+"  ", values[:min(maxPaneValues, len(values))]) {
		fmt.Fprintln(b, line)
	}
	if omitted := len(values) - maxPaneValues; omitted > 0 {
		fmt.Fprintf(b, "%s  ... and %d more\n", prefix, omitted)
	}
}

// writeDiffTable prints the diff. If the rows show no difference, it prints nothing and returns false.
func writeDiffTable(b *strings.Builder, left, right string, rows []diffRow) bool {
	heading, lines, hasDiff := formatTable(left, right, rows)
	if hasDiff {
		b.WriteString("\n" + heading + "\n")
		writeLines(b, lines)
	}
	return hasDiff
}

// writeLines writes lines, each indented.
func writeLines(b *strings.Builder, lines []string) {
	for _, line := range indentLines("  ", lines) {
		fmt.Fprintln(b, strings.TrimRight(line, " \n"))
	}
}
