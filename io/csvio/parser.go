package csvio

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"

	"github.com/millrace/millrace/internal/util/plural"
	"github.com/millrace/millrace/io/internal/filesource"
)

// A parser splits input lines into records, and records into fields.
//
// Compared with encoding/csv, it is faster, limits the record size, preserves a quoted "\r\n", and loses only one
// line, not the rest of the file, to an unclosed quote.
type parser struct {
	dialect
	in *filesource.Input
	// record is the current record without its line ending. record and fields are valid until the next record is
	// read.
	record []byte
	// fields holds the unquoted field values; an empty field that was not quoted is nil.
	fields [][]byte
	// neededFields, if not nil, lists the only fields that are needed. The others may hold stale data.
	neededFields []int
	fieldOffsets []int // offset of each field in record
	spans        []fieldSpan
	// unescapeBuffer holds the fields that contained doubled quotes or escapes.
	unescapeBuffer []byte
	// expectedFieldCount is the expected number of fields, or 0 if not yet known.
	expectedFieldCount int
	// skipEmptyRows is set if lines of only commas are skipped.
	skipEmptyRows bool
	// emptyLineIsRecord is set if an empty line is a record with one empty field.
	emptyLineIsRecord bool
	// beforeNextRecord, if set, is called once, with the first line of the next record.
	beforeNextRecord func(line []byte)
	// checksTotals is set once the header has been read. firstRow is then the offset of the file's first row.
	checksTotals bool
	firstRow     int64
	// totalsContext is for reading the file again, which may happen after the call that opened it has returned.
	totalsContext context.Context
}

// A fieldSpan locates a field of a quoted record, either in parser.record or in parser.unescapeBuffer.
type fieldSpan struct {
	from, to                 int
	quoted, inUnescapeBuffer bool
	hasEscapes               bool // never treated as a null marker
}

// next advances to the next record, skipping empty lines and comments. It returns io.EOF at the end, and a *RowError
// for a malformed record, in which case the next call continues with the following record.
func (p *parser) next() error {
	for {
		line, err := p.in.NextLine()
		if err != nil {
			return p.inputError(err)
		}
		if len(line) == 0 || line[0] == p.comment && p.comment != 0 || p.trimsWhitespace && len(p.trimSpace(line)) == 0 {
			if len(line) == 0 && p.emptyLineIsRecord {
				p.record = line
				p.parseUnquotedRecord()
				return nil
			}
			continue
		}
		if (line[0] == p.comma || p.trimsWhitespace) && p.skipEmptyRows && p.hasOnlySeparators(line) {
			continue
		}
		if p.beforeNextRecord != nil {
			p.beforeNextRecord(line)
			p.beforeNextRecord = nil
		}
		p.record = line
		if p.checksTotals && p.in.Buffered() <= tailBytes && p.hasTotalsLabel() {
			if isRow, err := p.checkTotals(); err != nil {
				return err
			} else if !isRow {
				continue
			}
			line = p.record
		}
		switch {
		case p.escape != 0 || p.inlineComments:
			if p.isCommentAt(0) {
				continue
			}
			if p.hasEscapes(line) {
				return p.parseEscapedRecord()
			}
		case !p.noQuotes && bytes.IndexByte(line, p.quote) >= 0:
			return p.parseQuotedRecord()
		}
		if len(line) >= p.maxColumns && bytes.Count(line, []byte{p.comma}) >= p.maxColumns {
			return p.rowError(0, "", errors.New(p.tooManyFieldsMessage()))
		}
		p.parseUnquotedRecord()
		return nil
	}
}

func (p *parser) tooManyFieldsMessage() string {
	return fmt.Sprintf("the record has more than %d fields%s", p.maxColumns, p.language.Pick("; raise MaxColumns if that is intended", ""))
}

// skipTo skips the lines that begin before offset.
func (p *parser) skipTo(offset int64) error {
	for p.in.Offset() < offset {
		if err := p.skipLine(); err == io.EOF {
			return nil
		} else if err != nil {
			return err
		}
	}
	return nil
}

