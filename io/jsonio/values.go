package jsonio

import (
	"errors"
	"fmt"
	"io"

	"github.com/millrace/millrace/io/charset"
	"github.com/millrace/millrace/io/internal/filesource"
	"github.com/millrace/millrace/io/internal/jsondecode"
	"github.com/millrace/millrace/io/internal/wording"
)

// A valueBoundaryScanner finds the end of a JSON value by matching brackets and quotes. It is incremental: it resumes when more
// input is available.
type valueBoundaryScanner struct {
	codeUnitBytes, asciiByteIndex int // code unit size, and the index of the unit's ASCII byte
	// inArray is set if a comma or "]" terminates the value.
	inArray bool

	scanOffset, depth int
	newlineCount      int64
	inString, escaped bool
	// malformed is set if the value is malformed and its end cannot be found.
	malformed bool
}

// asciiAt returns the character at i, or a placeholder letter if the character is not ASCII.
func (s *valueBoundaryScanner) asciiAt(b []byte, i int) byte {
	if s.codeUnitBytes == 2 && b[i+1-s.asciiByteIndex] != 0 {
		return 'x'
	}
	return b[i+s.asciiByteIndex]
}

// findValueEnd returns the end offset of the JSON value at the start of b. The result ok is false if the value is
// incomplete.
func (s *valueBoundaryScanner) findValueEnd(b []byte) (end int, ok bool) {
	i := s.scanOffset
	for ; i+s.codeUnitBytes <= len(b) && !s.malformed; i += s.codeUnitBytes {
		if s.codeUnitBytes == 1 && s.depth > 0 && !s.inString {
			i = skipNonStructuralBytes(b, i)
		}
		for s.codeUnitBytes == 1 && !s.escaped && i < len(b)-1 && !isDelimiter[b[i]] {
			i++
		}
		switch c := s.asciiAt(b, i); {
		case s.inString:
			s.inString, s.escaped, s.malformed = s.escaped || c != '"', !s.escaped && c == '\\', c == '\n'
		case c == '"':
			s.inString = true
		case s.depth == 0 && (s.inArray && (c == ',' || c == ']') || !s.inArray && jsondecode.IsSpace(c)):
			return i, true
		case c == '{' || c == '[':
			s.depth++
		case c == '}' || c == ']':
			s.depth--
			if s.malformed = s.depth < 0; s.depth == 0 && !s.inArray {
				return i + s.codeUnitBytes, true
			}
		case c == '\n':
			s.newlineCount++
		}
	}
	s.scanOffset = i
	return 0, false
}

// skipNonStructuralBytes advances i, which is inside brackets and outside strings, past input that does not change the scanner's
// state. It stops at a bracket, a newline, an escaped or unterminated string, or the last byte.
func skipNonStructuralBytes(b []byte, i int) int {
	for ; i < len(b)-1; i++ {
		if c := b[i]; !isSpecialOutsideString[c] {
			continue
		} else if c != '"' {
			break
		}
		end := i + 1
		for end < len(b)-1 && !isSpecialInsideString[b[end]] {
			end++
		}
		if end == len(b)-1 || b[end] != '"' {
			break
		}
		i = end
	}
	return i
}

var (
	isSpecialOutsideString = [256]bool{'"': true, '{': true, '}': true, '[': true, ']': true, '\n': true}
	isSpecialInsideString  = [256]bool{'"': true, '\\': true, '\n': true}
)

var isDelimiter = [256]bool{'"': true, '\\': true, ',': true, '{': true, '}': true, '[': true, ']': true, ' ': true, '\t': true, '\r': true, '\n': true}

// A valueReader reads the rows of an Array or Sequence one at a time.
//
// In an array, the read position rests only before a "[", a comma or a "]", or at the end of a complete file. A
// checkpoint therefore needs only the byte offset to resume reading.
type valueReader struct {
	language       wording.Language
	in             *filesource.Input
	encoding       charset.Encoding
	maxRecordBytes int
	initialScanner valueBoundaryScanner // initial state for each value

	buffered []byte // buffered input after the cursor
	atEOF    bool   // buffered extends to the end of the input
	// The byte size and newline count of the current row.
	currentRowBytes    int
	currentRowNewlines int64
	text               []byte
}

