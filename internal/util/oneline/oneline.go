// Package oneline escapes data for logs, so that it cannot be mistaken for another log line.
package oneline

import (
	"strconv"
	"strings"
	"unicode"
)

// Escape returns s with control characters and line separators replaced by escapes such as \n. Tabs are unchanged.
func Escape(s string) string {
	if strings.IndexFunc(s, needsEscape) < 0 {
		return s
	}
	var b strings.Builder
	for _, r := range s {
		if needsEscape(r) {
			quoted := strconv.QuoteRuneToASCII(r)
			b.WriteString(quoted[1 : len(quoted)-1])
		} else {
			b.WriteRune(r)
		}
	}
	return b.String()
}

func needsEscape(r rune) bool {
	const lineSeparator, paragraphSeparator = '\u2028', '\u2029'
	return unicode.IsControl(r) && r != '\t' || r == lineSeparator || r == paragraphSeparator
}
