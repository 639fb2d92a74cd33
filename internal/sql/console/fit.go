package console

import (
	"fmt"
	"io"
	"iter"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/millrace/millrace/internal/sql/value"
)

// This file adapts results to a terminal.

const (
	ellipsis = "…"
	// A table leaves room for its header, rule and footer, and for the lines of the command and of the next prompt.
	reservedLines = 5
	minRows       = 5
	// minTextWidth is the width below which a column of text is not narrowed.
	minTextWidth = 12
)

// printFitted prints a complete table within the size of the terminal, and a footer with its size. Of a long table, it
// prints the first and last rows. The hint names the means to print everything.
func (p *printer) printFitted(w io.StringWriter, all iter.Seq[value.Row], hint string) {
	width, height := p.size()
	lines := [][]string{p.header()}
	add := func(rows []value.Row) {
		for _, row := range rows {
			lines = append(lines, p.line("", row.Get, false))
		}
	}

	room := max(height-reservedLines, minRows)
	rows, total := firstAndLast(all, room)
	shown := total
	if shown <= room {
		add(rows)
	} else {
		shown = room - 1
		add(rows[:shown-shown/2])
		lines = append(lines, slices.Repeat([]string{ellipsis}, len(p.columns)))
		add(rows[len(rows)-shown/2:])
	}

	natural := make([]int, len(p.columns))
	for _, line := range lines {
		for i, cell := range line {
			natural[i] = max(natural[i], displayWidth(cell))
		}
	}
	widths := p.fitWidths(natural, width)
	for n, line := range lines {
		for i, width := range widths {
			line[i] = shorten(line[i], width)
		}
		w.WriteString(p.aligned(line, widths) + "\n")
		if n == 0 {
			w.WriteString(rule(widths) + "\n")
		}
	}

	footer := fmt.Sprint(total, " rows")
	if total == 1 {
		footer = "1 row"
	}
	if shown < total {
		footer += fmt.Sprintf(", %d shown", shown)
	}
	if len(widths) < len(natural) {
		footer += fmt.Sprintf("; %d columns, %d shown", len(natural), len(widths))
	}
	if shown < total || !slices.Equal(widths, natural) {
		footer += "; " + hint + " prints everything"
	}
	w.WriteString("(" + footer + ")\n")
}

// firstAndLast returns a list that starts with the first n rows and ends with the last n, and the number of all rows.
func firstAndLast(all iter.Seq[value.Row], n int) (rows []value.Row, total int) {
	for row := range all {
		if len(rows) == 3*n {
			rows = slices.Delete(rows, n, 2*n)
		}
		rows = append(rows, row)
		total++
	}
	return rows, total
}

// fitWidths returns the widths of the first columns that fit the given total. It narrows the widest columns of text and
// JSON, but not numbers and times, of which a part would mislead.
func (p *printer) fitWidths(natural []int, total int) []int {
	var widths []int
	free := total + len(separator)
	for i, width := range natural {
		if k := p.columns[i].Type.Kind; k == value.Text || k.IsJSON() {
			width = min(width, minTextWidth)
		}
		if i == 0 {
			width = min(width, total)
		}
		if width+len(separator) > free {
			break
		}
		widths = append(widths, width)
		free -= width + len(separator)
	}

	// The narrowed columns share the remaining space equally.
	for grew := true; grew; {
		grew = false
		for i := range widths {
			if free > 0 && widths[i] < natural[i] {
				widths[i]++
				free--
				grew = true
			}
		}
	}
	return widths
}

// shorten cuts s to the given width, and marks the cut.
func shorten(s string, width int) string {
	if len(s) <= width || displayWidth(s) <= width {
		return s
	}
	used := 0
	for i, r := range s {
		used += displayWidth(string(r))
		if used >= width {
			return s[:i] + ellipsis
		}
	}
	return s
}

// Escape returns s with escape sequences for the characters that would act on a terminal, except for line feeds and tabs.
// The sequences are valid in a JSON string.
func Escape(s string) string {
	if utf8.ValidString(s) && !strings.ContainsFunc(s, actsOnTerminal) {
		return s
	}
	var b strings.Builder
	for _, r := range s { // which replaces invalid bytes
		if actsOnTerminal(r) {
			fmt.Fprintf(&b, `\u%04x`, r)
		} else {
			b.WriteRune(r)
		}
	}
	return b.String()
}

func actsOnTerminal(r rune) bool {
	return r != '\n' && r != '\t' && (unicode.IsControl(r) || unicode.Is(unicode.Bidi_Control, r))
}