// skipLine skips a line of any length.
func (p *parser) skipLine() error {
	_, err := p.in.NextLine()
	var long *filesource.TooLongError
	if errors.As(err, &long) {
		return p.in.Discard()
	}
	return err
}

// inputError converts an input error to the error returned by next.
func (p *parser) inputError(err error) error {
	var long *filesource.TooLongError
	if !errors.As(err, &long) {
		return err
	}
	p.record = p.in.Raw()
	err = p.rowError(0, "", fmt.Errorf("the line is longer than the limit of %d bytes; raise %s if this is expected", long.Limit, p.language.Pick("MaxRecordBytes", "max_record_bytes")))
	p.in.RefuseLine()
	return err
}

// parseUnquotedRecord sets the needed fields of a record without quotes.
func (p *parser) parseUnquotedRecord() {
	starts := appendFieldOffsets(append(p.fieldOffsets[:0], 0), p.record, p.comma)
	record, n := p.record, len(starts)
	starts = append(starts, len(record)+1)
	fields, columns := slices.Grow(p.fields[:0], n)[:n], p.neededFields
	if columns == nil {
		for i := range n {
			columns = append(columns, i)
		}
	}
	normalize := p.trimsWhitespace || len(p.nullMarkers) > 0
	for _, i := range columns {
		if i >= n {
			continue
		}
		if field := record[starts[i] : starts[i+1]-1]; normalize {
			fields[i] = p.normalizeUnquoted(field)
		} else {
			fields[i] = nilIfEmpty(field)
		}
	}
	p.fields, p.fieldOffsets = fields, starts[:n]
}

// normalizeUnquoted applies trimming and null markers to an unquoted field.
func (p *parser) normalizeUnquoted(field []byte) []byte {
	if p.trimsWhitespace {
		field = p.trimSpace(field)
	}
	for _, word := range p.nullMarkers {
		if string(field) == word {
			return nil
		}
	}
	return nilIfEmpty(field)
}

func nilIfEmpty(field []byte) []byte {
	if len(field) == 0 {
		return nil
	}
	return field
}

// parseQuotedRecord splits a record with quotes, extending it by further lines while a quote is open.
func (p *parser) parseQuotedRecord() error {
	p.spans, p.fieldOffsets, p.unescapeBuffer = p.spans[:0], p.fieldOffsets[:0], p.unescapeBuffer[:0]
	for at := 0; ; at++ { // the increment skips the comma
		if len(p.fieldOffsets) == p.maxColumns {
			return p.rejectRecord(0, p.tooManyFieldsMessage())
		}
		p.fieldOffsets = append(p.fieldOffsets, at)
		var err error
		if p.trimsWhitespace {
			if quote := p.skipSpace(at); quote < len(p.record) && p.record[quote] == p.quote {
				at = quote
			}
		}
		if at < len(p.record) && p.record[at] == p.quote {
			at, err = p.parseQuotedField(at)
		} else {
			at, err = p.parseUnquotedField(at)
		}
		if err != nil {
			return err
		}
		if at == len(p.record) {
			p.buildFields()
			return nil
		}
	}
}

// buildFields fills p.fields from the byte ranges in p.spans, applying trimming and null markers.
func (p *parser) buildFields() {
	p.fields = p.fields[:0]
	normalize := p.trimsWhitespace || len(p.nullMarkers) > 0
	for _, s := range p.spans {
		from := p.record
		if s.inUnescapeBuffer {
			from = p.unescapeBuffer
		}
		field := from[s.from:s.to]
		switch {
		case s.quoted:
			if field == nil {
				field = []byte{}
			}
		case !normalize:
			field = nilIfEmpty(field)
		case !s.hasEscapes:
			field = p.normalizeUnquoted(field)
		case p.trimsWhitespace:
			field = p.trimSpace(field)
		}
		p.fields = append(p.fields, field)
	}
}

