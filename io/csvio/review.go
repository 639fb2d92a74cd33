package csvio

import (
	"bytes"
	"context"
	"fmt"
	"math/bits"
	"reflect"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/millrace/millrace/internal/warncode"
	"github.com/millrace/millrace/io/internal/filesource"
	"github.com/millrace/millrace/io/internal/timetext"
)

// This file warns of valid rows that the options probably misread. It examines only the two ends of a file, so the
// other rows cost two comparisons each.

const (
	// reviewedRows is the number of rows that are examined if reading starts within the first headBytes of a file.
	reviewedRows, headBytes = 200, 16 << 10
	// tailBytes allows for empty lines after the last row.
	tailBytes = 256
)

// A review collects evidence from the rows of one split. The zero value examines nothing.
type review struct {
	ctx     context.Context // carries the job's logger
	files   *filesource.Files
	parser  *parser
	columns []columnReview
	// headRows is the number of rows that remain to be examined at the start of the file.
	headRows int
	// totalsEnd is the offset after the last examined row if it has the label of a line of totals, and otherwise 0.
	totalsEnd int64
}

// A columnReview counts the examined cells of a column that are not empty.
type columnReview struct {
	index int
	name  string
	// layout and value belong to a time field. They are unset in SQL, as are isText and isFloat.
	layout                          string
	value                           reflect.Value
	isText, isFloat, hasNumericDate bool

	cells, quoted, escaped, numbers int
	// A number such as 1.018 is grouped, and one of at most three digits is short.
	grouped, short int
	startsWithWord bool
	days, months   uint32 // bit sets
	likelierLayout string
}

func reviewOfField(f field, index int, name string, value reflect.Value) columnReview {
	c := columnReview{index: index, name: name, layout: f.layout, value: value}
	c.isText = isString(value.Type())
	c.isFloat = f.codec.isNumber && !f.codec.isInteger
	c.hasNumericDate = numericDate.MatchString(f.layout)
	return c
}

// numericDate matches a layout that starts with a day and a month, in either order.
var numericDate = regexp.MustCompile(`^[0_]?[12][-/. ][0_]?[12]\b`)

func (r *review) start(ctx context.Context, files *filesource.Files, p *parser) {
	r.ctx, r.files, r.parser = ctx, files, p
	if p.in.Offset() < headBytes {
		r.headRows = reviewedRows
	} else {
		r.columns = nil // the last rows alone are too little evidence
	}
}

// isDue reports whether the current row of the input must be examined.
func (r *review) isDue(in *filesource.Input) bool {
	return r.headRows > 0 || in.Buffered() <= tailBytes
}

// examine examines the current row, which must be valid.
func (r *review) examine() {
	p := r.parser
	if p == nil {
		return
	}
	r.totalsEnd = 0
	if followsTwoRows := r.headRows <= reviewedRows-2; followsTwoRows && p.hasTotalsLabel() {
		r.totalsEnd = p.in.Offset()
	}
	r.headRows = max(r.headRows-1, 0)
	for i := range r.columns {
		c := &r.columns[i]
		if cell := p.fields[c.index]; len(cell) > 0 {
			c.add(cell)
		}
	}
}

var totalsLabels = []string{"total", "totals", "grand total", "subtotal", "sum", "summe", "gesamt", "totale", "totaal", "合計", "合计", "итого"}

// hasTotalsLabel reports whether the record's first cell with content is a word such as Total, and other cells follow.
func (p *parser) hasTotalsLabel() bool {
	record := bytes.TrimLeftFunc(p.record, func(c rune) bool { return c == rune(p.comma) || c == rune(p.quote) })
	end := bytes.IndexByte(record, p.comma)
	label := unsafeString(bytes.Trim(record[:max(end, 0)], `"': `))
	return slices.ContainsFunc(totalsLabels, func(word string) bool { return strings.EqualFold(word, label) })
}

