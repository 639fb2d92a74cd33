package filetable

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/millrace/millrace/internal/sql/value"
)

// This file chooses the notation of each inferred CSV column, and of dates in JSON. The sample is read in all notations, and a column takes the
// one that fits all its cells. If two fit, the other columns decide. Otherwise a query that uses the column fails.

// readings holds the sampled cells of a column, apart from markers such as NA.
type readings struct {
	kinds [notationCount]value.Kind
	// example is the first cell that is text in the standard notation.
	example string
	// separated is the first cell with a period or a comma.
	separated string
	// isDisplayed is set if a cell has more than digits and periods, so that it is not an address or a version.
	isDisplayed bool
	lookalikes  lookalikes
	// hasUndottedDate is set if a date has another form than 31.01.2024. Dates with periods always start with the day.
	hasUndottedDate bool
	// hasShortYear is set if a date has a year of two digits, which may also be its first part.
	hasShortYear bool
	// code is the first cell that may be a number or a code, such as 12E3. hasFloat is set by one that shows the former.
	code     string
	hasFloat bool
}

// widen returns the kind of a column that has values of two kinds.
func widen(a, b value.Kind) value.Kind {
	if a == b {
		return a
	}
	g := guess{kind: a}
	g.add(b)
	return g.kind
}

// isMarker reports whether a cell is a usual word for a missing value.
func isMarker(cell string) bool {
	cell = strings.Trim(cell, " \t")
	return slices.ContainsFunc(usualMarkers, func(marker string) bool { return len(marker) == len(cell) && strings.EqualFold(marker, cell) })
}

// codeWithE matches the numbers that programs do not write, because their exponent is not normalized or lacks its sign.
var codeWithE = regexp.MustCompile(`^\s*(\d\d+[eE]\d+|\dE\d\d+)\s*$`)

// add adds a cell, given the result of [kindOfText].
func (r *readings) add(cell string, k value.Kind) {
	switch {
	case k == value.Unknown:
		return
	case k == value.Text && r.example == "":
		r.example = strings.Clone(cell)
	case k == value.Double && !r.hasFloat && codeWithE.MatchString(cell):
		if r.code == "" {
			r.code = strings.Clone(cell)
		}
	case k == value.Double, k == value.Numeric && strings.Contains(cell, "."):
		r.hasFloat = true
	}

	if r.kinds[decimalPoint] != value.Text || r.kinds[decimalComma] != value.Text {
		r.lookalikes.add(cell)
		r.isDisplayed = r.isDisplayed || k == value.Text && strings.Trim(strings.TrimLeft(strings.TrimSpace(cell), "+-"), "0123456789.") != ""
		if r.separated == "" && strings.ContainsAny(cell, ".,．，") {
			r.separated = strings.Clone(cell)
		}
	}

	for n := range notationCount {
		// Only text and numbers with a period can differ between notations.
		differs := k == value.Text || n == decimalComma && k.IsNumber() && k != value.BigInt
		switch {
		case r.kinds[n] == value.Text:
		case n == standard || !differs:
			r.kinds[n] = widen(r.kinds[n], k)
		default:
			r.kinds[n] = widen(r.kinds[n], n.kindOf(cell))
			r.hasUndottedDate = r.hasUndottedDate || k == value.Text && !isDotted(cell)
			r.hasShortYear = r.hasShortYear || r.kinds[n].IsTime() && hasShortYear(cell)
		}
	}
}

// merge adds the cells of another file.
func (r *readings) merge(other *readings) {
	for n, k := range other.kinds {
		r.kinds[n] = widen(r.kinds[n], k)
	}
	if r.example == "" {
		r.example = other.example
	}
	if r.code == "" {
		r.code = other.code
	}
	r.separated = cmp.Or(r.separated, other.separated)
	r.isDisplayed = r.isDisplayed || other.isDisplayed
	r.lookalikes.merge(other.lookalikes)
	r.hasUndottedDate = r.hasUndottedDate || other.hasUndottedDate
	r.hasShortYear = r.hasShortYear || other.hasShortYear
	r.hasFloat = r.hasFloat || other.hasFloat
}

// provenNumbers returns the only notation in which the cells are numbers, or standard. Periods alone do not show
// thousands, because 192.168.100.200 is not a number.
func (r *readings) provenNumbers() notation {
	point, comma := r.kinds[decimalPoint].IsNumber(), r.kinds[decimalComma].IsNumber()
	switch {
	case point && !comma:
		return decimalPoint
	case comma && !point && r.isDisplayed:
		return decimalComma
	}
	return standard
}

// provenDates returns the only notation in which the cells are dates, or standard.
func (r *readings) provenDates() notation {
	days, months := r.kinds[dayFirst].IsTime(), r.kinds[monthFirst].IsTime()
	switch {
	case r.kinds[standard] != value.Text, r.hasShortYear:
	case days && (!months || !r.hasUndottedDate):
		return dayFirst
	case months && !days:
		return monthFirst
	}
	return standard
}

