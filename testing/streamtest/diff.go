package streamtest

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"unicode/utf8"
)

// A diffBlock is a section of a failure diff, such as one pane: a title followed by sorted, formatted values.
// The note is printed after the title but is not compared.
type diffBlock struct {
	title, note     string
	formattedValues []string
}

// A diffRow is a line of a two-column diff. Either cell may be empty.
type diffRow struct {
	left, right diffCell
	same        bool
	elisionText string // if set, a placeholder for omitted rows
}

// A diffCell is one side of a diff row. Each of its lines is prefixed with sign: "-", "+" or blanks.
type diffCell struct {
	sign  string
	lines []string
}

func newDiffCell(sign, text string) diffCell { return diffCell{sign, strings.Split(text, "\n")} }

// alignBlocks returns a two-column diff of the expected and actual lists of sections. If got[i] matches want[j], then
// pair[i] is j; otherwise it is -1. Matching sections are printed side by side if they have the same order in both
// lists.
func alignBlocks(want, got []diffBlock, pair []int) (rows []diffRow) {
	next, pending := 0, []diffBlock(nil)
	addUnpaired := func(until int) {
		for i := range max(until-next, len(pending)) {
			switch {
			case next+i >= until:
				rows = append(rows, alignBlock(nil, &pending[i])...)
			case i >= len(pending):
				rows = append(rows, alignBlock(&want[next+i], nil)...)
			default:
				rows = append(rows, alignBlock(&want[next+i], &pending[i])...)
			}
		}
		next, pending = until, nil
	}
	kept := longestIncreasingSubsequence(pair)
	for i := range got {
		if !kept[i] {
			pending = append(pending, got[i])
			continue
		}
		addUnpaired(pair[i])
		rows = append(rows, alignBlock(&want[pair[i]], &got[i])...)
		next++
	}
	addUnpaired(len(want))
	return rows
}

// longestIncreasingSubsequence marks the longest increasing subsequence of the numbers, ignoring negative
// ones.
func longestIncreasingSubsequence(numbers []int) []bool {
	var ends []int // ends[l] is the index of the lowest number that ends a subsequence of length l+1
	before := make([]int, len(numbers))
	for i, n := range numbers {
		if n < 0 {
			continue
		}
		l, _ := slices.BinarySearchFunc(ends, n, func(e, n int) int { return cmp.Compare(numbers[e], n) })
		before[i] = -1
		if l > 0 {
			before[i] = ends[l-1]
		}
		ends = append(ends[:l], append([]int{i}, ends[min(l+1, len(ends)):]...)...)
	}
	kept := make([]bool, len(numbers))
	if len(ends) > 0 {
		for i := ends[len(ends)-1]; i >= 0; i = before[i] {
			kept[i] = true
		}
	}
	return kept
}

// alignBlock returns a two-column diff of two blocks. One of them may be nil.
func alignBlock(want, got *diffBlock) (rows []diffRow) {
	var r diffRow
	var left, right []string
	r.same = want != nil && got != nil && want.title == got.title
	if want != nil {
		r.left, left = newDiffCell(diffSign("- ", r.same), want.title+want.note), want.formattedValues
	}
	if got != nil {
		r.right, right = newDiffCell(diffSign("+ ", r.same), got.title+got.note), got.formattedValues
	}
	rows = append(rows, r)
	for _, r := range alignTexts(left, right) {
		rows = append(rows, diffRow{left: r.left.indented(), right: r.right.indented(), same: r.same})
	}
	return rows
}

func diffSign(s string, same bool) string {
	if same {
		return "  "
	}
	return s
}

// alignTexts returns a two-column diff of two sorted lists, with equal texts on the same row.
func alignTexts(want, got []string) (rows []diffRow) {
	for len(want)+len(got) > 0 {
		var left, right []string // the texts of want and of got that precede their next common text
		for len(want)+len(got) > 0 {
			if len(got) == 0 || len(want) > 0 && want[0] < got[0] {
				left, want = append(left, want[0]), want[1:]
			} else if len(want) == 0 || got[0] < want[0] {
				right, got = append(right, got[0]), got[1:]
			} else {
				break
			}
		}
		for i := range max(len(left), len(right)) {
			var r diffRow
			if i < len(left) {
				r.left = newDiffCell("- ", left[i])
			}
			if i < len(right) {
				r.right = newDiffCell("+ ", right[i])
			}
			rows = append(rows, r)
		}
		for ; len(want) > 0 && len(got) > 0 && want[0] == got[0]; want, got = want[1:], got[1:] {
			rows = append(rows, diffRow{left: newDiffCell("  ", want[0]), right: newDiffCell("  ", got[0]), same: true})
		}
	}
	return rows
}