// parseUnquotedField reads the unquoted field that starts at the given offset, and returns the field's end offset.
func (p *parser) parseUnquotedField(at int) (int, error) {
	field := p.record[at:]
	if i := bytes.IndexByte(field, p.comma); i >= 0 {
		field = field[:i]
	}
	if i := bytes.IndexByte(field, p.quote); i >= 0 && !p.lazyQuotes {
		return 0, p.strayQuoteError(at + i)
	} else if i >= 0 && field[len(field)-1] == p.quote && bytes.Count(field, field[i:i+1]) == 1 && bytes.Contains(p.record[:at], []byte{'\\', p.quote, p.comma}) {
		return 0, p.rejectRecord(at+i, `the quote seems to close a field that has \" and a comma in it; `+p.escapeAdvice("quotes"))
	}
	p.spans = append(p.spans, fieldSpan{from: at, to: at + len(field)})
	return at + len(field), nil
}

// parseQuotedField reads the field whose opening quote is at the given offset. It returns the offset after the closing
// quote and any trimmed whitespace.
func (p *parser) parseQuotedField(at int) (int, error) {
	unescapedStart := len(p.unescapeBuffer) // start of the field in p.unescapeBuffer, if the field is copied there
	from := at + 1                          // offset after the last doubled quote
	for searchFrom, oddStrayQuotes := from, false; ; {
		i := bytes.IndexByte(p.record[searchFrom:], p.quote)
		if i < 0 {
			searchFrom = len(p.record)
			if err := p.extendRecord(at, oddStrayQuotes); err != nil {
				return 0, err
			}
			continue
		}
		i += searchFrom
		if i+1 < len(p.record) && p.record[i+1] == p.quote {
			p.unescapeBuffer = append(p.unescapeBuffer, p.record[from:i+1]...)
			from, searchFrom = i+2, i+2
			continue
		}
		end := i + 1
		if p.trimsWhitespace {
			end = p.skipSpace(end)
		}
		if isStray := end < len(p.record) && p.record[end] != p.comma; isStray && p.lazyQuotes {
			searchFrom, oddStrayQuotes = i+1, !oddStrayQuotes
			continue
		} else if isStray {
			return 0, p.textAfterQuoteError(at, i+1)
		}
		s := fieldSpan{from: from, to: i, quoted: true}
		if len(p.unescapeBuffer) > unescapedStart {
			p.unescapeBuffer = append(p.unescapeBuffer, p.record[from:i]...)
			s = fieldSpan{from: unescapedStart, to: len(p.unescapeBuffer), quoted: true, inUnescapeBuffer: true}
		}
		p.spans = append(p.spans, s)
		return end, nil
	}
}

// skipSpace returns the offset of the first non-whitespace byte at or after the given offset.
func (p *parser) skipSpace(at int) int {
	for at < len(p.record) && p.isSpace(p.record[at]) {
		at++
	}
	return at
}

// extendRecord extends the record by one line, because the field at the given offset has an unclosed quote.
// oddStrayQuotes is true if the field contains an odd number of misplaced quotes, in which case one of those quotes may
// have been meant to close the field.
func (p *parser) extendRecord(at int, oddStrayQuotes bool) error {
	if oddStrayQuotes && p.expectedFieldCount > 1 && !bytes.ContainsAny(p.record, "\r\n") && bytes.Count(p.record, []byte{p.comma}) == p.expectedFieldCount-1 {
		return p.rejectRecord(at, "the quote would join this line with the next, although the line already has all fields; if quotes are text in this file, set "+p.language.Pick("NoQuotes instead of LazyQuotes", "quote to '' instead of lazy_quotes"))
	}
	if p.singleLineRecords {
		return p.rejectRecord(at, "the quote is not closed on its line, as "+p.language.Pick("SingleLineRecords", "the option split")+" requires")
	}
	err := p.in.ExtendRecord()
	p.record = p.in.Raw() // the buffer may have moved, even on error
	var long *filesource.TooLongError
	switch {
	case err == io.EOF:
		return p.rejectRecord(at, "the quote is never closed"+p.quoteAdvice(""))
	case errors.As(err, &long):
		return p.rejectRecord(at, fmt.Sprintf("the quote is not closed within the limit of %d bytes for a record", long.Limit))
	}
	return err
}

