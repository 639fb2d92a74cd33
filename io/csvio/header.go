package csvio

import (
	"context"
	"errors"
	"fmt"
	"io"
	"reflect"
	"slices"
	"unicode/utf8"

	"github.com/millrace/millrace/internal/util/plural"
	"github.com/millrace/millrace/io/charset"
	"github.com/millrace/millrace/io/internal/filesource"
	"github.com/millrace/millrace/io/internal/hive"
)

// readHeader returns a copy of the column names and advances p past the header and any skipped lines. p must be at the
// start of a file. It returns io.EOF if the file or split ends first.
func (p *parser) readHeader() ([]string, error) {
	for skipped, before := 0, ""; skipped < p.skipLines; before = p.in.LineEnding() {
		if err := p.skipLine(); err != nil {
			return nil, err
		}
		if before != "\r" || p.in.LineEnding() != "\r\n" || len(p.in.Raw()) > 0 { // "\r\r\n" ends one line
			skipped++
		}
	}
	if p.columns != nil {
		return p.columns, nil
	}
	nulls := p.nullMarkers
	p.nullMarkers, p.skipEmptyRows = nil, !p.keepEmptyRows
	err := p.next()
	p.nullMarkers = nulls
	switch {
	case err == io.EOF:
		return nil, err
	case err != nil:
		return nil, fmt.Errorf("reading header: %w", err)
	}
	names := make([]string, len(p.fields))
	for i, field := range p.fields {
		names[i] = string(field)
	}
	return names, nil
}

// skipHeader returns the column names of p's file, and advances p to the first row of its split. It returns io.EOF if
// the file has no header.
func (p *parser) skipHeader(ctx context.Context) (names []string, err error) {
	rows, err := int64(0), io.EOF // offset of the first row
	if p.in.AtFileStart {
		names, err = p.readHeader()
	}
	if err == io.EOF { // the header, if any, is in another split
		names, rows, err = p.headerOf(ctx, p.in.File)
	}
	if err == nil {
		err = p.skipTo(rows)
	}
	return names, err
}

// headerOf returns the header of f and the offset of the first row, or io.EOF if f has no header.
func (d dialect) headerOf(ctx context.Context, f filesource.File) (names []string, rows int64, err error) {
	if d.columns != nil && d.skipLines == 0 {
		return d.columns, 0, nil
	}
	in, err := filesource.OpenFirstLines(ctx, f, d.textOptions, d.maxRecordBytes)
	if err != nil {
		return nil, 0, err
	}
	defer in.Close()
	p := parser{dialect: d, in: in}
	names, err = p.readHeader()
	return names, in.Offset(), err
}

// matchColumns matches schema s against the header of file f. The names and err arguments are the results of reading
// that header. If the header does not match, the returned error describes the likely cause.
func (d dialect) matchColumns(ctx context.Context, s *schema, f filesource.File, names []string, err error) ([]int, error) {
	var bad *RowError
	if errors.As(err, &bad) {
		return nil, d.explainHeaderMismatch(ctx, s, f, err)
	} else if err != nil {
		return nil, err
	}
	columns, err := s.matchColumns(names, hive.PartitionsOf(f.Path))
	if err == nil {
		if _, err := s.bindPartitionFields(f.Path, columns, reflect.New(s.typ).Elem()); err != nil {
			return nil, err
		}
	}
	switch {
	case d.columns != nil && err != nil:
		return nil, fmt.Errorf("%s: %w", f.Path, err)
	case d.columns != nil:
		return columns, nil
	case err != nil:
		return nil, d.explainHeaderMismatch(ctx, s, f, fmt.Errorf("%s: %w", f.Path, err))
	case !d.trimsWhitespace && s.hasSpaceAfterCommas(names, columns):
		return nil, fmt.Errorf("%s: header names have surrounding whitespace (%s), and cells may too; set TrimSpace, or include the whitespace in the field tags to keep it", f.Path, quoteAll(names))
	}
	// With the wrong encoding, a non-ASCII column name does not match its field. If the field is optional, it would
	// silently stay empty.
	invalidIndex := slices.IndexFunc(names, func(name string) bool { return !utf8.ValidString(name) })
	for i, field := range s.fields {
		if invalidIndex >= 0 && columns[i] < 0 && d.textOptions.Encoding == charset.Auto && utf8.RuneCountInString(field.name) < len(field.name) {
			return nil, fmt.Errorf("%s: the name %q in its header %s", f.Path, names[invalidIndex], d.notUTF8Message())
		}
	}
	return columns, nil
}

// checkHeaders verifies up front that every file's header matches s, so that a job does not fail on one of its last files.
// Files without a header have no rows; it is an error if no file has one.
func (d dialect) checkHeaders(ctx context.Context, s *schema, files []filesource.File) error {
	if d.columns != nil {
		for _, f := range files {
			if _, err := d.matchColumns(ctx, s, f, d.columns, nil); err != nil {
				return err
			}
		}
		return nil
	}
	empty := 0
	for _, f := range files {
		if err := ctx.Err(); err != nil {
			return err
		}
		names, _, err := d.headerOf(ctx, f)
		if err == io.EOF {
			empty++
			continue
		}
		if _, err := d.matchColumns(ctx, s, f, names, err); err != nil {
			return err
		}
	}
	if empty == 0 || empty < len(files) || d.allowEmptyInput {
		return nil
	}
	const advice = "name the columns in Options.Columns, or set AllowNoFiles if this is expected"
	if empty == 1 {
		return fmt.Errorf("%s has no header: all lines are empty or comments; %s", files[0].Path, advice)
	}
	return errors.New("none of the " + plural.Format(empty, "file") + ", such as " + files[0].Path + ", has a header: all lines are empty or comments; " + advice)
}
