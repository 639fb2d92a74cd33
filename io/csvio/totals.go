package csvio

import (
	"bytes"
	"errors"
	"io"
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/millrace/millrace/io/internal/numbertext"
)

// This file finds a line of totals at the end of a file. Only the lines near the end of the read buffer are examined.
//
// A last line such as "Total,30" needs no other evidence. A label that merely contains such a word may be data, as in
// "Total Recall", and so may a line above a footer. Those lines must also have the sum of a column.

// tailBytes allows for a footer and empty rows after the totals.
const tailBytes = 4 << 10

var totalsWords = []string{"total", "totals", "grand total", "subtotal", "sum", "summe", "gesamt", "totale", "totaal", "合計", "合计", "итого"}

// label returns the record's first cell with content, in lower case, and the rest of the record.
func (p *parser) label() (label string, rest []byte) {
	record := p.record
	for len(record) > 0 && (record[0] == p.comma || record[0] == p.quote || record[0] == ' ') {
		record = record[1:]
	}
	cell, rest, _ := bytes.Cut(record, []byte{p.comma})
	return strings.ToLower(unsafeString(bytes.TrimRight(cell, `"': `))), rest
}

// hasTotalsLabel reports whether the record's label contains a word such as Total, and a number follows.
func (p *parser) hasTotalsLabel() bool {
	label, rest := p.label()
	hasWord := slices.ContainsFunc(totalsWords, func(word string) bool { return strings.Contains(label, word) })
	return hasWord && bytes.ContainsAny(rest, "0123456789")
}

// checkTotals reports whether the current record, which has the label of totals, is a row. Skipping the totals also
// skips their footer.
func (p *parser) checkTotals() (isRow bool, err error) {
	if p.in.Start() <= p.firstRow {
		return true, nil
	}
	footer, isLast, err := p.readFooter()
	p.record = p.in.Raw() // reading ahead may have moved it
	if err != nil || !isLast {
		return err == nil, err
	}
	label, _ := p.label()
	isEvident := footer == "" && slices.Contains(totalsWords, label)
	if !isEvident {
		hasSum, err := p.hasSumOfColumn()
		if err != nil { // a long standard input cannot be read again, so the first word decides
			word, _, _ := strings.Cut(label, " ")
			hasSum = slices.Contains(totalsWords, word)
		}
		if !hasSum {
			return true, nil
		}
	}

	if p.skipTotals {
		for footer != "" && err == nil {
			_, err = p.in.NextLine()
		}
		if err != nil && err != io.EOF {
			return false, p.inputError(err)
		}
		return false, nil
	}
	line := "the last line"
	if footer != "" {
		line = "the line above the footer"
	}
	remedy := p.language.Pick("set SkipTotals to drop it, or KeepTotals", "set totals to 'skip' to drop it, or to 'keep'")
	return false, p.rowError(0, "", errors.New(line+" looks like the totals of the other rows; "+remedy+" to read it as a row"))
}

// readFooter returns the text after the current line, and reports whether that text ends the file and has no numbers.
func (p *parser) readFooter() (footer string, isLast bool, err error) {
	rest := p.in.Unread()
	isSeparator := func(r rune) bool { return r == '\r' || r == '\n' || r == rune(p.comma) }
	for atEnd := false; len(rest) <= tailBytes; {
		// UTF-16 adds zero bytes, and DOS ends a file with Ctrl-Z.
		text := strings.ReplaceAll(string(rest), "\x00", "")
		footer = strings.Trim(text, "\r\n \t\x1a"+string(rune(p.comma)))
		for cell := range strings.FieldsFuncSeq(footer, isSeparator) {
			if amountOf(cell, '.') != nil || amountOf(cell, ',') != nil {
				return "", false, nil
			}
		}
		if atEnd {
			return footer, true, nil
		}
		rest, atEnd, err = p.in.ReadAhead()
		if err == io.ErrNoProgress { // a low MaxRecordBytes leaves no room in the buffer
			return "", false, nil
		} else if err != nil {
			return "", false, err
		}
	}
	return "", false, nil
}

// amountOf returns the number in a cell with the given decimal separator, or nil.
func amountOf(cell string, decimal rune) *float64 {
	text, ok := numbertext.Parse(strings.Trim(cell, "\" \t\u00a0$€£¥"), decimal)
	amount, err := strconv.ParseFloat(text, 64)
	if !ok || err != nil {
		return nil
	}
	return &amount
}

// A summand identifies a column that is read with a decimal separator.
type summand struct {
	column  int
	decimal rune
}

// addAmounts adds the numbers of the current record to sums.
func (p *parser) addAmounts(sums map[summand]float64) {
	for i, cell := range p.fields {
		for _, decimal := range ".," {
			if amount := amountOf(unsafeString(cell), decimal); amount != nil {
				sums[summand{i, decimal}] += *amount
			}
		}
	}
}

// hasSumOfColumn reports whether the current line has the sum of the rows above it in some column. It reads the file
// again, because other splits may have those rows.
func (p *parser) hasSumOfColumn() (bool, error) {
	again, err := p.openRows(p.totalsContext, p.in.File, p.firstRow)
	if err != nil {
		return false, err
	}
	defer again.in.Close()

	sums := map[summand]float64{}
	rows := 0.0
	for {
		err := again.next()
		if err != nil && !isMalformed(err) {
			return false, err
		}
		if again.in.Offset() > p.in.Start() {
			break
		}
		if err == nil && !again.hasTotalsLabel() { // a subtotal repeats other rows
			again.addAmounts(sums)
			rows++
		}
	}

	totals := map[summand]float64{}
	again.addAmounts(totals)
	for key, total := range totals {
		// Each amount may have been rounded to cents.
		tolerance := min(0.005*(rows+1), 0.001*math.Abs(total))
		if math.Abs(sums[key]-total) < tolerance {
			return true, nil
		}
	}
	return false, nil
}
