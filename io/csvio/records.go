package csvio

import (
	"bytes"
	"context"
	"io"
	"math"
	"slices"

	"github.com/millrace/millrace/io/internal/filesource"
	"github.com/millrace/millrace/io/internal/records"
	"github.com/millrace/millrace/io/internal/wording"
)

// Records reads files without a row type, for the file connector of SQL. Programs use [Source]. If isHeader is not
// nil, it recognizes the header below a title.
//
// Not for users.
func Records(pattern string, opts Options[struct{}], isHeader func(names []string) bool) records.Input[records.CSV] {
	o := untypedOptions(&opts)
	d, err := dialectOf(o, wording.SQL)
	if isHeader != nil {
		d.isHeader = func(names []string, _ string) bool { return isHeader(names) }
	}

	// Checkpoints store the description, and a stored job must be able to add this option.
	described := d
	described.keepEmptyRows = false
	files := &filesource.Files{Name: "csvio", Pattern: pattern, Options: fileSourceOptions(o, d.textOptions), Format: described.String(), Err: err}
	d.allowSplitting(files)
	return records.Input[records.CSV]{Files: files, Open: func(ctx context.Context, in *filesource.Input) (records.CSV, error) {
		r := &recordReader{decoder: decoder{ctx: ctx, parser: parser{dialect: d, in: in}}}
		var err error
		if r.names, err = r.parser.skipHeader(ctx); err == io.EOF {
			return r, r.parser.skipTo(math.MaxInt64)
		}
		r.parser.expectedFieldCount = len(r.names)
		r.parser.skipEmptyRows = !d.keepEmptyRows && len(r.names) > 1

		// As in PostgreSQL, an empty line is the only way to write a null in a single column.
		r.parser.emptyLineIsRecord = len(r.names) == 1
		return r, err
	}}
}

// A recordReader implements [records.CSV].
type recordReader struct{ decoder }

func (r *recordReader) Header() []string { return r.names }

func (r *recordReader) Select(columns []int) {
	r.parser.neededFields, r.columnBindings = append([]int{}, columns...), slices.Grow(r.columnBindings[:0], len(columns))
	for _, c := range columns {
		r.columnBindings = append(r.columnBindings, columnBinding{column: c, name: r.names[c]})
	}
}

func (r *recordReader) CheckPeriods(columns []int) {
	if r.parser.doubtsPeriods(len(r.names)) {
		r.floatColumns = columns
	}
}

func (r *recordReader) Next() (_ [][]byte, err error) {
	for p := &r.parser; ; {
		if err = p.next(); err == nil && len(p.fields) != p.expectedFieldCount {
			if len(bytes.Trim(p.record, " \x1a")) == 0 { // as in [decoder.next]
				continue
			}
			err = r.adjustFieldCount()
		}
		if err == nil && p.in.MaybeInvalidUTF8() {
			err = r.checkUTF8()
		}
		if err == nil && r.floatColumns != nil {
			err = r.checkPeriods()
		}
		if err == nil && r.checkedRows < apostropheRows {
			err = r.checkApostrophes()
		}
		return p.fields, err
	}
}

func (r *recordReader) Locate(column int, err error) error {
	if column < 0 {
		return r.parser.rowError(0, "", err)
	}
	return r.parser.rowError(r.parser.fieldOffsets[column], r.names[column], err)
}
