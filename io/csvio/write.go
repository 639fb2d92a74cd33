package csvio

import (
	"bytes"
	"errors"
	"fmt"
	"reflect"
	"slices"

	"github.com/millrace/millrace/io/internal/filesink"
	"github.com/millrace/millrace/io/internal/wording"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/sink"
	"github.com/millrace/millrace/transforms"
)

// Write writes each row as a CSV record to files named after path; see [Sink].
func Write[T any](c model.PCollection[T], path string, opts WriteOptions, transformOpts ...model.Option) {
	transforms.Write(c, Sink[T](path, opts), transformOpts...)
}

// Sink returns a sink that writes rows to files with a header. Records end in "\n". For file names and commit
// timing, see [github.com/millrace/millrace/io/textio.Sink].
//
// A cell is quoted if necessary, or if it starts with whitespace or "#". If all cells of a row are empty, one cell is
// written as a pair of quotes ("") so that readers do not skip the line. Consequently, if the only column is a pointer
// to text, nil is read back as a pointer to the empty string.
//
// # Tables
//
// With WriteOptions.ChangeColumn, the sink accepts retractions, as produced by tables and by windows with Retracting
// panes. A changed row is written as a "delete" of the old row followed by an "insert" of the new one:
//
//	change,product,price
//	insert,tea,3
//	delete,tea,3
//	insert,tea,4
//
// The number of times that a row occurs in the table is its number of inserts minus its number of deletes, summed over
// all files in any order. To apply changes sequentially, read the files in part-number order, starting with the files
// that have no part number. Among the files with the same part number, a single file holds all changes for a given key
// and window, in order.
func Sink[T any](path string, opts WriteOptions) sink.Sink[T] {
	files, bind := planOutput(reflect.TypeFor[T](), path, opts)
	return filesink.New(files, func() filesink.Encoder[T] {
		row := new(T) // reused for all rows; the record is bound to its fields
		r := bind(reflect.ValueOf(row).Elem())
		return func(dst []byte, from *T) ([]byte, error) {
			*row = *from
			return r.append(dst)
		}
	})
}

// planOutput returns the output file configuration and a function that binds a record encoder to a row variable.
func planOutput(row reflect.Type, path string, opts WriteOptions) (out *filesink.Files, bind func(variable reflect.Value) *recordEncoder) {
	s, err := schemaOf(row, timeDefaults{zone: opts.Zone})
	if err == nil {
		err = errors.Join(s.checkWritable(), s.checkTimeDefaults())
	}
	if err == nil {
		err = s.checkColumnUnused(opts.ChangeColumn)
	}
	comma, commaErr := separatorByte(opts.Comma, wording.Go)
	out = &filesink.Files{
		Name: "csvio", FieldTag: "csv", Path: path, Format: dialect{comma: comma, quote: '"', timeDefaults: timeDefaults{zone: opts.Zone}}.String(), Err: errors.Join(err, commaErr),
		Options: filesink.Options{Suffix: opts.Suffix, Shards: opts.Shards, Compression: opts.Compression, Overwrite: opts.Overwrite, MaxFileBytes: opts.MaxFileBytes, MaxOpenFiles: opts.MaxOpenFiles},
	}
	if out.Err != nil {
		return out, nil
	}
	names := s.columnNames()
	if opts.ChangeColumn != "" {
		out.Format += fmt.Sprintf(", changes in %q", opts.ChangeColumn)
		out.Inserted, out.Deleted = transforms.Insert.String()+string(comma), transforms.Delete.String()+string(comma)
		names = slices.Insert(names, 0, opts.ChangeColumn)
	}
	if opts.NoHeader {
		out.Format += ", no header"
		out.HasOtherColumns = func(start []byte) bool {
			cells, isComplete := countWrittenCells(start, comma)
			return isComplete && cells != len(names)
		}
	} else {
		out.Header = encodeHeader(names, comma, opts.Spreadsheet)
	}
	if opts.Spreadsheet {
		out.Format += ", for spreadsheets"
		out.Header = append([]byte(byteOrderMark), out.Header...)
	}
	return out, func(variable reflect.Value) *recordEncoder {
		return newRecordEncoder(s, variable, comma, opts.Spreadsheet)
	}
}

// countWrittenCells counts the cells of the first record of a sink's file, in which all quotes occur in pairs.
func countWrittenCells(start []byte, comma byte) (cells int, isComplete bool) {
	isQuoted := false
	for _, c := range start {
		switch {
		case c == '"':
			isQuoted = !isQuoted
		case isQuoted:
		case c == comma:
			cells++
		case c == '\n':
			return cells + 1, true
		}
	}
	return cells, false
}

