package csvio

import (
	"bytes"
	"fmt"
)

// This file stops a number such as 1.200 from being read as 1.2 in a file that may mean 1200.

// periodRows is the number of rows at the start of a file that may show what a period means.
const periodRows = 20_000

// doubtsPeriods reports whether a file with the given number of columns may have decimal commas that the options do not
// declare. Programs that write those commas separate cells with another character.
func (d *dialect) doubtsPeriods(columns int) bool {
	return d.numberFormat == numberFormat{} && (d.comma != ',' || columns == 1)
}

// checkPeriods examines the file at the first number that has two readings. The error is not a [RowError], because it
// concerns the options, and skipping the larger numbers would distort the result.
func (d *decoder) checkPeriods() error {
	p := &d.parser
	for _, column := range d.floatColumns {
		cell := p.fields[column]
		if !hasThousandsPeriod(cell) {
			continue
		}
		if d.periodsAreDecimal(column) {
			d.floatColumns = nil
			return nil
		}
		remedy := p.language.Pick("set Decimal to ',' and Thousands to '.' for the first, or Decimal to '.'", "set decimal to ',' for the first, or to '.'")
		whole := bytes.Replace(cell, []byte{'.'}, nil, 1)
		err := p.rowError(p.fieldOffsets[column], d.names[column], fmt.Errorf("%s may mean %s or have three decimals; %s for the second", quoteCell(cell), whole, remedy))
		return fmt.Errorf("%v", err)
	}
	return nil
}

// hasThousandsPeriod reports whether a cell is a number whose last period may separate thousands.
func hasThousandsPeriod(cell []byte) bool {
	if len(cell) < len("1.200") || cell[len(cell)-len(".200")] != '.' {
		return false
	}
	_, grouped := numberFormat{',', '.'}.matchNumber(cell)
	return grouped
}

// periodsAreDecimal reports whether the start of the file supports a decimal point in the given column. The first number
// with only one reading decides, such as 0.5 or 0,5. Without one, a semicolon or a whole number suggests thousands.
func (d *decoder) periodsAreDecimal(column int) bool {
	p, err := d.parser.openRows(d.ctx, d.parser.in.File, d.parser.firstRow)
	if err != nil {
		return false
	}
	defer p.in.Close()

	hasWholeNumber := false
	for range periodRows {
		if err := p.next(); isMalformed(err) {
			continue
		} else if err != nil {
			break
		}
		var hasPoint, hasComma bool
		for i, cell := range p.fields {
			fitsPoint, _ := numberFormat{'.', ','}.matchNumber(cell)
			fitsComma, _ := numberFormat{',', '.'}.matchNumber(cell)
			hasPoint = hasPoint || fitsPoint && !fitsComma && bytes.IndexByte(cell, '.') >= 0
			hasComma = hasComma || fitsComma && !fitsPoint && bytes.IndexByte(cell, ',') >= 0
			hasWholeNumber = hasWholeNumber || i == column && allDigits(bytes.TrimLeft(cell, "+-"))
		}
		if hasPoint || hasComma {
			return !hasComma
		}
	}
	return p.comma != ';' && !hasWholeNumber
}
