package filesource

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/millrace/millrace/io/charset"
	"github.com/millrace/millrace/io/compression"
	"github.com/millrace/millrace/io/internal/wording"
)

// Text configures how file content is decoded into UTF-8 lines. The zero value passes bytes through, unless a file
// starts with a UTF-16 byte order mark.
type Text struct {
	Encoding charset.Encoding
	LineEnd  charset.LineEnd
	// Sniff, if set, inspects the start of each file, converted to UTF-8 and without a byte order mark. It reports
	// whether lines end in CR; that result is used only if LineEnd is AutoEnd. If Sniff returns an error, the file is
	// rejected. The error text follows the file name in the message, so it should read like "is a picture". Sniff is
	// called for each split and must be deterministic.
	Sniff func(head []byte) (cr bool, err error)
	// DetectCR, with AutoEnd, treats "\r" as a line ending if the file's first lines end only in "\r".
	DetectCR bool
	// CheckUTF8 enables [Cursor.MaybeInvalidUTF8] for text that is not converted.
	CheckUTF8 bool
	// Language selects the names of options in all messages of the source.
	Language wording.Language
}

func (t Text) validate() error {
	var errs []error
	if !t.Encoding.Valid() {
		errs = append(errs, fmt.Errorf("Encoding is %v; use a constant from package charset, such as charset.Windows1252", t.Encoding))
	}
	if !t.LineEnd.Valid() {
		errs = append(errs, fmt.Errorf("LineEnd is %v; use a constant from package charset, such as charset.CR", t.LineEnd))
	}
	return errors.Join(errs...)
}

// appendDescription appends the non-default settings of t to a source description.
func (t Text) appendDescription(description string) string {
	if description != "" && t.Encoding != charset.Auto {
		description += ", encoding " + t.Encoding.String()
	}
	if description != "" && t.LineEnd != charset.AutoEnd {
		description += ", line end " + t.LineEnd.String()
	}
	return description
}

// A lineFormat is a file's encoding and line ending. It is derived from the Text and the start of the file, so
// positions need not store it. Offsets count bytes before conversion.
type lineFormat struct {
	encoding   charset.Encoding // Auto if nothing is converted
	crEndsLine bool             // "\r" ends a line, too
}

// codeUnitSize returns the code unit size in bytes. Lines start at multiples of it.
func (f lineFormat) codeUnitSize() int {
	if f.encoding == charset.UTF16LE || f.encoding == charset.UTF16BE {
		return 2
	}
	return 1
}

// firstCodeUnit returns the first code unit of b.
func (f lineFormat) firstCodeUnit(b []byte) uint16 {
	switch f.encoding {
	case charset.UTF16LE:
		return uint16(b[0]) | uint16(b[1])<<8
	case charset.UTF16BE:
		return uint16(b[1]) | uint16(b[0])<<8
	}
	return uint16(b[0])
}

// lineEnd returns the start and end offsets of the first line ending in b. If there is no line ending, it returns the
// offset at which to resume the search, and -1. The last argument is true if no input follows b.
func (f lineFormat) lineEnd(b []byte, last bool) (at, next int) {
	unit := f.codeUnitSize()
	if unit == 1 && !f.crEndsLine {
		if i := bytes.IndexByte(b, '\n'); i >= 0 {
			return i, i + 1
		}
		return len(b), -1
	}
	for ; at+unit <= len(b); at += unit {
		switch c := f.firstCodeUnit(b[at:]); {
		case c == '\n':
			return at, at + unit
		case c != '\r' || !f.crEndsLine:
		case at+2*unit > len(b) && !last: // a "\n" may follow
			return at, -1
		case at+2*unit <= len(b) && f.firstCodeUnit(b[at+unit:]) == '\n':
			return at, at + 2*unit
		default:
			return at, at + unit
		}
	}
	if last {
		return len(b), -1
	}
	return at, -1
}

