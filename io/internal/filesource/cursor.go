package filesource

import (
	"bytes"
	"fmt"
	"io"
	"math"

	"github.com/millrace/millrace/io/charset"
)

// A Cursor iterates over content line by line. A line ends in "\n", "\r\n" or the end of the content. A lineFormat
// adds support for "\r" and for encodings other than UTF-8 (text.go).
//
// The buffer grows to fit the longest line, up to slightly more than the limit.
type Cursor struct {
	in  io.Reader
	buf []byte
	// buf[start:pos] is the current record with its line ending; buf[pos:end] is unconsumed input.
	start, pos, end int
	// firstLineEnd is the index just past the line ending of the current record's first line.
	firstLineEnd int
	// bufOffset is the offset of buf[0] in the content.
	bufOffset int64
	// splitEnd is the end of the split; lines that start at or after it belong to other splits.
	splitEnd       int64
	maxRecordBytes int
	// lineCount counts the line endings consumed.
	lineCount int64
	eof       bool
	// inRefusedLine is set while the rest of an overlong line has yet to be skipped; see RefuseLine.
	inRefusedLine bool

	format lineFormat
	// customFormat is set if the lineFormat is not the zero value. The next four fields are used only in that case.
	customFormat bool
	// utf8Text holds the UTF-8 conversion of the current record's first c.convertedBytes bytes.
	utf8Text       []byte
	convertedBytes int
	// linesBeforeRecord and linesThroughFirstLine are the values of lineCount before the current record and after its
	// first line.
	linesBeforeRecord, linesThroughFirstLine int64

	// validatesUTF8 enables UTF-8 validation. The content has been checked up to offset validatedUpTo, and is known to be
	// valid unless mayHaveInvalidUTF8 is set.
	validatesUTF8, mayHaveInvalidUTF8 bool
	validatedUpTo                     int64

	// remainingLineLength, if set, returns the length of the unread rest of the line (longline.go).
	remainingLineLength func(most int) int
	// bufAliased is set if a string aliases buf[:pos], which must then not be modified.
	bufAliased bool
}

// maxLineEndBytes is the size of "\r\n" in UTF-16. The buffer reserves it after the longest line.
const maxLineEndBytes = 4

const bufferBytes = 256 << 10

// TooLongError is the error for a line or multi-line record that exceeds the limit.
type TooLongError struct{ Limit int }

func (e *TooLongError) Error() string {
	return fmt.Sprintf("longer than the limit of %d bytes; raise MaxLineBytes if this is expected", e.Limit)
}

// newCursor returns a cursor over the reader, whose first byte is at the given offset in the content. The buffer
// argument is the initial buffer size.
func newCursor(in io.Reader, offset, stop, buffer int64, limit int) *Cursor {
	limit = min(limit, math.MaxInt-maxLineEndBytes)
	capacity := max(min(buffer, int64(limit)+1), maxLineEndBytes)
	return &Cursor{in: in, buf: make([]byte, capacity), bufOffset: offset, splitEnd: stop, maxRecordBytes: limit}
}

// NextLine advances to the next line and returns it without its line ending. The result is valid until the next call. It
// returns io.EOF at the end of the split. After a *TooLongError, Raw returns a prefix of the line, and Discard or
// RefuseLine skips the rest.
func (c *Cursor) NextLine() ([]byte, error) {
	if c.inRefusedLine {
		if err := c.Discard(); err != nil {
			return nil, err
		}
	}
	c.start = c.pos
	if c.bufOffset+int64(c.start) >= c.splitEnd {
		return nil, io.EOF
	}
	if c.customFormat {
		return c.nextConvertedLine()
	}
	if i := bytes.IndexByte(c.buf[c.pos:c.end], '\n'); i >= 0 && i <= c.maxRecordBytes {
		c.pos += i + 1
		c.lineCount++
		c.firstLineEnd = c.pos
		return trimCR(c.buf[c.start : c.pos-1]), nil
	}
	if err := c.advanceLine(); err != nil {
		return nil, err
	}
	c.firstLineEnd = c.pos
	return c.Raw(), nil
}

// ExtendRecord extends the current record, which Raw returns, by one line. It invalidates earlier results of NextLine and Raw,
// even on error. It returns io.EOF at the end of the content and a *TooLongError beyond the limit; after either, call
// Rewind to continue.
func (c *Cursor) ExtendRecord() error { return c.advanceLine() }

// Rewind goes back to the end of the first line of the current record, so that NextLine returns
// the line after it.
func (c *Cursor) Rewind() {
	if c.customFormat {
		c.lineCount = c.linesThroughFirstLine
	} else {
		c.lineCount -= int64(bytes.Count(c.buf[c.firstLineEnd:c.pos], []byte{'\n'}))
	}
	c.pos = c.firstLineEnd
}

// Raw returns the current record without its last line end. It is valid until the next call
// of NextLine, ExtendRecord or Discard.
func (c *Cursor) Raw() []byte {
	raw := c.buf[c.start:c.pos]
	if c.format.encoding != charset.Auto {
		raw = c.convertToUTF8(raw)
	}
	if n := len(raw); n > 0 && raw[n-1] == '\n' {
		raw = raw[:n-1]
	}
	return trimCR(raw)
}

