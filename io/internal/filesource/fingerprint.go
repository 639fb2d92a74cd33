package filesource

import (
	"bufio"
	"bytes"
	"errors"
	"hash/crc32"
	"io"

	"github.com/klauspost/compress/gzip"
	"github.com/klauspost/compress/zstd"

	"github.com/millrace/millrace/io/charset"
	"github.com/millrace/millrace/io/compression"
)

// A fingerprint identifies a prefix of a file's decompressed content. It holds the prefix's length, and the CRC-32C of
// its first and last checksumSampleBytes bytes. A file that matches the fingerprint is assumed to have the same content,
// possibly with more appended, whatever its name and compression.
type fingerprint struct {
	Bytes int64  `json:"bytes"`
	Head  uint32 `json:"head"`
	Tail  uint32 `json:"tail"`
}

func (m fingerprint) headLength() int { return int(min(m.Bytes, checksumSampleBytes)) }

// matchesHead reports whether head starts like the fingerprinted content.
func (m fingerprint) matchesHead(head []byte) bool {
	return len(head) >= m.headLength() && checksum(head[:m.headLength()]) == m.Head
}

// A prefixChecksums holds a one-byte checksum for each prefix of a file's content with length 1, 2, 4, and so on, below
// checksumSampleBytes. A checksum collision is harmless: it only delays the reading of a new file.
type prefixChecksums []byte

func prefixChecksumsOf(head []byte) (s prefixChecksums) {
	for n := 1; n <= len(head) && n < checksumSampleBytes; n *= 2 {
		s = append(s, byte(checksum(head[:n])))
	}
	return s
}

// mayMatch reports whether head may be the beginning of the content.
func (s prefixChecksums) mayMatch(head []byte) bool {
	other := prefixChecksumsOf(head)
	n := min(len(s), len(other))
	return bytes.Equal(s[:n], other[:n])
}

func checksum(b []byte) uint32 { return crc32.Checksum(b, castagnoli) }

// A fileContent is the decompressed content of an open file. Its methods treat corrupt compressed data as the end of
// the content, without an error. The corruption is reported later, when the file's lines are read.
type fileContent struct {
	Handle
	size   int64 // file size before decompression
	format compression.Format
}

// bytesBefore returns the n bytes of content that precede the given end offset. If the content ends before that offset,
// it returns the content's last n bytes. The second result is the offset just after the returned bytes.
func (c fileContent) bytesBefore(end int64, n int) (last []byte, actualEnd int64, err error) {
	if c.format == compression.None {
		end = min(end, c.size)
		last = make([]byte, min(end, int64(n)))
		from := end - int64(len(last))
		k, err := c.ReadAt(last, from)
		if err == io.EOF {
			err = nil
		}
		return last[:k], from + int64(k), err
	}
	last, actualEnd, _, err = c.decompress(end, n)
	return last, actualEnd, err
}

// decompress is like bytesBefore for a compressed file. The third result is the error that stopped the decompressor,
// which is io.EOF at the end of intact data.
func (c fileContent) decompress(end int64, n int) (last []byte, actualEnd int64, stop, failure error) {
	tail := tailWriter{limit: n}
	stop, failure = c.decompressTo(&tail, end)
	return tail.last, tail.written, stop, failure
}

// A tailWriter keeps the last bytes that are written to it.
type tailWriter struct {
	limit   int
	last    []byte
	written int64
}

func (w *tailWriter) Write(p []byte) (int, error) {
	w.written += int64(len(p))
	w.last = append(w.last, p[max(0, len(p)-w.limit):]...)
	w.last = w.last[:copy(w.last, w.last[max(0, len(w.last)-w.limit):])]
	return len(p), nil
}

// decompressTo writes the content before the given offset to w, which must not fail. Its errors are those of decompress.
func (c fileContent) decompressTo(w io.Writer, end int64) (stop, failure error) {
	stored := &rawFileReader{file: c.Handle, size: c.size}
	var z io.Reader
	var err error
	if c.format == compression.Gzip {
		z, err = gzip.NewReader(stored)
	} else {
		var d *zstd.Decoder
		if d, err = zstd.NewReader(bufio.NewReader(stored), zstd.WithDecoderConcurrency(1), zstd.WithDecoderMaxWindow(maxZstdWindowBytes)); err == nil {
			defer d.Close()
		}
		z = d
	}
	buf := make([]byte, min(end, 64<<10))
	for done := int64(0); err == nil && done < end; {
		var k int
		k, err = z.Read(buf[:min(int64(len(buf)), end-done)])
		done += int64(k)
		w.Write(buf[:k])
	}
	return err, stored.err
}