// detectFormat returns the lineFormat of s and the length of its byte order mark. It must be called before s is
// read.
func (t Text) detectFormat(s *contentStream) (f lineFormat, bomLength int, err error) {
	const maxBOMBytes, sampleBytes = 4, 4 << 10
	size := maxBOMBytes
	if t.Sniff != nil || t.detectsCR() {
		size = sampleBytes
	}
	head := s.peekHead(size)
	if len(head) == sampleBytes && bytes.IndexByte(head, '\n') < 0 {
		head = s.peekHead(sniffBytes)
	}
	if t.Encoding != charset.Bytes && (bytes.HasPrefix(head, []byte{0xff, 0xfe, 0, 0}) || bytes.HasPrefix(head, []byte{0, 0, 0xfe, 0xff})) {
		return f, 0, fmt.Errorf("%s has a UTF-32 byte order mark; convert it to UTF-8, or set %s if it is not text", s.file.Path, t.Language.Pick("Encoding to charset.Bytes", "encoding to 'bytes'"))
	}
	f, bomLength = t.detectEncoding(head)
	if t.Sniff != nil {
		if f.crEndsLine, err = t.Sniff(f.encoding.AppendUTF8(nil, head[bomLength:])); err != nil {
			return f, 0, fmt.Errorf("%s %w", s.file.Path, err)
		}
	}
	if t.LineEnd != charset.AutoEnd {
		f.crEndsLine = t.LineEnd == charset.CR
	} else if t.detectsCR() && bytes.IndexByte(head, '\r') >= 0 {
		f.crEndsLine = hasOnlyCRLineEnds(f.encoding.AppendUTF8(nil, head[bomLength:]))
	}
	return f, bomLength, nil
}

// sniffBytes is the length of the prefix searched for the first line ending.
const sniffBytes = 64 << 10

func (t Text) detectsCR() bool {
	return t.DetectCR && t.LineEnd == charset.AutoEnd && t.Encoding != charset.Bytes
}

// hasOnlyCRLineEnds reports whether head has several lines that end in "\r", and no "\n". A final "\r" may be half of "\r\n".
func hasOnlyCRLineEnds(head []byte) bool {
	return bytes.IndexByte(head, '\n') < 0 && bytes.IndexByte(bytes.TrimRight(head, "\r"), '\r') >= 0
}

// detectEncoding returns the encoding of content that starts with head, and the length of its byte order mark.
func (t Text) detectEncoding(head []byte) (f lineFormat, bomLength int) {
	f.encoding, bomLength = charset.OfHead(head)
	switch {
	case t.Encoding == charset.Bytes && f.encoding != charset.Auto:
		return lineFormat{}, 0
	case t.Encoding != charset.Bytes && bomLength == 0:
		f.encoding = t.Encoding
	}
	return f, bomLength
}

// peekHead returns up to n leading bytes of content without consuming them. Read returns them, followed by any error
// that peekHead encountered.
func (s *contentStream) peekHead(n int) []byte {
	if s.file.Format == compression.None {
		head := make([]byte, min(int64(n), s.file.Size-s.leadingNULCount))
		n, _ = s.raw.file.ReadAt(head, s.leadingNULCount)
		return head[:n]
	}
	s.peeked = slices.Grow(s.peeked, n-len(s.peeked))
	for len(s.peeked) < n && s.peekErr == nil {
		var k int
		k, s.peekErr = s.read(s.peeked[len(s.peeked):n])
		s.peeked = s.peeked[:len(s.peeked)+k]
	}
	return s.peeked
}

// nextConvertedLine is NextLine for a non-default lineFormat.
func (c *Cursor) nextConvertedLine() ([]byte, error) {
	c.utf8Text, c.convertedBytes, c.linesBeforeRecord = c.utf8Text[:0], 0, c.lineCount
	if err := c.advanceLine(); err != nil {
		return nil, err
	}
	c.firstLineEnd, c.linesThroughFirstLine = c.pos, c.lineCount
	return c.Raw(), nil
}