// LineEnding returns the line end of the current record: "\n", "\r\n", "\r", or "" if it has none.
func (c *Cursor) LineEnding() string {
	raw := c.buf[c.start:c.pos]
	if c.format.encoding != charset.Auto {
		raw = c.convertToUTF8(raw)
	}
	return string(raw[len(c.Raw()):])
}

// Start returns the offset of the current record.
func (c *Cursor) Start() int64 { return c.bufOffset + int64(c.start) }

// Offset returns where the next line starts.
func (c *Cursor) Offset() int64 { return c.bufOffset + int64(c.pos) }

// ReadAhead reads more input and returns the raw bytes from Offset on, and whether they reach the end of the content. It
// serves records that are not line-delimited.
func (c *Cursor) ReadAhead() (b []byte, last bool, err error) {
	err = c.fill()
	return c.buf[c.pos:c.end], c.eof, err
}

// Unread returns the raw bytes from Offset on that are in the buffer. Unlike ReadAhead, it never waits for input.
func (c *Cursor) Unread() []byte { return c.buf[c.pos:c.end] }

// Advance consumes n of the bytes returned by ReadAhead; lines is the number of line endings among them.
func (c *Cursor) Advance(n int, lines int64) {
	c.start, c.pos, c.lineCount, c.linesBeforeRecord = c.pos+n, c.pos+n, c.lineCount+lines, c.lineCount+lines
}

// advanceLine moves pos past the next line end, reading as needed.
func (c *Cursor) advanceLine() error {
	for searchFrom := c.pos; ; {
		at, next := c.format.lineEnd(c.buf[searchFrom:c.end], c.eof)
		if searchFrom+at-c.start > c.maxRecordBytes {
			c.pos = max(c.pos, c.start+c.maxRecordBytes-c.maxRecordBytes%c.format.codeUnitSize())
			return &TooLongError{c.maxRecordBytes}
		}
		if next >= 0 {
			c.pos = searchFrom + next
			c.lineCount++
			return nil
		}
		if c.eof {
			if c.pos == c.end {
				return io.EOF
			}
			c.pos = c.end
			return nil
		}
		searchFrom += at
		moved := c.start
		c.growForLine()
		if err := c.fill(); err != nil {
			return err
		}
		searchFrom -= moved - c.start
	}
}

// fill reads more input into the buffer, keeping the current record.
func (c *Cursor) fill() error {
	if c.end == len(c.buf) {
		c.compactBuffer(0)
	}
	for tries := 0; tries < 100; tries++ {
		n, err := c.in.Read(c.buf[c.end:])
		c.end += n
		c.eof = err == io.EOF
		c.validateUTF8()
		if c.eof {
			return nil
		}
		if err != nil {
			return err
		}
		if n > 0 {
			return nil
		}
	}
	return io.ErrNoProgress
}

// compactBuffer moves the current record to the front of the buffer. If the buffer is smaller than minSize, or if the
// move would free less than half of the buffer, the buffer at least doubles, up to the record size limit. If a string
// aliases the buffer (c.bufAliased), the buffer is replaced, not modified.
func (c *Cursor) compactBuffer(minSize int) {
	to, size := c.buf, len(c.buf)
	if c.bufAliased {
		size = max(bufferBytes, 2*(c.end-c.start))
	} else if c.start < size/2 || minSize > size {
		size *= 2
	}
	if size = max(size, minSize); size >= c.maxRecordBytes && (c.bufAliased || size > len(to)) {
		size = c.maxRecordBytes + maxLineEndBytes
	}
	if c.bufAliased || size > len(to) {
		to, c.bufAliased = make([]byte, size), false
	}
	c.end = copy(to, c.buf[c.start:c.end])
	c.bufOffset += int64(c.start)
	c.pos -= c.start
	c.firstLineEnd -= c.start
	c.start = 0
	c.buf = to
}

// RefuseLine is like Discard after a *TooLongError, but leaves the reading to the next NextLine. The error is then reported
// at once, even if the line never ends. A decoder that emits the error as an element first calls [Input.SkipRefusedLine].
func (c *Cursor) RefuseLine() { c.inRefusedLine = true }

// InRefusedLine reports whether the rest of a refused line is still unread.
func (c *Cursor) InRefusedLine() bool { return c.inRefusedLine }

// Discard skips past the next line ending without buffering the skipped bytes.
func (c *Cursor) Discard() error { return c.discardUpTo(math.MaxInt64) }

// discardUpTo is like Discard, but may stop within the line once it has reached the given offset.
func (c *Cursor) discardUpTo(offset int64) error {
	c.inRefusedLine = false
	if c.bufAliased {
		c.compactBuffer(0)
	}
	for {
		at, next := c.format.lineEnd(c.buf[c.pos:c.end], c.eof)
		if next >= 0 {
			c.pos += next
			c.lineCount++
			return nil
		}
		c.bufOffset += int64(c.pos + at)
		c.end = copy(c.buf, c.buf[c.pos+at:c.end]) // keep a possibly partial line ending
		c.start, c.pos, c.firstLineEnd = 0, 0, 0
		if c.eof || c.bufOffset >= offset {
			return nil
		}
		if err := c.fill(); err != nil {
			return err
		}
	}
}

func trimCR(line []byte) []byte {
	if n := len(line); n > 0 && line[n-1] == '\r' {
		return line[:n-1]
	}
	return line
}
