package filesource

import (
	"bytes"
	"unsafe"
)

// Reading a very long line normally has two costs: doubling the buffer leaves garbage as large as the buffer, and
// converting the line to a string copies the line. The code in this file avoids both costs for lines longer than
// DefaultMaxLineBytes.

// lookaheadThresholdBytes is the record size above which the cursor looks ahead for the line's end before it grows the buffer.
const lookaheadThresholdBytes = 1 << 20

// growForLine grows a full buffer to fit the rest of the line, if its length can be measured.
func (c *Cursor) growForLine() {
	if buffered := c.end - c.start; c.remainingLineLength != nil && c.end == len(c.buf) && buffered >= lookaheadThresholdBytes {
		// The spare capacity lets the cursor detect the end of the content without growing again.
		c.compactBuffer(buffered + c.remainingLineLength(c.maxRecordBytes-buffered) + maxLineEndBytes)
	}
}

// remainingLineLength counts the bytes up to the next "\n", without advancing. The limit is approximate.
// An error just ends the count; the following read reports it.
func (b *rawFileReader) remainingLineLength(limit int) (n int) {
	lookahead, buf := rawFileReader{file: b.file, offset: b.offset, size: b.size}, make([]byte, bufferBytes)
	for n < limit {
		k, err := lookahead.Read(buf)
		if i := bytes.IndexByte(buf[:k], '\n'); i >= 0 {
			return n + i
		}
		if n += k; err != nil {
			break
		}
	}
	return n
}

// LineString returns the result of the last call of NextLine as a string. The caller must not change line afterwards.
func (c *Cursor) LineString(line []byte) string {
	if len(line) <= DefaultMaxLineBytes {
		return string(line)
	}
	return c.aliasAsString(line)
}

// aliasAsString returns line as a string that aliases the buffer. It copies only if line was converted or would pin a buffer
// more than twice its size.
func (c *Cursor) aliasAsString(line []byte) string {
	if &line[0] != &c.buf[c.start] || len(line) < len(c.buf)/2 {
		return string(line)
	}
	c.bufAliased = true
	return unsafe.String(&line[0], len(line))
}
