// Package wording lets the file formats name options as their user writes them, in Go or in SQL.
//
// Invariant: a message is worded where it is created, so file names and data in it are never rewritten.
package wording

// A Language is the one in which a connector was configured.
type Language uint8

// The languages.
const (
	Go Language = iota
	SQL
)

// Pick returns the text for l.
func (l Language) Pick(inGo, inSQL string) string {
	if l == SQL {
		return inSQL
	}
	return inGo
}
