package jsonio

import (
	"fmt"
	"strings"
)

// maxRawBytes is the maximum number of row bytes included in an error.
const maxRawBytes = 1024

// A RowError describes a row that could not be read.
type RowError struct {
	// File is the path that matched the pattern.
	File string
	// Line is the 1-based line on which the row starts.
	Line int
	// Offset is the byte offset of the row in the decompressed content.
	Offset int64
	// Field is the invalid field, such as "order.price", or "" if the error concerns the whole row.
	Field string
	// Raw is the unparsed row, truncated to 1024 bytes, with invalid UTF-8 replaced by U+FFFD.
	Raw string
	// Err is the underlying error.
	Err error
}

func (e *RowError) Error() string {
	if e.Field == "" {
		return fmt.Sprintf("%s:%d: the row at byte %d: %v", e.File, e.Line, e.Offset, e.Err)
	}
	return fmt.Sprintf("%s:%d: the row at byte %d: field %q: %v", e.File, e.Line, e.Offset, e.Field, e.Err)
}

func (e *RowError) Unwrap() error { return e.Err }

// A BadRow is a [RowError] in the form of a pipeline element. [BadRows] collects them.
type BadRow struct {
	File   string
	Line   int
	Offset int64
	Field  string
	Raw    string
	Reason string
}

func (e *RowError) badRow() *BadRow {
	return &BadRow{e.File, e.Line, e.Offset, e.Field, e.Raw, toValidUTF8(e.Err.Error())}
}

func toValidUTF8(s string) string { return strings.ToValidUTF8(s, "\ufffd") }

// A fieldError is a row error together with the path of the field that caused it.
type fieldError struct {
	field string
	err   error
}

func fieldErrorf(field, format string, args ...any) *fieldError {
	return &fieldError{field, fmt.Errorf(format, args...)}
}

// withParentField prefixes the field path of f with name.
func (f *fieldError) withParentField(name string) *fieldError {
	f.field = strings.TrimSuffix(name+"."+f.field, ".")
	return f
}
