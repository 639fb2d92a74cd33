package filesource

import (
	"bytes"
	"fmt"
	"io"
	"math"

	"github.com/millrace/millrace/io/charset"
)

// A Cursor walks over content line by line. A line ends in "\n" or "\r\n", or
// where the content does. A form adds "\r", and other encodings than UTF-8 (text.go).
//
// Its buffer grows to the longest line, and at most to a little over the limit.
type Cursor struct {
	in  io.Reader
	buf []byte
	// buf[start:pos] is the current record with its line end, buf[pos:end] was
	// read and not looked at.
	start, pos, end int
	// first is where the first line of the current record ends, past its line end.
	first int
	// base is the offset of buf[0] in the content.
	base int64
	// stop is the end of the split: lines that start there or later belong to others.
	stop  int64
	limit int
	// lines counts the line ends that were passed.
	lines int64
	eof   bool

	form form
	// unusual says that form is not the zero one. The next four fields are in use only then.
	unusual bool
	// text has the first converted bytes of the current record, as UTF-8.
	text      []byte
	converted int
	// What lines was before the current record, and after its first line.
	linesBefore, linesAtFirst int64

	// With checks, the content is UTF-8 up to the offset checked, unless it is doubtful.
	checks, doubtful bool
	checked          int64

	// measure, if set, counts the bytes of the line that are not read yet (longline.go).
	measure func(most int) int
	// shared says that a string has some of buf[:pos], so that must not be written to.
	shared bool
}

// longestEnd is the size of "\r\n" in UTF-16. A buffer has room for it behind the longest line.
const longestEnd = 4

const bufferBytes = 256 << 10

// TooLong is the error for a line, or a record of lines, beyond the limit.
type TooLong struct{ Limit int }

func (e *TooLong) Error() string {
	return fmt.Sprintf("it is longer than the limit of %d bytes; raise MaxLineBytes if it is meant to be", e.Limit)
}

// newCursor returns a cursor over in, whose first byte is at offset. buffer is the size of
// its buffer at first.
func newCursor(in io.Reader, offset, stop, buffer int64, limit int) *Cursor {
	limit = min(limit, math.MaxInt-longestEnd)
	room := max(min(buffer, int64(limit)+1), longestEnd)
	return &Cursor{in: in, buf: make([]byte, room), base: offset, stop: stop, limit: limit}
}

// Line moves to the next line, and returns it without its line end. It is valid until the
// next call. The error is io.EOF at the end of the split. After a *TooLong, Raw returns the
// beginning of the line, and Discard moves past the rest.
func (c *Cursor) Line() ([]byte, error) {
	c.start = c.pos
	if c.base+int64(c.start) >= c.stop {
		return nil, io.EOF
	}
	if c.unusual {
		return c.convertedLine()
	}
	if i := bytes.IndexByte(c.buf[c.pos:c.end], '\n'); i >= 0 && i <= c.limit {
		c.pos += i + 1
		c.lines++
		c.first = c.pos
		return chomp(c.buf[c.start : c.pos-1]), nil
	}
	if err := c.advance(); err != nil {
		return nil, err
	}
	c.first = c.pos
	return c.Raw(), nil
}

// More adds a line to the current record, which Raw returns. What Line or Raw returned
// before is no longer valid, even after an error. The error is io.EOF at the end of the
// content, and a *TooLong beyond the limit. After either, call Rewind to go on.
func (c *Cursor) More() error { return c.advance() }

// Rewind goes back to the end of the first line of the current record, so that Line returns
// the line after it.
func (c *Cursor) Rewind() {
	if c.unusual {
		c.lines = c.linesAtFirst
	} else {
		c.lines -= int64(bytes.Count(c.buf[c.first:c.pos], []byte{'\n'}))
	}
	c.pos = c.first
}

// Raw returns the current record without its last line end. It is valid until the next call
// of Line, More or Discard.
func (c *Cursor) Raw() []byte {
	raw := c.buf[c.start:c.pos]
	if c.form.encoding != charset.Auto {
		raw = c.convert(raw)
	}
	if n := len(raw); n > 0 && raw[n-1] == '\n' {
		raw = raw[:n-1]
	}
	return chomp(raw)
}

