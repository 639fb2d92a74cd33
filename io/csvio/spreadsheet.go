package csvio

import (
	"bytes"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"
)

// byteOrderMark tells Excel that a file is UTF-8.
const byteOrderMark = "\ufeff"

// formulaSigns begin a formula. Some programs also take the wide forms of East Asia.
const formulaSigns = "=+-@＝＋－＠"

// defuseFrom puts an apostrophe in front of dst[from:] if a spreadsheet could take it for a formula. It does the
// same if the cell begins with an apostrophe, so that a reader can take one away from each cell that has one.
// Unless the cell is a string, a number such as -1.5 stays a number.
func defuseFrom(dst []byte, from int, isString bool) []byte {
	cell := dst[from:]
	if len(cell) == 0 {
		return dst
	}
	// Spreadsheets may skip blanks, line ends and other characters that cannot be seen.
	first, _ := utf8.DecodeRune(bytes.TrimLeftFunc(cell, func(r rune) bool { return unicode.IsSpace(r) || !unicode.IsGraphic(r) }))
	if cell[0] != '\'' && cell[0] != '\t' && cell[0] != '\r' && !strings.ContainsRune(formulaSigns, first) {
		return dst
	}
	if !isString && cell[0] == '-' && len(cell) > 1 && isDigit(cell[1]) && len(bytes.Trim(cell, "0123456789.e+-")) == 0 {
		return dst
	}
	return slices.Insert(dst, from, '\'')
}

// spreadsheetCell makes dst[from:] a cell that a spreadsheet does not compute. A spreadsheet may cut lines at another
// separator than the file has, so a cell with any of the common ones is put in quotes.
func spreadsheetCell(dst []byte, from int, comma byte, isString bool) []byte {
	dst = defuseFrom(dst, from, isString)
	if i := bytes.IndexAny(dst[from:], ",;\t"); i >= 0 {
		comma = dst[from+i]
	}
	return quoteFrom(dst, from, comma)
}
