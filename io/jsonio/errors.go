package jsonio

import (
	"fmt"
	"strings"
)

// rawBytes is how much of a row an error holds.
const rawBytes = 1024

// A RowError is a row that could not be read.
type RowError struct {
	// File is the path by which the file was found.
	File string
	// Line is the line in which the row starts, from 1.
	Line int
	// Offset is where the row starts, in bytes of content: for a compressed file, after decompression.
	Offset int64
	// Field is the field that is wrong, such as "order.price", or "" if the error is about the row as a whole.
	Field string
	// Raw is the row as it is in the file, or its first 1024 bytes. It has U+FFFD for bytes that are not UTF-8.
	Raw string
	// Err is what is wrong.
	Err error
}

func (e *RowError) Error() string {
	if e.Field == "" {
		return fmt.Sprintf("%s:%d: the row at byte %d: %v", e.File, e.Line, e.Offset, e.Err)
	}
	return fmt.Sprintf("%s:%d: the row at byte %d: field %q: %v", e.File, e.Line, e.Offset, e.Field, e.Err)
}

func (e *RowError) Unwrap() error { return e.Err }

// A BadRow is a [RowError] as an element. A [BadRows] collects them.
type BadRow struct {
	File   string
	Line   int
	Offset int64
	Field  string
	Raw    string
	Reason string
}

func (e *RowError) badRow() *BadRow {
	return &BadRow{e.File, e.Line, e.Offset, e.Field, e.Raw, asText(e.Err.Error())}
}

func asText(s string) string { return strings.ToValidUTF8(s, "\ufffd") }

// A fault is what is wrong with a row, and in which field.
type fault struct {
	field string
	err   error
}

func faultf(field, format string, args ...any) *fault {
	return &fault{field, fmt.Errorf(format, args...)}
}

// in returns f as a fault of the object that has its value in the field name.
func (f *fault) in(name string) *fault {
	f.field = strings.TrimSuffix(name+"."+f.field, ".")
	return f
}
