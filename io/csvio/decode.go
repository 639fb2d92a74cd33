package csvio

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"reflect"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/millrace/millrace/internal/util/plural"
	"github.com/millrace/millrace/io/internal/filesource"
)

// A decoder converts the records of one split to rows. It is bound to the fields of one reused row variable. It is
// not generic, so it is compiled only once.
type decoder struct {
	parser     parser
	cells      []columnBinding
	partitions []partitionFieldBinding
	row        reflect.Value
}

// A columnBinding binds a column to a field of the row.
type columnBinding struct {
	column                    int
	name                      string
	optional, pointer         bool
	verbatim, number, integer bool // copied from the codec
	set                       cellSetter
}

// newDecoder returns a decoder that reads from in and stores each record in row.
func newDecoder(ctx context.Context, s *schema, d dialect, in *filesource.Input, row reflect.Value) (*decoder, error) {
	dec := &decoder{parser: parser{dialect: d, in: in}, row: row}
	var names []string
	rows, err := int64(0), io.EOF // offset of the first row
	if in.AtFileStart {
		names, err = dec.parser.readHeader()
	}
	if err == io.EOF { // the header, if any, is in another split
		names, rows, err = d.headerOf(ctx, in.File)
	}
	if err == io.EOF {
		return dec, dec.parser.skipTo(math.MaxInt64)
	}
	if err == nil {
		err = dec.parser.skipTo(rows)
	}
	columns, err := d.matchColumns(ctx, s, in.File, names, err)
	if err != nil {
		return nil, err
	}
	dec.parser.used = []int{}
	for i, f := range s.fields {
		if columns[i] < 0 {
			continue
		}
		dec.parser.used = append(dec.parser.used, columns[i])
		set := f.codec.set(row.FieldByIndex(f.index))
		if f.codec.number {
			set = d.numbers.wrapSetter(set, f.codec.integer)
		}
		dec.cells = append(dec.cells, columnBinding{columns[i], names[columns[i]], f.optional, f.codec.pointer, f.codec.verbatim, f.codec.number, f.codec.integer, set})
	}
	if dec.partitions, err = s.bindPartitionFields(in.File.Path, columns, row); err != nil {
		return nil, err
	}
	dec.parser.width, dec.parser.skipEmpty = len(names), !d.keepEmpty && d.columns == nil && !s.hasOnlyTextPointers()
	return dec, nil
}

// next decodes the next record into the row, which must be zero. It returns io.EOF at the end, and a *RowError for
// an invalid row, in which case the next call continues with the following row.
func (d *decoder) next() error {
	for {
		if err := d.parser.next(); err != nil {
			return err
		}
		if len(d.parser.fields) != d.parser.width && len(bytes.Trim(d.parser.record, " \x1a")) == 0 {
			continue // a blank line, or the DOS end-of-file marker Ctrl-Z
		}
		err := d.decodeRecord()
		if err == nil || d.parser.keepEmpty || !d.parser.hasOnlySeparators(d.parser.record) {
			return err
		}
		d.row.SetZero() // a line of only commas that fails to decode is skipped, not reported
	}
}

// decodeRecord decodes the current record into the row.
func (d *decoder) decodeRecord() error {
	if len(d.parser.fields) != d.parser.width {
		if err := d.adjustFieldCount(); err != nil {
			return err
		}
	}
	if d.parser.in.MaybeInvalidUTF8() {
		if err := d.checkUTF8(); err != nil {
			return err
		}
	}
	fields := d.parser.fields
	for i := range d.cells {
		c := &d.cells[i]
		field := fields[c.column]
		if len(field) == 0 && c.optional && (field == nil || !c.pointer) {
			continue
		}
		if err := c.set(field); err != nil {
			return d.cellError(c, field)
		}
	}
	for _, c := range d.partitions {
		if err := c.set(c.text); err != nil {
			return err
		}
	}
	return nil
}

// adjustFieldCount pads a short record or accepts a long one, if the options allow it.
func (d *decoder) adjustFieldCount() error {
	p := &d.parser
	n, at, advice := len(p.fields), len(p.record), "if trailing cells may be omitted, set AllowShortRows"
	switch {
	case n > p.width && p.allowLongRows:
		return nil
	case n < p.width && p.allowShortRows:
		for len(p.fields) < p.width {
			p.fields, p.starts = append(p.fields, nil), append(p.starts, at)
		}
		return nil
	case n > p.width:
		at, advice = p.starts[p.width], "quote cells that contain a comma, or set AllowLongRows to drop the extra fields"
	}
	switch other := p.separatorAdvice(p.record, p.width); {
	case other != "" && n < p.width:
		advice = other
	case n > p.width && bytes.IndexByte(p.record, '\r') >= 0 && bytes.IndexByte(p.record, p.quote) < 0:
		advice = `if "\r" ends lines in this file, set LineEnd to charset.CR`
	case n > p.width && p.escape == 0 && bytes.Contains(p.record, []byte{'\\', p.comma}):
		advice = `if backslashes escape commas in this file, set Escape to '\\'`
	default:
		advice = strings.TrimPrefix(p.quoteAdvice(advice), "; ")
	}
	return p.rowError(at, "", fmt.Errorf("record has %s, want %d; %s", plural.Format(n, "field"), p.width, advice))
}

// checkUTF8 returns an error for the first cell that is not valid UTF-8. Unmapped columns are not checked.
func (d *decoder) checkUTF8() error {
	for i := range d.cells {
		c := &d.cells[i]
		if field := d.parser.fields[c.column]; !utf8.Valid(field) {
			return d.parser.rowError(d.parser.starts[c.column], c.name, errors.New(quoteCell(field)+" "+notUTF8Message))
		}
	}
	return nil
}

// cellError returns the error for a cell that its setter rejected. It calls the setter again with a copy, because
// the error may retain the setter's argument.
func (d *decoder) cellError(c *columnBinding, field []byte) error {
	err := c.set(bytes.Clone(field))
	if err == nil {
		err = errors.New("UnmarshalText rejected the cell and then accepted it; it must be deterministic")
	}
	if advice := d.optionAdvice(c, field); advice != "" {
		err = fmt.Errorf("%w%s", err, advice)
	}
	return d.parser.rowError(d.parser.starts[c.column], c.name, err)
}

// optionAdvice returns advice on the option that would make the given cell valid for column c, or "" if there is no
// such option.
func (d *decoder) optionAdvice(c *columnBinding, field []byte) string {
	p := &d.parser
	switch trimmed := bytes.Trim(field, " \t"); {
	case len(field) == 0:
		return ""
	case normalizeName(string(field)) == normalizeName(c.name):
		return "; the line looks like a header: remove it, or skip leading lines with SkipLines"
	case c.verbatim:
		return ""
	case !p.trim && len(trimmed) < len(field):
		return "; set TrimSpace to trim whitespace around cells"
	case slices.Contains([]string{"NULL", "NA", "N/A", "#N/A", `\N`, "NONE", "NAN", "-", "?"}, strings.ToUpper(string(field))) && !slices.Contains(p.nulls, string(field)):
		return "; if it stands for an empty cell, add it to Null"
	case c.number && p.numbers == numberFormat{}:
		return numberAdvice(field, c.integer)
	}
	return ""
}
