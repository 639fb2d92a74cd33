package console

import (
	"bytes"
	"io"

	"github.com/millrace/millrace/internal/sql/value"
	"github.com/millrace/millrace/internal/util/spreadsheet"
)

// printCSV prints rows in the format csv or spreadsheet. The writer must not retain the strings that it receives.
func (p *printer) printCSV(w io.StringWriter, rows []value.Row) {
	if !p.hasHeader {
		p.printCSVHeader(w)
		p.hasHeader = true
	}
	for i, row := range rows {
		b := p.buffer[:0]
		if p.changes {
			b = append(append(b, p.change(i)...), ',')
		}
		for c := range p.columns {
			if c > 0 {
				b = append(b, ',')
			}
			v := row.Get(c)
			if !v.Null {
				t := &p.columns[c].Type
				b = p.finishCell(value.Append(b, *t, v, p.zone), len(b), t.Kind == value.Text)
			}
		}
		p.buffer = b
		p.writeLine(w, value.View(b))
	}
}

func (p *printer) printCSVHeader(w io.StringWriter) {
	if p.format == "spreadsheet" && !p.escapes {
		w.WriteString(spreadsheet.ByteOrderMark)
	}
	var b []byte
	if p.changes {
		b = append(b, "change,"...)
	}
	for i, c := range p.columns {
		if i > 0 {
			b = append(b, ',')
		}
		b = p.finishCell(append(b, c.Name...), len(b), true)
	}
	p.writeLine(w, string(b))
}

// finishCell escapes and quotes the cell that starts at b[start], if that is necessary.
func (p *printer) finishCell(b []byte, start int, isText bool) []byte {
	isSpreadsheet := p.format == "spreadsheet"
	if isSpreadsheet {
		b = spreadsheet.EscapeFormula(b, start, isText)
	}
	cell := b[start:]
	if !needsQuotes(cell) && !(isSpreadsheet && bytes.ContainsAny(cell, spreadsheet.Separators)) {
		return b
	}
	escaped := bytes.ReplaceAll(cell, []byte(`"`), []byte(`""`))
	b = append(b[:start], '"')
	b = append(b, escaped...)
	return append(b, '"')
}

// needsQuotes also applies to an empty text, which would otherwise be read as NULL.
func needsQuotes(cell []byte) bool {
	for _, c := range cell {
		if c == ',' || c == '"' || c == '\r' || c == '\n' {
			return true
		}
	}
	return len(cell) == 0
}
