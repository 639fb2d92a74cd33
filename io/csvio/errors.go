package csvio

import (
	"fmt"
	"unicode/utf8"
)

// maxRawBytes is the maximum number of record bytes included in an error.
const maxRawBytes = 1024

// A RowError describes a row that could not be read.
type RowError struct {
	// File is the path that matched the pattern.
	File string
	// Line and Column locate the error in the file. Both start at 1; Column counts bytes.
	Line, Column int
	// Field is the column name, or "" if the error concerns the whole record.
	Field string
	// Raw is the unparsed record, truncated to 1024 bytes. For malformed CSV, it is a single line.
	Raw string
	// Err is the underlying error.
	Err error
}

func (e *RowError) Error() string {
	if e.Field == "" {
		return fmt.Sprintf("%s:%d:%d: %v", e.File, e.Line, e.Column, e.Err)
	}
	return fmt.Sprintf("%s:%d:%d: column %q: %v", e.File, e.Line, e.Column, e.Field, e.Err)
}

func (e *RowError) Unwrap() error { return e.Err }

// A BadRow is a [RowError] in the form of a pipeline element. [BadRows] collects them.
type BadRow struct {
	File         string
	Line, Column int
	Field        string
	Raw          string
	Reason       string
}

func (e *RowError) badRow() BadRow {
	return BadRow{e.File, e.Line, e.Column, e.Field, e.Raw, e.Err.Error()}
}

// truncate returns at most limit bytes of b, without splitting a character.
func truncate(b []byte, limit int) string {
	if len(b) <= limit {
		return string(b)
	}
	for cut := limit; cut > limit-utf8.UTFMax; cut-- {
		if utf8.RuneStart(b[cut]) {
			return string(b[:cut])
		}
	}
	return string(b[:limit])
}

// quoteCell quotes a cell for a message.
func quoteCell(cell []byte) string {
	const limit = 60
	if len(cell) > limit {
		return fmt.Sprintf("%q...", truncate(cell, limit))
	}
	return fmt.Sprintf("%q", cell)
}