// textAfterQuoteError returns the error for text that follows the closing quote of a field. The arguments are the
// offsets of the field and of the text.
func (p *parser) textAfterQuoteError(at, textOffset int) error {
	lines, _ := p.in.CountLineEndings(p.record[at:textOffset])
	if lines == 0 {
		end := p.skipSpace(textOffset)
		advice := p.strayQuoteAdvice(end == len(p.record) || p.record[end] == p.comma)
		return p.rejectRecord(textOffset, "text after the closing quote of a field"+p.quoteAdvice("; double any quotes within the field"+advice))
	}
	return p.rejectRecord(at, fmt.Sprintf("the quote is not closed; the next quote is %s further on and is followed by text", plural.Format(lines, "line")))
}

// strayQuoteError returns the error for a quote within an unquoted field. The argument is the quote's offset.
func (p *parser) strayQuoteError(at int) error {
	blanks := p.skipSpace(p.fieldOffsets[len(p.fieldOffsets)-1]) == at
	return p.rejectRecord(at, "quote in an unquoted field"+p.quoteAdvice("; quote the field, and double any quotes within it"+p.strayQuoteAdvice(blanks)))
}

// strayQuoteAdvice returns advice on the options that accept a misplaced quote. The argument is true if the quote is
// misplaced only because of adjacent whitespace.
func (p *parser) strayQuoteAdvice(blanks bool) string {
	if blanks {
		return ", or set " + p.language.Pick("TrimSpace", "trim_space") + " to trim whitespace around quotes"
	}
	return ", or set " + p.language.Pick("LazyQuotes, or NoQuotes", "lazy_quotes, or quote to ''") + " if quotes are text in this file"
}

func (p *parser) escapeAdvice(escaped string) string {
	return "if backslashes escape " + escaped + " in this file, set " + p.language.Pick(`Escape to '\\'`, `escape to '\'`)
}

// quoteAdvice returns a specific remedy for a record with unbalanced quotes if the cause is apparent. Otherwise it
// returns the default advice that the caller passes.
func (p *parser) quoteAdvice(defaultAdvice string) string {
	if formatName := detectNonCSVFormat(p.record); formatName != "" {
		return "; the line looks like " + formatName + ", not CSV"
	}
	line := p.record[:min(len(p.record), maxRawBytes)]
	if p.escape == 0 && bytes.Contains(line, []byte{'\\', p.quote}) {
		return "; " + p.escapeAdvice("quotes")
	}
	if advice := p.separatorAdvice(line, p.expectedFieldCount); advice != "" && bytes.Count(line, []byte{p.comma}) < p.expectedFieldCount-1 {
		return "; " + advice
	}
	return defaultAdvice
}

// rejectRecord returns the error for a record that is malformed at the given offset, and rewinds the input to the
// record's second line.
func (p *parser) rejectRecord(at int, reason string) error {
	err := p.rowError(at, "", errors.New(reason))
	p.in.Rewind()
	if bad, ok := err.(*RowError); ok {
		bad.Raw = truncate(p.in.Raw(), maxRawBytes)
	}
	return err
}

// rowError returns a *RowError for the given offset in the current record. If the line number cannot be determined, it
// returns the error of that attempt instead.
func (p *parser) rowError(at int, field string, cause error) error {
	line, err := p.in.LineNumber()
	if err != nil {
		return err
	}
	lineEndings, last := p.in.CountLineEndings(p.record[:at])
	return &RowError{
		File:   p.in.File.Path,
		Line:   line + lineEndings,
		Column: at - last + 1,
		Field:  field,
		Raw:    truncate(p.record, maxRawBytes),
		Err:    cause,
	}
}