func encodeHeader(names []string, comma byte, spreadsheet bool) []byte {
	var line []byte
	for i, name := range names {
		if i > 0 {
			line = append(line, comma)
		}
		from := len(line)
		if line = append(line, name...); spreadsheet {
			line = escapeSpreadsheetCell(line, from, comma, true)
		} else {
			line = quoteCellIfNeeded(line, from, comma)
		}
	}
	return append(line, '\n')
}

// A recordEncoder encodes a row. It is not generic, so it is compiled only once.
type recordEncoder struct {
	cells []cellEncoder
	comma byte
	// emptyRowQuoteIndex is the index of the cell to quote if all cells of a row are empty. It is -1 if the row has several
	// cells and all are pointers to text, because quoting any cell would turn nil into an empty string.
	emptyRowQuoteIndex int
}

func newRecordEncoder(s *schema, row reflect.Value, comma byte, spreadsheet bool) *recordEncoder {
	cells := make([]cellEncoder, len(s.fields))
	for i, f := range s.fields {
		cells[i] = cellEncoder{f.path, f.codec.isText, f.codec.isPointer, spreadsheet, isString(row.FieldByIndex(f.index).Type()), f.codec.newAppender(row.FieldByIndex(f.index))}
	}
	marked := slices.IndexFunc(cells, func(c cellEncoder) bool { return !c.isText || !c.isPointer })
	if len(cells) == 1 {
		marked = 0
	}
	return &recordEncoder{cells, comma, marked}
}

func isString(t reflect.Type) bool {
	return t.Kind() == reflect.String || t.Kind() == reflect.Pointer && t.Elem().Kind() == reflect.String
}

func (r *recordEncoder) append(dst []byte) (_ []byte, err error) {
	start := len(dst)
	for i := range r.cells {
		if i > 0 {
			dst = append(dst, r.comma)
		}
		if dst, err = r.cells[i].append(dst, r.comma); err != nil {
			return dst, err
		}
	}
	if len(dst)-start == len(r.cells)-1 && r.emptyRowQuoteIndex >= 0 { // a line of nothing but commas would be skipped
		dst = slices.Insert(dst, start+r.emptyRowQuoteIndex, '"', '"')
	}
	return append(dst, '\n'), nil
}

// A cellEncoder writes one field of the row as a column.
type cellEncoder struct {
	fieldPath         string
	isText, isPointer bool
	// escapeFormulas enables formula escaping; isString escapes even text that looks like a number.
	escapeFormulas, isString bool
	appendValue              cellAppender
}

func (c *cellEncoder) append(dst []byte, comma byte) ([]byte, error) {
	from := len(dst)
	dst, present, err := c.appendValue(dst)
	switch {
	case err != nil:
		return dst, fmt.Errorf("cannot format %s: %w", c.fieldPath, err)
	case c.escapeFormulas && len(dst) > from:
		return escapeSpreadsheetCell(dst, from, comma, c.isString), nil
	case !c.isText:
		return dst, nil
	case len(dst) == from && c.isPointer && present:
		return append(dst, `""`...), nil // an empty string, as opposed to nil
	}
	return quoteCellIfNeeded(dst, from, comma), nil
}

// quoteCellIfNeeded quotes dst[from:] if necessary.
func quoteCellIfNeeded(dst []byte, from int, comma byte) []byte {
	if !needsQuotes(dst[from:], comma) {
		return dst
	}
	n := len(dst) - from
	extra := 2 + bytes.Count(dst[from:], []byte{'"'})
	dst = slices.Grow(dst, extra)[:len(dst)+extra]
	cell := dst[from:]
	to := len(cell) - 1
	cell[to] = '"'
	for i := n - 1; i >= 0; i-- { // backwards, because the write index is always ahead of i
		c := cell[i]
		to--
		cell[to] = c
		if c == '"' {
			to--
			cell[to] = c
		}
	}
	cell[0] = '"'
	return dst
}

func needsQuotes(cell []byte, comma byte) bool {
	if len(cell) == 0 {
		return false
	}
	// An unquoted byte order mark at the start of a file would be stripped by readers.
	if c := cell[0]; c == ' ' || c == '\t' || c == '#' || c == 0xef {
		return true
	}
	for _, c := range cell {
		if c == comma || c == '"' || c == '\n' || c == '\r' {
			return true
		}
	}
	return false
}
