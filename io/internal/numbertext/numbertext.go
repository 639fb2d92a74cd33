// Package numbertext converts numbers with decimal commas or thousands separators to the syntax of Go and SQL.
package numbertext

import (
	"bytes"
	"cmp"
	"unicode/utf8"
)

// A Format has the separators of a number. The zero value has a decimal point and no thousands separator.
type Format struct{ Decimal, Thousands rune }

// isThousandsSeparator reports whether r separates thousands, accepting typographic spaces and apostrophes.
func (n Format) isThousandsSeparator(r rune) bool {
	return n.Thousands != 0 && r == n.Thousands ||
		n.Thousands == ' ' && (r == '\u00a0' || r == '\u202f' || r == '\u2009') || n.Thousands == '\'' && r == '’'
}

// Append appends cell with a decimal point and no thousands separators. The last digit group must have three
// digits, and earlier groups three or, as in India, two. Other sizes are rejected because the separator probably
// means something else. The cell must not be empty.
func (n Format) Append(dst, cell []byte) (_ []byte, ok bool) {
	if cell[0] == '-' || cell[0] == '+' {
		dst, cell = append(dst, cell[0]), cell[1:]
	}
	first, digits, grouped := len(dst), 0, false
	for len(cell) > 0 {
		r, size := utf8.DecodeRune(cell)
		if r >= '0' && r <= '9' {
			dst, digits = append(dst, cell[0]), digits+1
		} else if !n.isThousandsSeparator(r) {
			break
		} else if digits < 1 || digits > 3 || grouped && digits < 2 || dst[first] == '0' {
			return dst, false
		} else {
			digits, grouped = 0, true
		}
		cell = cell[size:]
	}
	if len(cell) > 0 && rune(cell[0]) == cmp.Or(n.Decimal, '.') {
		dst, cell = append(dst, '.'), cell[1:]
	}
	return append(dst, cell...), (!grouped || digits == 3) && !bytes.ContainsAny(cell, ".,")
}
