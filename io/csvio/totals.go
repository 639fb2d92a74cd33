package csvio

import (
	"bytes"
	"errors"
	"io"
	"slices"
	"strings"
)

// This file finds a last line such as "Total,30". Only the lines near the end of the read buffer are examined.

// tailBytes allows for empty rows after the last line.
const tailBytes = 4 << 10

var totalsLabels = []string{"total", "totals", "grand total", "subtotal", "sum", "summe", "gesamt", "totale", "totaal", "合計", "合计", "итого"}

// hasTotalsLabel reports whether the record's first cell with content is a word such as Total, and a number follows.
func (p *parser) hasTotalsLabel() bool {
	record := p.record
	for len(record) > 0 && (record[0] == p.comma || record[0] == p.quote || record[0] == ' ') {
		record = record[1:]
	}

	// Most records fail this test of the labels' first letters, which is much faster.
	if len(record) == 0 || record[0] < 0x80 && strings.IndexByte("tsg", record[0]|0x20) < 0 {
		return false
	}
	cell, rest, _ := bytes.Cut(record, []byte{p.comma})
	label := unsafeString(bytes.TrimRight(cell, `"': `))
	isLabel := slices.ContainsFunc(totalsLabels, func(word string) bool { return len(word) == len(label) && strings.EqualFold(word, label) })
	return isLabel && bytes.ContainsAny(rest, "0123456789")
}

// checkTotals reports whether the current record, which has the label of totals, is a row.
func (p *parser) checkTotals() (isRow bool, err error) {
	if p.in.Start() <= p.firstRow {
		return true, nil
	}
	isLast, err := p.isAtLastLine()
	p.record = p.in.Raw() // reading ahead may have moved it
	switch {
	case err != nil:
		return false, err
	case !isLast:
		return true, nil
	case p.skipTotals:
		return false, nil
	}
	remedy := p.language.Pick("set SkipTotals to drop it, or KeepTotals", "set totals to 'skip' to drop it, or to 'keep'")
	return false, p.rowError(0, "", errors.New("the last line looks like the totals of the other rows; "+remedy+" to read it as a row"))
}

// isAtLastLine reports whether only empty rows follow the current line.
func (p *parser) isAtLastLine() (bool, error) {
	// UTF-16 adds zero bytes, and DOS ends a file with Ctrl-Z.
	blank := "\r\n \t\x00\x1a" + string(rune(p.comma))
	rest := p.in.Unread()
	for atEnd := false; len(bytes.TrimLeft(rest, blank)) == 0; {
		if atEnd || len(rest) > tailBytes {
			return atEnd, nil
		}
		var err error
		rest, atEnd, err = p.in.ReadAhead()
		if err == io.ErrNoProgress { // a low MaxRecordBytes leaves no room in the buffer
			return false, nil
		} else if err != nil {
			return false, err
		}
	}
	return false, nil
}
