package csvio

import (
	"bytes"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"
)

// byteOrderMark makes Excel read a file as UTF-8.
const byteOrderMark = "\ufeff"

// formulaSigns are the characters that start a formula, including the full-width forms that some programs accept.
const formulaSigns = "=+-@＝＋－＠"

// escapeFormula prefixes dst[from:] with an apostrophe if a spreadsheet could interpret it as a formula. A cell that
// starts with an apostrophe is also prefixed, so that the escaping is reversible. Numbers such as -1.5 are left
// alone unless isString is set.
func escapeFormula(dst []byte, from int, isString bool) []byte {
	cell := dst[from:]
	if len(cell) == 0 {
		return dst
	}
	// Spreadsheets may skip leading whitespace and other invisible characters.
	first, _ := utf8.DecodeRune(bytes.TrimLeftFunc(cell, func(r rune) bool { return unicode.IsSpace(r) || !unicode.IsGraphic(r) }))
	if cell[0] != '\'' && cell[0] != '\t' && cell[0] != '\r' && !strings.ContainsRune(formulaSigns, first) {
		return dst
	}
	if !isString && cell[0] == '-' && len(cell) > 1 && isDigit(cell[1]) && len(bytes.Trim(cell, "0123456789.e+-")) == 0 {
		return dst
	}
	return slices.Insert(dst, from, '\'')
}

// escapeSpreadsheetCell escapes formulas in dst[from:]. It also quotes a cell that contains any common separator, because
// a spreadsheet may split on a different separator than the file uses.
func escapeSpreadsheetCell(dst []byte, from int, comma byte, isString bool) []byte {
	dst = escapeFormula(dst, from, isString)
	if i := bytes.IndexAny(dst[from:], ",;\t"); i >= 0 {
		comma = dst[from+i]
	}
	return quoteCellIfNeeded(dst, from, comma)
}