// consensus returns the notation that some columns prove and none contradicts, or standard.
func consensus(columns []*guess, proven func(*readings) notation) (agreed notation) {
	for _, g := range columns {
		switch n := proven(&g.readings); {
		case n == standard:
		case agreed != standard && n != agreed:
			return standard
		default:
			agreed = n
		}
	}
	return agreed
}

// notations has the notations that a table specifies, and those that its columns show.
type notations struct{ declaredNumbers, declaredDates, numbers, dates notation }

// choose returns the notation of a column. If the sample allows two readings, it also returns a question for the user.
func (r *readings) choose(all notations) (n notation, question string) {
	isText := r.kinds[standard] == value.Text
	switch {
	case r.kinds[decimalPoint].IsNumber() || r.kinds[decimalComma].IsNumber():
		if all.declaredNumbers != standard {
			return all.declaredNumbers, ""
		}
		if proven := r.provenNumbers(); isText && proven != standard {
			return proven, ""
		}
		if all.numbers == decimalComma && r.kinds[decimalComma].IsNumber() && (!isText || r.isDisplayed) {
			return decimalComma, ""
		}
		if !isText || !r.isDisplayed {
			return standard, ""
		}
		if all.numbers == decimalPoint || r.separated == "" {
			return decimalPoint, ""
		}
		return standard, fmt.Sprintf("%.40q may have decimals or thousands; set decimal to the decimal separator, ',' or '.'", r.separated)

	case r.kinds[dayFirst].IsTime() || r.kinds[monthFirst].IsTime() || r.kinds[yearFirst].IsTime():
		if all.declaredDates != standard && !r.kinds[all.declaredDates].IsTime() {
			return standard, fmt.Sprintf("dates such as %.40q do not all fit date_order; correct that option", r.example)
		}
		for _, n := range []notation{all.declaredDates, r.provenDates()} {
			if n != standard || !isText {
				return n, ""
			}
		}
		if all.dates != standard && r.kinds[all.dates].IsTime() {
			return all.dates, ""
		}
		if r.hasShortYear {
			return standard, fmt.Sprintf("%.40q may start with the day, the month or the year; set date_order to 'dmy', 'mdy' or 'ymd', which read the years 1970 to 2069", r.example)
		}
		if r.kinds[eitherFirst].IsTime() {
			return eitherFirst, ""
		}
		return standard, fmt.Sprintf("%.40q may start with the day or the month; set date_order to 'dmy' or 'mdy'", r.example)
	}
	return standard, ""
}

// A decision is the result of inference for a column.
type decision struct {
	notation notation
	// question, if set, describes two readings and the option that selects one. A query may at most copy the column.
	question string
}

// columnNotations has the notations of a table's columns.
type columnNotations struct {
	// numbers and dates are the notations that the options specify.
	numbers, dates notation
	// inferred has the decisions about the columns of an inferred table, by name.
	inferred map[string]decision
}

// ofSlots returns the notation of each slot. It fails if a query uses a column that has two readings.
func (c *columnNotations) ofSlots(r *reading) ([]notation, error) {
	bySlot := make([]notation, len(r.slots))
	for i, s := range r.slots {
		column := c.inferred[s.Name]

		// Text that is only copied is right under every reading.
		isCopiedText := s.Type.Kind == value.Text && s.column < len(r.Interpreted) && !r.Interpreted[s.column]
		if column.question != "" && r.isUsed(s) && !isCopiedText {
			return nil, fmt.Errorf("%s: %s", r.pattern, column.question)
		}
		switch k := s.Type.Kind; {
		case k.IsNumber():
			bySlot[i] = cmp.Or(c.numbers, column.notation)
		case k.IsTime():
			bySlot[i] = cmp.Or(c.dates, column.notation)
		}
	}
	return bySlot, nil
}

// resolve sets the notations and the kinds of the sampled columns. It keeps the kinds for which isFixed reports true.
func (c *columnNotations) resolve(columns []*guess, isFixed func(name string) bool) {
	all := notations{
		declaredNumbers: c.numbers, declaredDates: c.dates,
		numbers: consensus(columns, (*readings).provenNumbers), dates: consensus(columns, (*readings).provenDates),
	}
	c.inferred = map[string]decision{}
	for _, g := range columns {
		r := &g.readings
		n, question := r.choose(all)
		k := r.kinds[n]
		if isFixed(g.name) {
			// Text needs no notation, so only another type leaves the question open.
			if g.kind == value.Text {
				question = ""
			}
		} else if r.code != "" && !r.hasFloat && k == value.Double {
			question = fmt.Sprintf("%.40q may be a code or have an exponent; set types to '%s double precision' for a number", r.code, g.name)
		} else if k.IsNumber() && r.lookalikes.mayBeCodes(r.separated != "") {
			question = r.lookalikes.question(g.name)
		} else if k != value.Unknown {
			g.kind = k
		}
		if question != "" {
			question = fmt.Sprintf("column %s: %s; to read it as text, set types to '%[1]s text'", g.name, question)
		}
		c.inferred[g.name] = decision{notation: n, question: question}
	}
}
