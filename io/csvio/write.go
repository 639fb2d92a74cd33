package csvio

import (
	"bytes"
	"errors"
	"fmt"
	"reflect"
	"slices"

	"github.com/millrace/millrace/io/internal/filesink"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/sink"
	"github.com/millrace/millrace/transforms"
)

// Write writes each row as a record of files named after path, as [Sink]
// describes.
func Write[T any](c model.PCollection[T], path string, opts WriteOptions, more ...model.Option) {
	transforms.Write(c, Sink[T](path, opts), more...)
}

// Sink returns a sink that writes rows to files with a header, each as a record that ends
// in "\n". For the names of the files, and when they appear, see
// [github.com/millrace/millrace/io/textio.Sink].
//
// A cell is quoted if it has to be, or if it begins with a blank or "#". In a row of empty cells,
// one is written as "", in quotes, since the line would be skipped otherwise. So if
// the only column is a pointer to text, nil is read as a pointer to the empty text.
//
// # Tables
//
// With WriteOptions.ChangeColumn, the sink takes results that correct themselves: those of windows
// with Retracting panes, and tables. If a row changes, the files have a "delete" of the old row and then an
// "insert" of the new one:
//
//	change,product,price
//	insert,tea,3
//	delete,tea,3
//	insert,tea,4
//
// A row is in the table as often as it was inserted, less as often as it was deleted. That
// holds for all files together, in whatever order they are read. To apply the rows one by one,
// take the files in the order of their part numbers; one without a number is the first. In a
// file, the rows of a key and window are in order. Of the files with the same part number, only one has them.
func Sink[T any](path string, opts WriteOptions) sink.Sink[T] {
	files, bind := planned(reflect.TypeFor[T](), path, opts)
	return filesink.New(files, func() filesink.Encoder[T] {
		row := new(T) // all rows go through one variable, to whose fields the record is bound
		r := bind(reflect.ValueOf(row).Elem())
		return func(dst []byte, from *T) ([]byte, error) {
			*row = *from
			return r.append(dst)
		}
	})
}

// planned says which files are written, and how rows become their records.
func planned(row reflect.Type, path string, opts WriteOptions) (out *filesink.Files, bind func(variable reflect.Value) *record) {
	s, err := schemaOf(row, calendar{zone: opts.Zone})
	if err == nil {
		err = errors.Join(s.writable(), s.placeable())
	}
	if err == nil {
		err = s.withoutColumn(opts.ChangeColumn)
	}
	comma, commaErr := commaOf(opts.Comma)
	out = &filesink.Files{
		Name: "csvio", Path: path, Format: dialect{comma: comma, quote: '"', calendar: calendar{zone: opts.Zone}}.String(), Err: errors.Join(err, commaErr),
		Options: filesink.Options{Suffix: opts.Suffix, Shards: opts.Shards, Compression: opts.Compression, Overwrite: opts.Overwrite, MaxFileBytes: opts.MaxFileBytes, MaxOpenFiles: opts.MaxOpenFiles},
	}
	if out.Err != nil {
		return out, nil
	}
	names := s.names()
	if opts.ChangeColumn != "" {
		out.Format += fmt.Sprintf(", changes in %q", opts.ChangeColumn)
		out.Inserted, out.Deleted = transforms.Insert.String()+string(comma), transforms.Delete.String()+string(comma)
		names = slices.Insert(names, 0, opts.ChangeColumn)
	}
	if opts.NoHeader {
		out.Format += ", no header"
	} else {
		out.Header = header(names, comma, opts.Spreadsheet)
	}
	if opts.Spreadsheet {
		out.Format += ", for spreadsheets"
		out.Header = append([]byte(byteOrderMark), out.Header...)
	}
	return out, func(variable reflect.Value) *record { return recordOf(s, variable, comma, opts.Spreadsheet) }
}

func header(names []string, comma byte, spreadsheet bool) []byte {
	var line []byte
	for i, name := range names {
		if i > 0 {
			line = append(line, comma)
		}
		from := len(line)
		if line = append(line, name...); spreadsheet {
			line = spreadsheetCell(line, from, comma, true)
		} else {
			line = quoteFrom(line, from, comma)
		}
	}
	return append(line, '\n')
}

// A record writes a row. It does not know its type, so Go compiles it once.
type record struct {
	cells []outCell
	comma byte
	// marked is the cell that gets quotes in a row of empty cells; -1 if they would change each.
	marked int
}

func recordOf(s *schema, row reflect.Value, comma byte, spreadsheet bool) *record {
	cells := make([]outCell, len(s.fields))
	for i, f := range s.fields {
		cells[i] = outCell{f.path, f.codec.text, f.codec.pointer, spreadsheet, isString(row.FieldByIndex(f.index).Type()), f.codec.get(row.FieldByIndex(f.index))}
	}
	marked := slices.IndexFunc(cells, func(c outCell) bool { return !c.text || !c.pointer })
	if len(cells) == 1 {
		marked = 0
	}
	return &record{cells, comma, marked}
}

func isString(t reflect.Type) bool {
	return t.Kind() == reflect.String || t.Kind() == reflect.Pointer && t.Elem().Kind() == reflect.String
}

func (r *record) append(dst []byte) (_ []byte, err error) {
	start := len(dst)
	for i := range r.cells {
		if i > 0 {
			dst = append(dst, r.comma)
		}
		if dst, err = r.cells[i].append(dst, r.comma); err != nil {
			return dst, err
		}
	}
	if len(dst)-start == len(r.cells)-1 && r.marked >= 0 { // a line of nothing but commas would be skipped
		dst = slices.Insert(dst, start+r.marked, '"', '"')
	}
	return append(dst, '\n'), nil
}

// An outCell is a field of the row that goes into a column.
type outCell struct {
	path          string
	text, pointer bool
	// spreadsheet says that the cell must not be a formula, and isString that it is text even if it reads like a number.
	spreadsheet, isString bool
	get                   appender
}

func (c *outCell) append(dst []byte, comma byte) ([]byte, error) {
	from := len(dst)
	dst, present, err := c.get(dst)
	switch {
	case err != nil:
		return dst, fmt.Errorf("%s has no text: %w", c.path, err)
	case c.spreadsheet && len(dst) > from:
		return spreadsheetCell(dst, from, comma, c.isString), nil
	case !c.text:
		return dst, nil
	case len(dst) == from && c.pointer && present:
		return append(dst, `""`...), nil // an empty text, and not nil
	}
	return quoteFrom(dst, from, comma), nil
}

// quoteFrom puts dst[from:] in quotes if it has to be.
func quoteFrom(dst []byte, from int, comma byte) []byte {
	if !needsQuotes(dst[from:], comma) {
		return dst
	}
	n := len(dst) - from
	extra := 2 + bytes.Count(dst[from:], []byte{'"'})
	dst = slices.Grow(dst, extra)[:len(dst)+extra]
	cell := dst[from:]
	to := len(cell) - 1
	cell[to] = '"'
	for i := n - 1; i >= 0; i-- { // backwards, since to is always ahead of i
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
	// At the beginning of a file, a byte order mark without quotes would not be read as text.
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
