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
	ctx            context.Context
	parser         parser
	names          []string // of the file's columns
	columnBindings []columnBinding
	partitions     []partitionFieldBinding
	row            reflect.Value
	// checkedRows counts the rows that were checked for apostrophes.
	checkedRows int
	// floatColumns lists the columns whose periods may separate thousands.
	floatColumns []int
}

// A columnBinding binds a column to a field of the row.
type columnBinding struct {
	column                             int
	name                               string
	optional, isPointer                bool
	keepsRawBytes, isNumber, isInteger bool // copied from the codec
	set                                cellSetter
}

// newDecoder returns a decoder that reads from in and stores each record in row.
func newDecoder(ctx context.Context, s *schema, d dialect, in *filesource.Input, row reflect.Value) (*decoder, error) {
	dec := &decoder{ctx: ctx, parser: parser{dialect: d, in: in}, row: row}
	names, err := dec.parser.skipHeader(ctx)
	if err == io.EOF {
		return dec, dec.parser.skipTo(math.MaxInt64)
	}
	columns, err := d.matchColumns(ctx, s, in.File, names, err)
	if err != nil {
		return nil, err
	}
	dec.names = names
	dec.parser.neededFields = []int{}
	for i, f := range s.fields {
		if columns[i] < 0 {
			continue
		}
		dec.parser.neededFields = append(dec.parser.neededFields, columns[i])
		set := f.codec.newSetter(row.FieldByIndex(f.index))
		if f.codec.isNumber {
			set = d.numberFormat.wrapSetter(set, f.codec.isInteger)
		}
		if f.codec.isNumber && !f.codec.isInteger && d.doubtsPeriods(len(names)) {
			dec.floatColumns = append(dec.floatColumns, columns[i])
		}
		dec.columnBindings = append(dec.columnBindings, columnBinding{columns[i], names[columns[i]], f.optional, f.codec.isPointer, f.codec.keepsRawBytes, f.codec.isNumber, f.codec.isInteger, set})
	}
	if dec.partitions, err = s.bindPartitionFields(in.File.Path, columns, row); err != nil {
		return nil, err
	}
	dec.parser.expectedFieldCount, dec.parser.skipEmptyRows = len(names), !d.keepEmptyRows && !s.hasOnlyTextPointers()
	return dec, nil
}

// next decodes the next record into the row, which must be zero. It returns io.EOF at the end, and a *RowError for
// an invalid row, in which case the next call continues with the following row.
func (d *decoder) next() error {
	for {
		if err := d.parser.next(); err != nil {
			return err
		}
		if len(d.parser.fields) != d.parser.expectedFieldCount && len(bytes.Trim(d.parser.record, " \x1a")) == 0 {
			continue // a blank line, or the DOS end-of-file marker Ctrl-Z
		}
		err := d.decodeRecord()
		if err == nil && d.floatColumns != nil {
			err = d.checkPeriods()
		}
		if err == nil && d.checkedRows < apostropheRows {
			err = d.checkApostrophes()
		}
		if err == nil || d.parser.keepEmptyRows || !d.parser.hasOnlySeparators(d.parser.record) {
			return err
		}
		d.row.SetZero() // a line of only commas that fails to decode is skipped, not reported
	}
}

// decodeRecord decodes the current record into the row.
func (d *decoder) decodeRecord() error {
	if len(d.parser.fields) != d.parser.expectedFieldCount {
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
	for i := range d.columnBindings {
		c := &d.columnBindings[i]
		field := fields[c.column]
		if len(field) == 0 && c.optional && (field == nil || !c.isPointer) {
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
	n, at, advice := len(p.fields), len(p.record), "if trailing cells may be omitted, set "+p.language.Pick("AllowShortRows", "allow_short_rows")
	switch {
	case n > p.expectedFieldCount && p.allowLongRows:
		return nil
	case n < p.expectedFieldCount && p.allowShortRows:
		for len(p.fields) < p.expectedFieldCount {
			p.fields, p.fieldOffsets = append(p.fields, nil), append(p.fieldOffsets, at)
		}
		return nil
	case n > p.expectedFieldCount:
		at, advice = p.fieldOffsets[p.expectedFieldCount], "quote cells that contain a comma, or set "+p.language.Pick("AllowLongRows to drop the extra fields", "allow_long_rows to drop the extra fields; for lines before the header, set skip_lines or comment")
	}
	switch other := p.separatorAdvice(p.record, p.expectedFieldCount); {
	case other != "" && n < p.expectedFieldCount:
		advice = other
	case n > p.expectedFieldCount && bytes.IndexByte(p.record, '\r') >= 0 && bytes.IndexByte(p.record, p.quote) < 0:
		advice = `if "\r" ends lines in this file, set ` + p.language.Pick("LineEnd to charset.CR", "line_end to 'cr'")
	case n > p.expectedFieldCount && p.escape == 0 && bytes.Contains(p.record, []byte{'\\', p.comma}):
		advice = p.escapeAdvice("commas")
	default:
		advice = strings.TrimPrefix(p.quoteAdvice(advice), "; ")
	}
	return p.rowError(at, "", fmt.Errorf("record has %s, want %d; %s", plural.Format(n, "field"), p.expectedFieldCount, advice))
}

// checkUTF8 returns an error for the first cell that is not valid UTF-8. Unmapped columns are not checked.
func (d *decoder) checkUTF8() error {
	for i := range d.columnBindings {
		c := &d.columnBindings[i]
		if field := d.parser.fields[c.column]; !utf8.Valid(field) {
			p := &d.parser
			return p.rowError(p.fieldOffsets[c.column], c.name, errors.New(quoteCell(field)+" "+p.in.InvalidTextMessage(p.language)+p.rawBytesAdvice()))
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
	return d.parser.rowError(d.parser.fieldOffsets[c.column], c.name, err)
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
	case c.keepsRawBytes:
		return ""
	case !p.trimsWhitespace && len(trimmed) < len(field):
		return "; set TrimSpace to trim whitespace around cells"
	case isUsualNullMarker(field) && !slices.Contains(p.nullMarkers, string(field)):
		return "; if it stands for an empty cell, add it to Null"
	case c.isNumber && p.numberFormat == numberFormat{}:
		return numberAdvice(field, c.isInteger)
	}
	return ""
}

func isUsualNullMarker(cell []byte) bool {
	return slices.Contains([]string{"NULL", "NA", "N/A", "#N/A", `\N`, "NONE", "NAN", "-", "?"}, strings.ToUpper(string(cell)))
}