func (c *columnReview) add(cell []byte) {
	c.cells++
	if len(cell) > 1 && cell[0] == '\'' && cell[len(cell)-1] == '\'' {
		c.quoted++
	}
	if hasBackslashEscape(cell) {
		c.escaped++
	}

	switch {
	case c.isText && c.cells == 1:
		c.startsWithWord = !isPlainNumber(cell) && !isUsualNullMarker(cell)
	case c.isText && c.startsWithWord && isPlainNumber(cell):
		c.numbers++
	case c.isFloat:
		if _, isGrouped := (numberFormat{',', '.'}).matchNumber(cell); isGrouped {
			c.grouped++
		} else if digits := bytes.TrimLeft(cell, "+-"); len(digits) <= 3 && allDigits(digits) {
			c.short++
		}
	case c.hasNumericDate:
		if t, ok := reflect.TypeAssert[time.Time](reflect.Indirect(c.value)); ok {
			c.days |= 1 << t.Day()
			c.months |= 1 << t.Month()
		}
	case strings.HasPrefix(c.layout, "unix") && c.likelierLayout == "":
		number, _ := strconv.ParseFloat(unsafeString(cell), 64) // the cell is valid
		c.likelierLayout = timetext.LikelierLayout(c.layout, number)
	}
}

func isPlainNumber(cell []byte) bool { return len(bytes.Trim(cell, "0123456789+-.,")) == 0 }

// hasBackslashEscape reports whether the first backslash of a cell precedes a quote or another backslash. JSON and
// network paths have such backslashes of their own.
func hasBackslashEscape(cell []byte) bool {
	i := bytes.IndexByte(cell, '\\')
	if i < 0 || i == len(cell)-1 || cell[0] == '{' || cell[0] == '[' {
		return false
	}
	return cell[i+1] == '"' || cell[i+1] == '\'' || cell[i+1] == '\\' && i > 0
}

// conclude logs the warnings at the end of a split.
func (r *review) conclude() {
	p := r.parser
	if p == nil {
		return
	}
	path := p.in.File.Path
	if r.totalsEnd > 0 && p.in.Offset()-r.totalsEnd <= tailBytes {
		warncode.InputMisread.Report(r.ctx, r.files.Pattern).Warn("the last line of a file looks like a line of totals, but is read as a row",
			"file", path, "to do", "remove the line, or filter it out")
	}
	for i := range r.columns {
		c := &r.columns[i]
		if message, remedy := c.doubt(&p.dialect); message != "" {
			warncode.InputMisread.Report(r.ctx, r.files.Pattern, c.name, message).Warn(message, "file", path, "column", c.name, "to do", remedy)
		}
	}
}

// doubt returns the warning about a column, or "".
func (c *columnReview) doubt(d *dialect) (message, remedy string) {
	const confirmQuote = ", or %s to a double quote to keep them"
	quote := d.language.Pick("Quote", "quote")
	switch {
	case c.likelierLayout != "":
		return timetext.WrongUnitWarning, "write layout=" + c.likelierLayout + " in the field's tag"
	case c.maySwapDayAndMonth():
		return "the dates of a column vary more in month than in day, and no day is above 12", "check the order of day and month in the layout " + c.layout
	case c.mayHaveThousands(d):
		return "the periods in a column are read as decimal points, but may separate thousands", "set Decimal to ',' and Thousands to '.', or Decimal to '.' to confirm it"
	case c.startsWithWord && c.numbers >= 3 && c.numbers == c.cells-1:
		return "the first row has text above numbers, and may be a line of units", "if it is, name the columns in Columns, and set SkipLines"
	case d.declaresQuoting:
	case c.quoted > 0 && c.quoted == c.cells:
		return "the cells of a column keep the apostrophes around them", fmt.Sprintf("set %s to an apostrophe"+confirmQuote, quote, "set it")
	case c.escaped > 0 && d.escape == 0:
		return "the cells of a column keep backslashes that look like escapes", fmt.Sprintf("set %s to a backslash"+confirmQuote, d.language.Pick("Escape", "escape"), quote)
	}
	return "", ""
}

// maySwapDayAndMonth reports whether the dates would be closer together in the other order. Monthly data is usually
// dated on the first, so that day alone is no evidence.
func (c *columnReview) maySwapDayAndMonth() bool {
	const onlyTheFirst = 1 << 1
	return c.days < 1<<13 && c.days != onlyTheFirst && bits.OnesCount32(c.months) > bits.OnesCount32(c.days)
}

// mayHaveThousands reports whether all numbers fit a decimal comma. So do those with three decimals, which is why it also
// takes a number without a period, or the delimiter that goes with a decimal comma.
func (c *columnReview) mayHaveThousands(d *dialect) bool {
	allFit := c.grouped > 0 && c.grouped+c.short == c.cells
	return allFit && d.numberFormat == numberFormat{} && (c.short > 0 || d.comma == ';')
}
