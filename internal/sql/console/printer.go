package console

import (
	"io"
	"strconv"
	"strings"
	"time"
	"unicode"

	"golang.org/x/text/width"

	"github.com/millrace/millrace/internal/sql/script"
	"github.com/millrace/millrace/internal/sql/value"
)

// A printer formats the rows of one result, in one batch or several.
type printer struct {
	format  string
	columns []value.Field
	zone    *time.Location
	encode  func(value.Row) script.Record
	// changes is set for a changelog. Deleted then marks the deletions among the next rows.
	changes bool
	deleted []bool
	widths  []int // of the table's columns; nil until the header is printed
}

func newPrinter(format string, columns []value.Field, zone *time.Location) *printer {
	return &printer{format: format, columns: columns, zone: zone, encode: script.Encoder(columns, zone)}
}

func (p *printer) change(row int) string {
	if p.deleted[row] {
		return "delete"
	}
	return "insert"
}

func (p *printer) print(w io.StringWriter, rows []value.Row) {
	if p.format == "json" {
		for i, row := range rows {
			if record := string(p.encode(row)); p.changes {
				w.WriteString(`{"change":"` + p.change(i) + `","row":` + record + "}\n")
			} else {
				w.WriteString(record + "\n")
			}
		}
		return
	}
	var lines [][]string
	first := p.widths == nil
	if first {
		lines = append(lines, p.line("change", func(i int) value.Value { return value.Value{S: p.columns[i].Name} }, true))
		p.widths = make([]int, len(lines[0]))
	}
	for i, row := range rows {
		change := ""
		if p.changes {
			change = p.change(i)
		}
		lines = append(lines, p.line(change, row.Get, false))
	}
	if p.format == "table" {
		p.printTable(w, lines, first)
		return
	}
	for _, line := range lines {
		w.WriteString(strings.Join(line, ",") + "\n")
	}
}

// line returns the cells of a row or of the header.
func (p *printer) line(change string, get func(column int) value.Value, isHeader bool) []string {
	cells := make([]string, 0, len(p.columns)+1)
	if p.changes {
		cells = append(cells, change)
	}
	for i, c := range p.columns {
		v := get(i)
		if !isHeader && !v.Null {
			v.S = value.Format(c.Type, v, p.zone)
		}
		switch {
		case p.format == "table" && v.Null:
			v.S = "NULL"
		case p.format == "table" && strings.ContainsFunc(v.S, func(r rune) bool { return !unicode.IsGraphic(r) || r == unicode.ReplacementChar }):
			v.S = strconv.QuoteToGraphic(v.S) // control characters would act on the terminal
		case p.format == "csv" && !v.Null && (v.S == "" || strings.ContainsAny(v.S, ",\"\r\n")):
			v.S = `"` + strings.ReplaceAll(v.S, `"`, `""`) + `"`
		}
		cells = append(cells, v.S)
	}
	return cells
}

// printTable aligns the lines. In a later batch, columns can only become wider.
func (p *printer) printTable(w io.StringWriter, lines [][]string, hasHeader bool) {
	for _, line := range lines {
		for i, cell := range line {
			p.widths[i] = max(p.widths[i], min(displayWidth(cell), maxPadding))
		}
	}
	for n, line := range lines {
		rule := make([]string, len(line))
		for i, cell := range line {
			padding, column := strings.Repeat(" ", max(p.widths[i]-displayWidth(cell), 0)), i+len(p.columns)-len(line)
			if column >= 0 && p.columns[column].Type.Kind.IsNumber() {
				line[i] = padding + cell
			} else if i < len(line)-1 {
				line[i] = cell + padding
			}
			rule[i] = strings.Repeat("-", p.widths[i])
		}
		if w.WriteString(strings.Join(line, " | ") + "\n"); n == 0 && hasHeader {
			w.WriteString(strings.Join(rule, "-+-") + "\n")
		}
	}
}

// maxPadding limits the width of a column, so that one long value does not widen every line.
const maxPadding = 100

func displayWidth(s string) (n int) {
	for _, r := range s {
		if r < 0x300 {
			n++
		} else if k := width.LookupRune(r).Kind(); k == width.EastAsianWide || k == width.EastAsianFullwidth {
			n += 2
		} else if !unicode.Is(unicode.Mn, r) {
			n++
		}
	}
	return n
}