// convertToUTF8 returns the current record, raw, as UTF-8. For a multi-line record, it converts only the lines appended
// to raw since the previous call.
func (c *Cursor) convertToUTF8(raw []byte) []byte {
	if len(raw) < c.convertedBytes { // after Rewind
		c.utf8Text, c.convertedBytes = c.utf8Text[:0], 0
	}
	var valid bool
	c.utf8Text, valid = c.format.encoding.Decode(c.utf8Text, raw[c.convertedBytes:])
	c.convertedBytes = len(raw)
	c.mayHaveInvalidUTF8 = c.mayHaveInvalidUTF8 || !valid
	return c.utf8Text
}

// MaybeInvalidUTF8 reports whether the current record may be invalid UTF-8. If not, the record needs no validation.
// Validating whole buffers is much faster than validating each record. Text that is invalid in another encoding is
// converted to invalid UTF-8.
func (c *Cursor) MaybeInvalidUTF8() bool { return c.mayHaveInvalidUTF8 }

// InvalidTextMessage returns the end of the message about text that is invalid in the file's encoding.
func (c *Cursor) InvalidTextMessage(language wording.Language) string {
	name := "UTF-8"
	if c.format.encoding != charset.Auto {
		name = c.format.encoding.String()
	}
	return "is not " + name + "; " + EncodingRemedy(language)
}

// EncodingRemedy returns the advice for invalid text.
func EncodingRemedy(language wording.Language) string {
	return language.Pick(
		"set Encoding to the file's encoding (charset.Windows1252 for Excel in Western Europe and America, or see charset.Named)",
		"set encoding to the file's encoding ('windows-1252' for Excel in Western Europe and America, or another IANA name)")
}

// validateUTF8 validates the bytes read since the last check as UTF-8.
func (c *Cursor) validateUTF8() {
	if !c.validatesUTF8 || c.mayHaveInvalidUTF8 {
		return
	}
	b := c.buf[max(c.validatedUpTo-c.bufOffset, 0):c.end]
	n := len(b)
	for i := n - 1; !c.eof && i >= max(len(b)-utf8.UTFMax, 0); i-- {
		if utf8.RuneStart(b[i]) {
			if !utf8.FullRune(b[i:]) { // the next read completes it
				n = i
			}
			break
		}
	}
	c.mayHaveInvalidUTF8, c.validatedUpTo = !utf8.Valid(b[:n]), c.bufOffset+int64(c.end-len(b)+n)
}

// CountLineEndings returns the number of line endings in text, a prefix of a record, and the offset of its last line.
func (c *Cursor) CountLineEndings(text []byte) (count, last int) {
	for f := (lineFormat{crEndsLine: c.format.crEndsLine}); ; count++ {
		_, next := f.lineEnd(text[last:], true)
		if next < 0 {
			return count, last
		}
		last += next
	}
}

// countLines counts the line endings read from in.
func (f lineFormat) countLines(in io.Reader) (int64, error) {
	c := newCursor(in, 0, 0, bufferBytes, bufferBytes)
	for c.format = f; !c.eof || c.pos < c.end; {
		if err := c.Discard(); err != nil {
			return 0, err
		}
	}
	return c.lineCount, nil
}

// rejectWorkbook returns an error for a spreadsheet file. It is a zip archive, but unpacking it would not help.
func rejectWorkbook(path string, head []byte) error {
	if compression.ForeignHead(head) != "zip" {
		return nil
	}
	switch strings.ToLower(filepath.Ext(path)) {
	case ".xlsx", ".xlsm", ".xlsb", ".ods":
	default:
		if !bytes.Contains(head, []byte("xl/workbook.")) && !bytes.Contains(head, []byte("xl/_rels/")) && !bytes.Contains(head, []byte("opendocument.spreadsheet")) {
			return nil
		}
	}
	return fmt.Errorf("%s is an Excel or other spreadsheet workbook, not text; save the sheet as CSV", path)
}