func (c fileContent) readHead() ([]byte, error) {
	head, _, err := c.bytesBefore(checksumSampleBytes, checksumSampleBytes)
	return head, err
}

// fingerprintPrefix returns the fingerprint of the first n bytes, or of all bytes if there are fewer.
func (c fileContent) fingerprintPrefix(n int64) (fingerprint, error) {
	tail, actualEnd, err := c.bytesBefore(n, checksumSampleBytes)
	head := tail
	if err == nil && actualEnd > checksumSampleBytes {
		head, err = c.readHead()
	}
	return fingerprint{actualEnd, checksum(head), checksum(tail)}, err
}

func (c fileContent) matchesFingerprint(m fingerprint) (bool, error) {
	now, err := c.fingerprintPrefix(m.Bytes)
	return now == m, err
}

// lastLineEnd returns the offset after the last line ending of an uncompressed file. It searches only after the given
// offset, and returns that offset if it finds no line ending.
func (c fileContent) lastLineEnd(from int64, text Text) (int64, error) {
	head, err := c.readHead()
	if err != nil {
		return 0, err
	}
	f, _ := text.detectEncoding(head)
	unit := f.codeUnitSize()
	cr := text.LineEnd == charset.CR
	// Detect CR line endings only once the file has at least sniffBytes bytes, because a "\n" may still be appended to a
	// shorter file.
	if text.detectsCR() && c.size >= sniffBytes && bytes.IndexByte(head, '\n') < 0 {
		if head, _, err = c.bytesBefore(sniffBytes, sniffBytes); err != nil {
			return 0, err
		}
		cr = hasOnlyCRLineEnds(f.encoding.AppendUTF8(nil, head))
	}
	for end := c.size / int64(unit) * int64(unit); end > from; end -= checksumSampleBytes {
		b, actualEnd, err := c.bytesBefore(end, checksumSampleBytes)
		if err != nil {
			return 0, err
		}
		if actualEnd != end {
			return 0, errChangedSinceScan
		}
		for i := len(b) - unit; i >= 0; i -= unit {
			at := end - int64(len(b)-i-unit)
			// A final "\r" may still be followed by "\n".
			if u := f.firstCodeUnit(b[i:]); at > from && (u == '\n' || u == '\r' && cr && at+int64(unit) <= c.size) {
				return at, nil
			}
		}
	}
	return from, nil
}

// errChangedSinceScan reports that a file has changed since the last scan.
var errChangedSinceScan = errors.New("the file has changed since the last scan")

// A liveFile is an open file that may change while it is read. A read is valid only if the file still matches its
// fingerprint. Checking the size is not enough, because a truncated file may have grown again.
type liveFile struct {
	fileContent
	expectedFingerprint fingerprint
	// digest is the tracked file's digest, which reading extends.
	digest *digest
	// mayGrow is set unless the file is known to be complete.
	mayGrow bool
	// ioErr is the last I/O error, as opposed to a decoding error.
	ioErr error
}

func (l *liveFile) ReadAt(p []byte, at int64) (int, error) {
	n, err := l.fileContent.ReadAt(p, at)
	if n == len(p) {
		err = nil
	}
	if err == io.EOF && at+int64(n) < l.size {
		err = errChangedSinceScan
	}
	if (err == nil || err == io.EOF) && l.format == compression.None {
		if matches, e := l.matchesFingerprint(l.expectedFingerprint); e != nil {
			err = e
		} else if !matches {
			err = errChangedSinceScan
		}
	}
	if err != nil && err != io.EOF {
		l.ioErr = err
		return 0, err
	}
	return n, err
}

// Close does nothing: several streams read a live file, and the follower closes it.
func (l *liveFile) Close() error { return nil }
