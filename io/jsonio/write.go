package jsonio

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"reflect"

	quick "github.com/goccy/go-json"

	"github.com/millrace/millrace/io/folders"
	"github.com/millrace/millrace/io/internal/filesink"
	"github.com/millrace/millrace/io/internal/jsondecode"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/sink"
	"github.com/millrace/millrace/transforms"
)

// Write writes each row to files named after path; see [Sink].
func Write[T any](c model.PCollection[T], path string, opts WriteOptions, transformOpts ...model.Option) {
	transforms.Write(c, Sink[T](path, opts), transformOpts...)
}

// Sink returns a sink that writes one JSON row per line, or each file as an array. For file names and commit timing,
// see [github.com/millrace/millrace/io/textio.Sink].
//
// Strings are escaped only as JSON requires. A row that JSON cannot represent, such as one with NaN, is a permanent
// error that names the field.
//
// With WriteOptions.ChangeColumn, the sink accepts retractions:
//
//	{"change":"delete","row":{"product":"tea","price":3}}
//	{"change":"insert","row":{"product":"tea","price":4}}
//
// [github.com/millrace/millrace/io/csvio.Sink] describes how to reconstruct the table from the files.
func Sink[T any](path string, opts WriteOptions) sink.Sink[T] {
	files, s := planOutput(reflect.TypeFor[T](), path, opts)
	return filesink.New(files, func() filesink.Encoder[T] {
		e := newEncoder(s, opts)
		return func(dst []byte, row *T) ([]byte, error) { return e.append(dst, row) }
	})
}

// WriteBy writes rows to one directory per day, customer or other key; see [SinkBy].
func WriteBy[T any](c model.PCollection[T], path string, by folders.By[T], opts WriteOptions, transformOpts ...model.Option) {
	filesink.WriteBy(c, SinkBy(path, by, opts), transformOpts)
}

// SinkBy returns a sink that writes each row to the directory that the by argument selects. The directories are inserted before
// the last path element: out/sales becomes out/day=2024-02-29/sales-00000-of-00004.
//
// The file format and guarantees match [Sink]. A directory gets new files at each checkpoint for which it has
// new rows, including late ones. Empty files are never written.
func SinkBy[T any](path string, by folders.By[T], opts WriteOptions) sink.Sink[T] {
	return Sink[T](path, opts).(*filesink.Sink[T]).By(by)
}

// planOutput returns the output file configuration and a description of the row type's JSON structure.
func planOutput(row reflect.Type, path string, opts WriteOptions) (*filesink.Files, *jsondecode.Shape) {
	s, err := jsondecode.ShapeOf(row, true)
	out := &filesink.Files{
		Name: "jsonio", FieldTag: "json", Path: path, Format: "JSON lines", Err: err,
		Options: filesink.Options{Suffix: opts.Suffix, Shards: opts.Shards, Compression: opts.Compression, Overwrite: opts.Overwrite, MaxFileBytes: opts.MaxFileBytes, MaxOpenFiles: opts.MaxOpenFiles},
	}
	if opts.Array {
		out.Format, out.Begin = "JSON array", func(file io.Writer) (filesink.Body, error) { return &jsonArrayBody{out: file}, nil }
	}
	if opts.ChangeColumn != "" {
		name, _ := json.Marshal(opts.ChangeColumn) // marshaling a string cannot fail
		out.Format += fmt.Sprintf(", changes in %q", opts.ChangeColumn)
		out.Inserted, out.Deleted = fmt.Sprintf(`{%s:"%v","row":`, name, transforms.Insert), fmt.Sprintf(`{%s:"%v","row":`, name, transforms.Delete)
	}
	if opts.ChangeColumn == "row" {
		out.Err = errors.Join(err, errors.New(`ChangeColumn is "row", which is reserved for the row itself; choose another name`))
	}
	return out, s
}

// An encoder encodes rows as JSON lines.
type encoder struct {
	shape              *jsondecode.Shape
	replaceInvalidUTF8 bool
	lineSuffix         string
	line               bytes.Buffer
	json               *quick.Encoder
}

func newEncoder(s *jsondecode.Shape, opts WriteOptions) *encoder {
	e := &encoder{shape: s, replaceInvalidUTF8: opts.ReplaceInvalidUTF8, lineSuffix: "\n"}
	if opts.ChangeColumn != "" {
		e.lineSuffix = "}\n"
	}
	e.json = quick.NewEncoder(&e.line)
	e.json.SetEscapeHTML(false)
	return e
}

func (e *encoder) append(dst []byte, row any) ([]byte, error) {
	e.line.Reset()
	err := e.json.Encode(row)
	line := bytes.TrimSuffix(e.line.Bytes(), []byte("\n"))
	// The JSON encoder silently replaces invalid UTF-8, so inspect the row if its encoding contains a replacement
	// character.
	if err != nil || !e.replaceInvalidUTF8 && (bytes.Contains(line, []byte(`\ufffd`)) || bytes.Contains(line, []byte("\ufffd"))) {
		if f := e.checkEncodable(e.shape, reflect.ValueOf(row), 0); f != nil && f.field != "" {
			return dst, fmt.Errorf("field %q of %v: %w", f.field, e.shape.Type, f.err)
		} else if f != nil {
			err = f.err
		}
	}
	if err != nil {
		return dst, fmt.Errorf("encoding %v: %w", e.shape.Type, err)
	}
	return append(append(dst, line...), e.lineSuffix...), nil
}

// A jsonArrayBody writes a file as one JSON array, with one row per line.
type jsonArrayBody struct {
	out  io.Writer
	size int64
	buf  []byte
}

func (a *jsonArrayBody) Write(rows []byte) (int, error) {
	a.buf = a.buf[:0]
	for row := range bytes.Lines(rows) {
		before := ",\n"
		if a.size == 0 && len(a.buf) == 0 {
			before = "[\n"
		}
		a.buf = append(append(a.buf, before...), row[:len(row)-1]...)
	}
	a.size += int64(len(a.buf))
	_, err := a.out.Write(a.buf)
	return len(rows), err
}

func (a *jsonArrayBody) Size() int64 { return a.size }

func (a *jsonArrayBody) End() error {
	end := "\n]\n"
	if a.size == 0 {
		end = "[]\n"
	}
	_, err := io.WriteString(a.out, end)
	return err
}
