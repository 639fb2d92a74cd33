package numbertext

import "strings"

// Normalize rewrites the ways in which programs display a number: full-width characters, the minus sign U+2212, and
// the negative amounts (7.5) and 7.5-. It keeps the separators, and does not check that the text is a number.
func Normalize(text string) string {
	text = strings.Map(narrow, text)
	switch last := len(text) - 1; {
	case last > 1 && text[0] == '(' && text[last] == ')':
		return "-" + text[1:last]
	case last > 0 && text[last] == '-':
		return "-" + text[:last]
	}
	return text
}

// narrow returns the ASCII form of a full-width character or a minus sign.
func narrow(r rune) rune {
	switch {
	case r == '−':
		return '-'
	case r >= '！' && r <= '～':
		return r - '！' + '!'
	}
	return r
}

// Parse returns the number in a displayed text with the given decimal separator, in the syntax of Go and SQL. Spaces,
// apostrophes or the other separator may group its digits. As with [Format.Append], the result may still be invalid.
func Parse(text string, decimal rune) (number string, ok bool) {
	if text == "" {
		return "", false
	}
	text = Normalize(text)
	f := Format{Decimal: decimal, Thousands: ','}
	switch {
	case strings.ContainsAny(text, " \u00a0\u202f\u2009"):
		f.Thousands = ' '
	case strings.ContainsAny(text, "'’"):
		f.Thousands = '\''
	case decimal == ',':
		f.Thousands = '.'
	}
	var buffer [32]byte
	digits, ok := f.Append(buffer[:0], []byte(text))
	return string(digits), ok
}
