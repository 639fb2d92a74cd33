package csvio

import "bytes"

// parseEscapedRecord splits a record that may contain escapes or a trailing comment. It is slow, because it inspects
// every byte and copies every field to p.unescapeBuffer. Records without escapes or comments use the fast paths in
// parser.go.
func (p *parser) parseEscapedRecord() error {
	p.spans, p.fieldOffsets, p.unescapeBuffer = p.spans[:0], p.fieldOffsets[:0], p.unescapeBuffer[:0]
	for at := 0; ; at++ { // the increment skips the comma
		if len(p.fieldOffsets) == p.maxColumns {
			return p.rejectRecord(0, p.tooManyFieldsMessage())
		}
		p.fieldOffsets = append(p.fieldOffsets, at)
		if p.trimsWhitespace {
			at = p.skipSpace(at)
		}
		var err error
		if !p.noQuotes && at < len(p.record) && p.record[at] == p.quote {
			at, err = p.parseEscapedQuotedField(at)
		} else {
			at, err = p.parseEscapedUnquotedField(at)
		}
		if err != nil {
			return err
		}
		if at == len(p.record) || p.record[at] != p.comma {
			p.buildFields()
			return nil
		}
	}
}

// isEscapable reports whether c can be escaped. An escape character that precedes any other character is ordinary text,
// as in C:\temp and \N.
func (p *parser) isEscapable(c byte) bool {
	return c == p.comma || c == p.quote || c == p.escape || c == p.comment && c != 0
}

// isCommentAt reports whether a comment starts at the given offset in the record, after optional whitespace.
func (p *parser) isCommentAt(at int) bool {
	if !p.inlineComments {
		return false
	}
	at = p.skipSpace(at)
	return at < len(p.record) && p.record[at] == p.comment
}

// parseEscapedUnquotedField reads the unquoted field at offset at and returns its end offset.
func (p *parser) parseEscapedUnquotedField(at int) (int, error) {
	s := fieldSpan{from: len(p.unescapeBuffer), inUnescapeBuffer: true}
	for ; at < len(p.record) && p.record[at] != p.comma; at++ {
		switch c := p.record[at]; {
		case p.inlineComments && c == p.comment:
			for len(p.unescapeBuffer) > s.from && p.isSpace(p.unescapeBuffer[len(p.unescapeBuffer)-1]) {
				p.unescapeBuffer = p.unescapeBuffer[:len(p.unescapeBuffer)-1]
			}
			return p.finishFieldSpan(s, at)
		case c == p.escape && c != 0 && at+1 == len(p.record):
			if p.singleLineRecords || p.in.ExtendRecord() != nil {
				p.record = p.in.Raw()
				return 0, p.rejectRecord(at, "the Escape character ends the line, but the record cannot continue on another line; double it if it is literal")
			}
			p.record = p.in.Raw()
			continue
		case c == p.escape && c != 0 && p.isEscapable(p.record[at+1]):
			at++
			s.hasEscapes = true
		case c == p.quote && !p.noQuotes && !p.lazyQuotes:
			return 0, p.strayQuoteError(at)
		}
		p.unescapeBuffer = append(p.unescapeBuffer, p.record[at])
	}
	return p.finishFieldSpan(s, at)
}

// parseEscapedQuotedField reads the field whose opening quote is at offset open and returns its end offset.
func (p *parser) parseEscapedQuotedField(open int) (int, error) {
	s := fieldSpan{from: len(p.unescapeBuffer), quoted: true, inUnescapeBuffer: true}
	oddStrayQuotes := false
	for at := open + 1; ; at++ {
		for at == len(p.record) {
			if err := p.extendRecord(open, oddStrayQuotes); err != nil {
				return 0, err
			}
		}
		c, last := p.record[at], at+1 == len(p.record)
		switch {
		case c == p.escape && c != 0 && last: // drop the escape: a line ending inside quotes is already literal
			continue
		case c == p.escape && c != 0 && p.isEscapable(p.record[at+1]), c == p.quote && !last && p.record[at+1] == c:
			at++
		case c == p.quote:
			end := at + 1
			if p.trimsWhitespace {
				end = p.skipSpace(end)
			}
			if end == len(p.record) || p.record[end] == p.comma || p.isCommentAt(end) {
				return p.finishFieldSpan(s, end)
			}
			if oddStrayQuotes = !oddStrayQuotes; !p.lazyQuotes {
				return 0, p.textAfterQuoteError(open, at+1)
			}
		}
		p.unescapeBuffer = append(p.unescapeBuffer, p.record[at])
	}
}

// finishFieldSpan completes the span s, whose text ends at the end of p.unescapeBuffer, and appends s to p.spans. The second
// argument is the field's end offset in the record, and is returned unchanged.
func (p *parser) finishFieldSpan(s fieldSpan, at int) (int, error) {
	s.to = len(p.unescapeBuffer)
	p.spans = append(p.spans, s)
	return at, nil
}

// hasEscapes reports whether line needs [parser.parseEscapedRecord].
func (p *parser) hasEscapes(line []byte) bool {
	// A quoted record may continue on lines that contain escapes.
	return !p.noQuotes && bytes.IndexByte(line, p.quote) >= 0 ||
		p.escape != 0 && bytes.IndexByte(line, p.escape) >= 0 || p.inlineComments && bytes.IndexByte(line, p.comment) >= 0
}
