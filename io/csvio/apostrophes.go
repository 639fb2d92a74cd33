package csvio

import "fmt"

// This file stops a file that is quoted with apostrophes from being read with the apostrophes as text.

// apostropheRows is the number of rows that are examined, at the start of a split and of its file.
const apostropheRows = 200

// checkApostrophes examines the file at the first cell that is enclosed in apostrophes. The error is not a [RowError],
// because it concerns the options.
func (d *decoder) checkApostrophes() error {
	p := &d.parser
	d.checkedRows++
	for i := range d.columnBindings {
		c := &d.columnBindings[i]
		if p.declaresQuoting || !p.isInApostrophes(c.column) {
			continue
		}
		if !d.isColumnInApostrophes(c.column) {
			d.checkedRows = apostropheRows
			continue
		}
		remedy := "set " + p.language.Pick("Quote", "quote") + " to an apostrophe to remove them, or to a double quote to keep them"
		err := p.rowError(p.fieldOffsets[c.column], c.name, fmt.Errorf("apostrophes enclose the cells of the column; %s", remedy))
		return fmt.Errorf("%v", err)
	}
	return nil
}

// isInApostrophes reports whether apostrophes enclose a cell of the current record. Inside quotes they are text.
func (p *parser) isInApostrophes(column int) bool {
	cell := p.fields[column]
	if len(cell) < 2 || cell[0] != '\'' || cell[len(cell)-1] != '\'' {
		return false
	}
	return p.record[p.skipSpace(p.fieldOffsets[column])] != p.quote
}

// isColumnInApostrophes reports whether apostrophes enclose all values of a column at the start of the file.
func (d *decoder) isColumnInApostrophes(column int) (found bool) {
	p, err := d.parser.openRows(d.ctx, d.parser.in.File, d.parser.firstRow)
	if err != nil {
		return false // reading reports a lasting error
	}
	defer p.in.Close()

	for range apostropheRows {
		if err := p.next(); isMalformed(err) {
			continue
		} else if err != nil {
			break
		}
		if column >= len(p.fields) || len(p.fields[column]) == 0 {
			continue
		}
		if !p.isInApostrophes(column) {
			return false
		}
		found = true
	}
	return found
}
