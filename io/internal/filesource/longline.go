package filesource

import (
	"bytes"
	"unsafe"
)

// A buffer that doubles leaves as much behind as it has, and a string of the line takes that once more. This file spares
// both for lines that need a raised limit.

// measureFrom is how much of a record is read before the rest of its line is measured.
const measureFrom = 1 << 20

// roomForLine makes room in a full buffer for all the rest of the line, if that can be measured.
func (c *Cursor) roomForLine() {
	if has := c.end - c.start; c.measure != nil && c.end == len(c.buf) && has >= measureFrom {
		// With room to spare, the end of the content is found without another buffer.
		c.makeRoom(has + c.measure(c.limit-has) + longestEnd)
	}
}

// restOfLine counts the bytes up to the next "\n", or about most, and does not move. An error only ends the count:
// the read that follows reports it.
func (b *storedBytes) restOfLine(most int) (n int) {
	ahead, buf := storedBytes{file: b.file, at: b.at, size: b.size}, make([]byte, bufferBytes)
	for n < most {
		k, err := ahead.Read(buf)
		if i := bytes.IndexByte(buf[:k], '\n'); i >= 0 {
			return n + i
		}
		if n += k; err != nil {
			break
		}
	}
	return n
}

// Keep returns the result of the last call of Line as a string. The caller must not change line afterwards.
func (c *Cursor) Keep(line []byte) string {
	if len(line) <= DefaultMaxLineBytes {
		return string(line)
	}
	return c.share(line)
}

// share copies line only if it was converted, or would hold on to a buffer of more than twice its size.
func (c *Cursor) share(line []byte) string {
	if &line[0] != &c.buf[c.start] || len(line) < len(c.buf)/2 {
		return string(line)
	}
	c.shared = true
	return unsafe.String(&line[0], len(line))
}