func newValueReader(in *filesource.Input, layout Layout, encoding charset.Encoding, limit int, language wording.Language) *valueReader {
	v := &valueReader{language: language, in: in, encoding: encoding, maxRecordBytes: limit, initialScanner: valueBoundaryScanner{codeUnitBytes: 1, inArray: layout == Array}}
	switch encoding {
	case charset.UTF16LE:
		v.initialScanner.codeUnitBytes = 2
	case charset.UTF16BE:
		v.initialScanner.codeUnitBytes, v.initialScanner.asciiByteIndex = 2, 1
	}
	return v
}

// next returns the next row and leaves the cursor before it. It returns io.EOF after the last row.
func (v *valueReader) next() ([]byte, error) {
	if !v.initialScanner.inArray {
		if _, err := v.peek(); err != nil {
			return nil, err
		}
		return v.readRow()
	}
	for closed := false; ; {
		c, err := v.peek()
		if err != nil {
			return nil, err
		}
		if c != '[' && (closed || c != ',' && c != ']' || v.in.AtFileStart) {
			return nil, v.corruptError("expected an array or the end of the file; correct the file, or set another " + v.language.Pick("Layout", "layout"))
		}
		v.advance(v.initialScanner.codeUnitBytes, 0)
		if v.in.AtFileStart, closed = false, c == ']'; closed {
			continue
		}
		if c, err = v.peek(); err == io.EOF {
			return nil, v.truncatedError()
		} else if err != nil {
			return nil, err
		} else if c != ']' {
			return v.readRow()
		}
	}
}

// consumeRow advances the cursor past the row returned by next.
func (v *valueReader) consumeRow() { v.advance(v.currentRowBytes, v.currentRowNewlines) }

func (v *valueReader) advance(n int, lines int64) {
	v.in.Advance(n, lines)
	v.buffered = v.buffered[n:]
}

// peek skips whitespace and returns the next character.
func (v *valueReader) peek() (c byte, err error) {
	for unit := v.initialScanner.codeUnitBytes; ; {
		for len(v.buffered) >= unit {
			if c = v.initialScanner.asciiAt(v.buffered, 0); !jsondecode.IsSpace(c) {
				return c, nil
			} else if c == '\n' {
				v.advance(unit, 1)
			} else {
				v.advance(unit, 0)
			}
		}
		if v.atEOF {
			return 0, io.EOF
		}
		if v.buffered, v.atEOF, err = v.in.ReadAhead(); err != nil {
			return 0, err
		}
	}
}

func (v *valueReader) readRow() (_ []byte, err error) {
	for s := v.initialScanner; ; {
		end, ok := s.findValueEnd(v.buffered)
		if !ok && v.atEOF && !s.inArray && s.depth == 0 && !s.inString && !v.in.MayGrow() {
			end, ok = len(v.buffered), true
		}
		switch {
		case s.malformed:
			return nil, v.corruptError("the quotes or brackets of this row do not match, so the next row cannot be found; correct it")
		case ok && end <= v.maxRecordBytes:
			if v.currentRowBytes, v.currentRowNewlines = end, s.newlineCount; v.encoding == charset.Auto {
				return jsondecode.Trim(v.buffered[:end]), nil
			}
			v.text, _ = v.encoding.Decode(v.text[:0], v.buffered[:end]) // the decoder validates the result
			return jsondecode.Trim(v.text), nil
		case ok, s.scanOffset > v.maxRecordBytes:
			return nil, v.corruptError(fmt.Sprintf("row is longer than %d bytes or unterminated; raise %s if this size is expected", v.maxRecordBytes, v.language.Pick("MaxRecordBytes", "max_record_bytes")))
		case v.atEOF:
			return nil, v.truncatedError()
		}
		if v.buffered, v.atEOF, err = v.in.ReadAhead(); err != nil {
			return nil, err
		}
	}
}

// truncatedError returns the error for a file that ends prematurely. If the file is still being written, the error
// makes the reader wait.
func (v *valueReader) truncatedError() error {
	err := v.corruptError("the file is truncated: this row or its enclosing array is unterminated; fetch or write the file again")
	v.advance(len(v.buffered), 0)
	if extendErr := v.in.ExtendRecord(); extendErr != nil && extendErr != io.EOF {
		return extendErr
	}
	return err
}

func (v *valueReader) corruptError(reason string) error {
	line, err := v.in.LineNumber()
	return errors.Join(fmt.Errorf("%s:%d: at byte %d: %s", v.in.File.Path, line, v.in.Offset(), reason), err)
}
