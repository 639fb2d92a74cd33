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

// A header is the record that names the columns of a file.
type header struct {
	names []string
	// end is the offset of the first row.
	end int64
	// isSpaced is set if the header has turned on trimming.
	isSpaced bool
}

// readHeader returns the first record, and advances p past it and any skipped lines. p must be at the start of a file.
// It returns io.EOF if the file or split ends first.
func (p *parser) readHeader() (header, error) {
	for skipped, before := 0, ""; skipped < p.skipLines; before = p.in.LineEnding() {
		if err := p.skipLine(); err != nil {
			return header{}, err
		}
		if before != "\r" || p.in.LineEnding() != "\r\n" || len(p.in.Raw()) > 0 { // "\r\r\n" ends one line
			skipped++
		}
	}
	if p.columns != nil {
		return header{names: p.columns, end: p.in.Offset()}, nil
	}
	return p.readNames()
}

// readNames reads the next record as a header.
func (p *parser) readNames() (h header, err error) {
	// The rules for cells do not apply to names, so a separate parser reads them.
	names := parser{dialect: p.dialect, in: p.in, skipEmptyRows: !p.keepEmptyRows}
	names.nullMarkers = nil
	if p.detectsSpacing {
		names.beforeNextRecord = func(line []byte) {
			h.isSpaced = p.countSpacedSeparators(line) > 0
			names.trimsWhitespace = h.isSpaced
		}
	}
	err = names.next()
	if err == io.EOF {
		return h, err
	}
	h.end = p.in.Offset()

	// NUL is valid UTF-8, but is not text, and no name would match.
	if slices.Contains(names.record, 0) && p.textOptions.Encoding == charset.Auto {
		remedy := p.language.Pick(
			"set Encoding to the file's encoding (charset.UTF16LE or charset.UTF16BE for UTF-16 without a byte order mark)",
			"set encoding to the file's encoding ('UTF-16LE' or 'UTF-16BE' for UTF-16 without a byte order mark)")
		err = fmt.Errorf("%s has a NUL byte in its header; %s%s", p.in.File.Path, remedy, p.rawBytesAdvice())
	}
	if err != nil {
		return h, fmt.Errorf("reading header: %w", err)
	}
	h.names = make([]string, len(names.fields))
	for i, field := range names.fields {
		h.names[i] = string(field)
	}
	return h, nil
}

// skipHeader returns the column names of p's file, and advances p to the first row of its split. It returns io.EOF if
// the file has no header.
func (p *parser) skipHeader(ctx context.Context) (names []string, err error) {
	var h header
	err = io.EOF
	if p.in.AtFileStart {
		h, err = p.readHeader()
	}
	if err == io.EOF { // the header, if any, is in another split
		h, err = p.headerOf(ctx, p.in.File)
	} else if p.mayBeTitle(h, err, p.in.File) {
		if later, found := p.headerBelowTitle(ctx, p.in.File); found {
			h, err = later, nil
		}
	}
	if err != nil {
		return nil, err
	}

	p.firstRow = h.end
	p.checksTotals = !p.keepTotals
	p.totalsContext = context.WithoutCancel(ctx)
	p.useSpacing(ctx, h)
	return h.names, p.skipTo(h.end)
}

// headerOf returns the header of f, or io.EOF if it has none.
func (d dialect) headerOf(ctx context.Context, f filesource.File) (header, error) {
	if d.columns != nil && d.skipLines == 0 {
		return header{names: d.columns}, nil
	}
	p, err := d.openStart(ctx, f)
	if err != nil {
		return header{}, err
	}
	defer p.in.Close()
	h, err := p.readHeader()
	if d.mayBeTitle(h, err, f) {
		if later, found := d.headerBelowTitle(ctx, f); found {
			return later, nil
		}
	}
	return h, err
}

// openStart returns a parser at the start of f, apart from any split. The caller must close its input.
func (d dialect) openStart(ctx context.Context, f filesource.File) (*parser, error) {
	in, err := filesource.OpenFirstLines(ctx, f, d.textOptions, d.maxRecordBytes)
	return &parser{dialect: d, in: in}, err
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
	}
	// With the wrong encoding, a non-ASCII column name does not match its field. If the field is optional, it would
	// silently stay empty.
	invalidIndex := slices.IndexFunc(names, func(name string) bool { return !utf8.ValidString(name) })
	for i, field := range s.fields {
		if invalidIndex >= 0 && columns[i] < 0 && d.textOptions.Encoding != charset.Bytes && utf8.RuneCountInString(field.name) < len(field.name) {
			return nil, fmt.Errorf("%s: the name %q in its header %s", f.Path, names[invalidIndex], d.invalidHeaderMessage())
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
		h, err := d.headerOf(ctx, f)
		if err == io.EOF {
			empty++
			continue
		}
		if _, err := d.matchColumns(ctx, s, f, h.names, err); err != nil {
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
