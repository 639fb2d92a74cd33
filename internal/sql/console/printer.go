package console

import (
	"io"
	"iter"
	"math"
	"strconv"
	"strings"
	"time"
	"unicode"

	"golang.org/x/text/width"

	"github.com/millrace/millrace/internal/sql/script"
	"github.com/millrace/millrace/internal/sql/spill"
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
	// hasHeader is set once the header of CSV is printed, and buffer is memory for a line.
	hasHeader bool
	buffer    []byte
	// escapes is set if the output is a terminal. Size is set if a table must fit it.
	escapes bool
	size    func() (columns, lines int)
}

func (c *Console) newPrinter(columns []value.Field, zone *time.Location) *printer {
	p := &printer{format: c.Format, columns: columns, zone: zone, encode: script.Encoder(columns, zone), escapes: c.Size != nil}
	if !c.Full {
		p.size = c.Size
	}
	return p
}

// fits reports whether the rows are a table that must fit the terminal.
func (p *printer) fits() bool { return p.format == "table" && p.size != nil }

// writeLine writes a line of CSV or JSON.
func (p *printer) writeLine(w io.StringWriter, line string) {
	if p.escapes {
		line = Escape(line)
	}
	w.WriteString(line)
	w.WriteString("\n")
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
				p.writeLine(w, `{"change":"`+p.change(i)+`","row":`+record+"}")
			} else {
				p.writeLine(w, record)
			}
		}
		return
	}
	if p.format != "table" {
		p.printCSV(w, rows)
		return
	}

	var lines [][]string
	first := p.widths == nil
	if first {
		lines = append(lines, p.header())
		p.widths = make([]int, len(lines[0]))
	}
	for i, row := range rows {
		change := ""
		if p.changes {
			change = p.change(i)
		}
		lines = append(lines, p.line(change, row.Get, false))
	}
	p.printTable(w, lines, first)
}

// printAll prints rows that need not fit in memory.
func (p *printer) printAll(w io.StringWriter, rows iter.Seq[value.Row], m *spill.Memory) {
	if p.format == "table" {
		p.printLongTable(w, rows, m)
		return
	}
	const batchLen = 1000
	batch := make([]value.Row, 0, batchLen)
	for row := range rows {
		batch = append(batch, row)
		if len(batch) == batchLen {
			p.print(w, batch)
			batch = batch[:0]
		}
	}
	p.print(w, batch)
}

// printLongTable stores the cells of all rows until the widths of the columns are known.
func (p *printer) printLongTable(w io.StringWriter, rows iter.Seq[value.Row], m *spill.Memory) {
	const cellEnd = "\n" // a cell has no control characters
	header := p.header()
	p.widths = make([]int, len(header))
	lines := spill.NewRows(m, 1)
	for row := range rows {
		line := p.line("", row.Get, false)
		p.widen(line)
		lines.Add(strings.Join(line, cellEnd))
	}

	p.printTable(w, [][]string{header}, true)
	for line := range lines.Drain {
		_, err := w.WriteString(p.aligned(strings.Split(line, cellEnd), p.widths) + "\n")
		if err != nil { // the console reports it
			return
		}
	}
}

// widen makes the columns wide enough for a line.
func (p *printer) widen(line []string) {
	for i, cell := range line {
		p.widths[i] = max(p.widths[i], min(displayWidth(cell), maxPadding))
	}
}

func (p *printer) header() []string {
	return p.line("change", func(i int) value.Value { return value.Value{S: p.columns[i].Name} }, true)
}

// line returns the cells of a table for a row or for the header.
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
		case v.Null:
			v.S = "NULL"
		case strings.ContainsFunc(v.S, func(r rune) bool { return !unicode.IsGraphic(r) || r == unicode.ReplacementChar }):
			v.S = strconv.QuoteToGraphic(v.S) // control characters would act on the terminal
		}
		cells = append(cells, v.S)
	}
	return cells
}

// printTable aligns the lines. In a later batch, columns can only become wider.
func (p *printer) printTable(w io.StringWriter, lines [][]string, hasHeader bool) {
	for _, line := range lines {
		p.widen(line)
	}

	// The rows of a stream arrive after the header, so they can only be cut at the edge of the terminal.
	limit := math.MaxInt
	if p.size != nil {
		limit, _ = p.size()
	}
	for n, line := range lines {
		w.WriteString(shorten(p.aligned(line, p.widths), limit) + "\n")
		if n == 0 && hasHeader {
			w.WriteString(shorten(rule(p.widths), limit) + "\n")
		}
	}
}

// aligned joins the first cells of a line, one for each width. Numbers are aligned to the right.
func (p *printer) aligned(line []string, widths []int) string {
	cells := make([]string, len(widths))
	for i, width := range widths {
		padding := strings.Repeat(" ", max(width-displayWidth(line[i]), 0))
		column := i + len(p.columns) - len(line) // a changelog has an extra first cell
		switch {
		case column >= 0 && p.columns[column].Type.Kind.IsNumber():
			cells[i] = padding + line[i]
		case i < len(widths)-1:
			cells[i] = line[i] + padding
		default:
			cells[i] = line[i]
		}
	}
	return strings.Join(cells, separator)
}

const separator = " | "

// rule returns the line below the header.
func rule(widths []int) string {
	dashes := make([]string, len(widths))
	for i, width := range widths {
		dashes[i] = strings.Repeat("-", width)
	}
	return strings.Join(dashes, "-+-")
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
