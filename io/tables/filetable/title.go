package filetable

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"unicode"

	"github.com/millrace/millrace/io/internal/filesource"
)

// This file finds the header of an inferred table below a title. Package csvio then recognizes that header by its names,
// so each file may have another title, or none.

// isHeader reports whether a record has names of the table's columns. A title may have one by chance.
func (c *csvFormat) isHeader(record []string) bool {
	wanted := min(len(c.names), 2)
	for _, cell := range record {
		if slices.ContainsFunc(c.names, func(name string) bool { return strings.EqualFold(name, strings.TrimSpace(cell)) }) {
			wanted--
		}
		if wanted <= 0 {
			return true
		}
	}
	return false
}

// skipTitle adopts the header and the delimiter below the title of f, and reports whether there is one. h is the head
// that starts with the first record.
func (c *csvFormat) skipTitle(ctx context.Context, f filesource.File, h head) (found bool) {
	looksClean := h.isTable() && !isTitle(h.first) && h.laterHeader() == 0 && h.secondLine <= 2
	if looksClean || c.table.Has("skip_lines") || !c.header {
		return false
	}
	lines := c.firstLines(ctx, f)
	for skipped := 1; skipped < len(lines); skipped++ {
		// Trying a line reads the head once for each delimiter, which a single column of text does not need.
		if !strings.ContainsAny(lines[skipped], ",;\t|"+string(c.options.Comma)) {
			continue
		}
		below := *c
		below.options.SkipLines = skipped
		if !c.table.Has("delimiter") {
			below.detectDelimiter(ctx, f, new(sample))
		}
		table, _ := below.readHead(ctx, f) // detect reports the error
		if !table.isBelowTitle(lines[:skipped], below.options.Comma) {
			continue
		}

		// The search also verifies that the skipped lines are not rows.
		below.options.SkipLines = 0
		below.names = columnNames(table.first)
		if names, _, _ := below.scan(ctx, f, 0, nil); slices.Equal(names, table.first) {
			*c = below
			return true
		}
	}
	return false
}

// firstLines returns the lines of f that may be its title or its header.
func (c *csvFormat) firstLines(ctx context.Context, f filesource.File) (lines []string) {
	_ = withFile(ctx, c.files(), f, func(in *filesource.Input) error { // detect reports the error
		for len(lines) <= titleRows {
			line, err := in.NextLine()
			if err != nil {
				return err
			}
			lines = append(lines, string(line))
		}
		return nil
	})
	return lines
}

// isBelowTitle reports whether h starts with a header, and the given lines above it are a title.
func (h head) isBelowTitle(above []string, delimiter rune) bool {
	if len(h.first) < 2 || len(h.rows) <= h.malformed || isTitle(h.first) {
		return false
	}
	names := h.first
	if names[0] == "" { // the index of a data frame has no name
		names = names[1:]
	}
	if !areNames(names) && (labelsOf(names) == noLabels || !isName(names[0])) {
		return false
	}

	isEmpty := func(line string) bool { return strings.Trim(line, " \t"+string(delimiter)) == "" }
	first := slices.IndexFunc(above, func(line string) bool { return !isEmpty(line) })
	if first < 0 {
		return false
	}

	// Several wide lines are another table. A title has a sentence, or a label and a value, on each line.
	wideLines := 0
	for _, line := range above {
		if len(strings.FieldsFunc(line, func(r rune) bool { return r == delimiter })) > 2 {
			wideLines++
		}
	}
	if wideLines > 1 {
		return false
	}

	for i, name := range h.first {
		if isName(name) && h.isMostlyTyped(i) {
			return true
		}
	}

	// The names could also be the first row of a table of text, so only the form of the title can tell.
	title, rest, isPadded := strings.Cut(above[first], string(delimiter))
	endsWithEmptyLine := isEmpty(above[len(above)-1])
	if !isEmpty(rest) {
		// A capitalized phrase is not the header of a row in lower case.
		isPhrase := strings.HasPrefix(rest, " ") && startsWith(title, unicode.IsUpper)
		areLowerCase := !slices.ContainsFunc(names, func(name string) bool { return !startsWith(name, unicode.IsLower) })
		hasCapitalizedRows := slices.ContainsFunc(h.rows, func(row []string) bool {
			return slices.ContainsFunc(row, func(cell string) bool { return startsWith(cell, unicode.IsUpper) })
		})
		return endsWithEmptyLine && isPhrase && areLowerCase && hasCapitalizedRows
	}
	return isPadded || strings.Contains(title, " ") || endsWithEmptyLine
}

func startsWith(text string, is func(rune) bool) bool {
	return strings.IndexFunc(strings.TrimSpace(text), is) == 0
}

// mayStartWithPhrase reports whether the first line of f may be a title such as "Staff, May": an empty line follows it,
// and it has a space after a delimiter, unlike the line of names below.
func (c *csvFormat) mayStartWithPhrase(ctx context.Context, f filesource.File, h head) bool {
	if h.secondLine <= 2 || len(h.rows) < 2 || !areNames(h.rows[0]) {
		return false
	}
	lines := c.firstLines(ctx, f)
	if h.secondLine > len(lines) || strings.Trim(lines[h.secondLine-2], " \t"+string(c.options.Comma)) != "" {
		return false
	}
	spaced := string(c.options.Comma) + " "
	return strings.Contains(lines[0], spaced) && !strings.Contains(lines[h.secondLine-1], spaced) && c.options.Comment == 0
}

// doubtfulTitleError returns the error for a file whose header may be on the given line.
func doubtfulTitleError(f filesource.File, line int) error {
	return fmt.Errorf("%s: the first line may be the header or a title; if line %d is the header, set skip_lines to %d, and otherwise to 0", f.Path, line, line-1)
}
