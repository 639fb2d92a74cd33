package csvio

import (
	"bytes"
	"context"
	"fmt"
	"reflect"
	"strconv"
	"strings"

	"github.com/millrace/millrace/internal/warncode"
	"github.com/millrace/millrace/io/internal/filesource"
	"github.com/millrace/millrace/io/internal/timetext"
)

// This file warns of valid rows that the options probably misread. It examines only the start of a file, so the
// other rows cost one comparison each.

// reviewedRows is the number of rows that are examined if reading starts within the first headBytes of a file.
const reviewedRows, headBytes = 200, 16 << 10

// A review collects evidence from the rows of one split. The zero value examines nothing.
type review struct {
	ctx     context.Context // carries the job's logger
	files   *filesource.Files
	parser  *parser
	columns []columnReview
	// headRows is the number of rows that remain to be examined at the start of the file.
	headRows int
}

// A columnReview counts the examined cells of a column that are not empty.
type columnReview struct {
	index int
	name  string
	// layout belongs to a time field. It is unset in SQL, as is isText.
	layout string
	isText bool

	cells, quoted, escaped, numbers int
	startsWithWord                  bool
	likelierLayout                  string
}

func reviewOfField(f field, index int, name string, value reflect.Value) columnReview {
	return columnReview{index: index, name: name, layout: f.layout, isText: isString(value.Type())}
}

func (r *review) start(ctx context.Context, files *filesource.Files, p *parser) {
	r.ctx, r.files, r.parser = ctx, files, p
	if p.in.Offset() < headBytes {
		r.headRows = reviewedRows
	}
}

// isDue reports whether the current row must be examined.
func (r *review) isDue() bool { return r.headRows > 0 }

// examine examines the current row, which must be valid.
func (r *review) examine() {
	p := r.parser
	r.headRows--
	for i := range r.columns {
		c := &r.columns[i]
		if cell := p.fields[c.index]; len(cell) > 0 {
			c.add(cell)
		}
	}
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
