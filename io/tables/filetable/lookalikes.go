package filetable

import (
	"cmp"
	"fmt"
	"regexp"
	"strings"
)

// lookalike matches the whole numbers that may also be a telephone number, a footnote or a grade: 612 345 678, (5), 2-.
var lookalike = regexp.MustCompile(`^(\d+( \d+)+|\(\d+\)|\d+-)$`)

// lookalikes holds the evidence for whether such cells of a column are numbers.
type lookalikes struct {
	// example is the first such cell. widthsDiffer is set if another has a different length.
	example      string
	widthsDiffer bool
	// negative is the first one with parentheses or a hyphen.
	negative string
	// hasOthers is set if the column has a cell of any other form.
	hasOthers bool
}

func (l *lookalikes) add(cell string) {
	cell = strings.Trim(cell, " \t")
	if !strings.ContainsAny(cell, " (-") || !lookalike.MatchString(cell) {
		l.hasOthers = true
		return
	}
	one := lookalikes{example: strings.Clone(cell)}
	if !strings.Contains(cell, " ") {
		one.negative = one.example
	}
	l.merge(one)
}

func (l *lookalikes) merge(other lookalikes) {
	l.example = cmp.Or(l.example, other.example)
	l.widthsDiffer = l.widthsDiffer || other.widthsDiffer || other.example != "" && len(other.example) != len(l.example)
	l.negative = cmp.Or(l.negative, other.negative)
	l.hasOthers = l.hasOthers || other.hasOthers
}

// mayBeCodes reports whether the rest of the column fails to show that the cells are amounts.
func (l *lookalikes) mayBeCodes(hasSeparators bool) bool {
	return l.example != "" && !l.hasOthers || l.negative != "" && !hasSeparators
}

// question returns the question about cells that may be codes, or "" if they are uniform, as codes are.
func (l *lookalikes) question(column string) string {
	if !l.hasOthers && !l.widthsDiffer {
		return ""
	}
	return fmt.Sprintf("%.40q may be a code or an amount; set types to '%s numeric' for an amount", cmp.Or(l.negative, l.example), column)
}