// formatTable formats rows under the column headings left and right. It falls back to one column if a line is too wide.
// The hasDiff result is false if the sides are equal.
func formatTable(left, right string, rows []diffRow) (heading string, lines []string, hasDiff bool) {
	hasDiff = slices.ContainsFunc(rows, func(r diffRow) bool { return !r.same })
	rows = truncateRows(elideEqualRows(rows))
	width, tooWide := utf8.RuneCountInString(left), false
	for _, r := range rows {
		width = max(width, r.left.width())
		tooWide = tooWide || max(r.left.width(), r.right.width()) > maxColumnWidth
	}
	heading = "side by side:"
	if tooWide {
		heading = fmt.Sprintf("difference (-%s +%s):", left, right)
	} else {
		lines = append(lines, fmt.Sprintf("  %-*s    %s", width, left, right))
	}
	for _, r := range rows {
		switch {
		case r.elisionText != "":
			lines = append(lines, r.elisionText)
		case tooWide:
			lines = append(lines, r.formatStacked()...)
		default:
			lines = append(lines, r.formatSideBySide(width)...)
		}
	}
	return heading, lines, hasDiff
}

// maxColumnWidth is the widest line that a two-column diff may contain.
const maxColumnWidth = 60

// elideEqualRows omits the middle of long sequences of equal rows.
func elideEqualRows(rows []diffRow) (out []diffRow) {
	const contextRows = 8
	for i := 0; i < len(rows); {
		end := i
		for end < len(rows) && rows[end].same {
			end++
		}
		if omitted := end - i - 2*contextRows; omitted > 1 {
			out = append(out, rows[i:i+contextRows]...)
			out = append(out, diffRow{elisionText: fmt.Sprintf("  ... %d equal lines", omitted)})
			i = end - contextRows
		}
		end = max(end, i+1)
		out = append(out, rows[i:end]...)
		i = end
	}
	return out
}

// truncateRows truncates rows to maxDiffRows and appends the number of omitted differences.
func truncateRows(rows []diffRow) []diffRow {
	if len(rows) <= maxDiffRows {
		return rows
	}
	numDiffs := 0
	for _, r := range rows[maxDiffRows:] {
		if !r.same && r.elisionText == "" {
			numDiffs++
		}
	}
	summary := fmt.Sprintf("  ... and %d more lines that differ", numDiffs)
	if numDiffs == 1 {
		summary = "  ... and 1 more line that differs"
	}
	return append(rows[:maxDiffRows:maxDiffRows], diffRow{elisionText: summary})
}

func (c diffCell) indented() diffCell {
	lines := make([]string, len(c.lines))
	for i, s := range c.lines {
		lines[i] = "    " + s
	}
	return diffCell{c.sign, lines}
}

func (c diffCell) width() (w int) {
	for _, s := range c.lines {
		w = max(w, utf8.RuneCountInString(s))
	}
	return w
}

// line returns the i'th line of c, or "" if it has none.
func (c diffCell) line(i int) string {
	if i >= len(c.lines) {
		return ""
	}
	return c.sign + c.lines[i]
}

// formatSideBySide formats r in two columns. The left column has the given width.
func (r diffRow) formatSideBySide(width int) (lines []string) {
	for i := range max(len(r.left.lines), len(r.right.lines)) {
		lines = append(lines, fmt.Sprintf("%-*s  %s", width+len("- "), r.left.line(i), r.right.line(i)))
	}
	return lines
}

// formatStacked formats r in one column.
func (r diffRow) formatStacked() (lines []string) {
	if !r.same {
		for i := range r.left.lines {
			lines = append(lines, r.left.line(i))
		}
	}
	for i := range r.right.lines {
		lines = append(lines, r.right.line(i))
	}
	return lines
}