// Ending returns the line end of the current record: "\n", "\r\n", "\r", or "" if it has none.
func (c *Cursor) Ending() string {
	raw := c.buf[c.start:c.pos]
	if c.form.encoding != charset.Auto {
		raw = c.convert(raw)
	}
	return string(raw[len(c.Raw()):])
}

// Start returns the offset of the current record.
func (c *Cursor) Start() int64 { return c.base + int64(c.start) }

// Offset returns where the next line starts.
func (c *Cursor) Offset() int64 { return c.base + int64(c.pos) }

// Ahead reads more, and returns the stored bytes from Offset on, and whether they are the last. It is for records that are no lines.
func (c *Cursor) Ahead() (b []byte, last bool, err error) {
	err = c.fill()
	return c.buf[c.pos:c.end], c.eof, err
}

// Pass moves past n of the bytes that Ahead has returned, which have so many line ends.
func (c *Cursor) Pass(n int, lines int64) {
	c.start, c.pos, c.lines, c.linesBefore = c.pos+n, c.pos+n, c.lines+lines, c.lines+lines
}

// advance moves pos past the next line end, reading as needed.
func (c *Cursor) advance() error {
	for seen := c.pos; ; {
		at, next := c.form.lineEnd(c.buf[seen:c.end], c.eof)
		if seen+at-c.start > c.limit {
			c.pos = max(c.pos, c.start+c.limit-c.limit%c.form.unit())
			return &TooLong{c.limit}
		}
		if next >= 0 {
			c.pos = seen + next
			c.lines++
			return nil
		}
		if c.eof {
			if c.pos == c.end {
				return io.EOF
			}
			c.pos = c.end
			return nil
		}
		seen += at
		moved := c.start
		c.roomForLine()
		if err := c.fill(); err != nil {
			return err
		}
		seen -= moved - c.start
	}
}

// fill reads more, keeping the current record.
func (c *Cursor) fill() error {
	if c.end == len(c.buf) {
		c.makeRoom(0)
	}
	for tries := 0; tries < 100; tries++ {
		n, err := c.in.Read(c.buf[c.end:])
		c.end += n
		c.eof = err == io.EOF
		c.check()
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

// makeRoom moves the current record to the front of the buffer. If that gains less than
// half of the buffer, or it has less than least bytes, it doubles or more, up to what the limit needs.
// A shared buffer is left to its string.
func (c *Cursor) makeRoom(least int) {
	to, size := c.buf, len(c.buf)
	if c.shared {
		size = max(bufferBytes, 2*(c.end-c.start))
	} else if c.start < size/2 || least > size {
		size *= 2
	}
	if size = max(size, least); size >= c.limit && (c.shared || size > len(to)) {
		size = c.limit + longestEnd
	}
	if c.shared || size > len(to) {
		to, c.shared = make([]byte, size), false
	}
	c.end = copy(to, c.buf[c.start:c.end])
	c.base += int64(c.start)
	c.pos -= c.start
	c.first -= c.start
	c.start = 0
	c.buf = to
}

// Discard moves past the next line end, and keeps nothing of what is before it.
func (c *Cursor) Discard() error {
	if c.shared {
		c.makeRoom(0)
	}
	for {
		at, next := c.form.lineEnd(c.buf[c.pos:c.end], c.eof)
		if next >= 0 {
			c.pos += next
			c.lines++
			return nil
		}
		c.base += int64(c.pos + at)
		c.end = copy(c.buf, c.buf[c.pos+at:c.end]) // what may be the beginning of a line end
		c.start, c.pos, c.first = 0, 0, 0
		if c.eof {
			return nil
		}
		if err := c.fill(); err != nil {
			return err
		}
	}
}

func chomp(line []byte) []byte {
	if n := len(line); n > 0 && line[n-1] == '\r' {
		return line[:n-1]
	}
	return line
}
