package filesource

import (
	"bufio"
	"bytes"
	"encoding/binary"
	"fmt"
	"io"

	"github.com/klauspost/compress/gzip"
	"github.com/klauspost/compress/zstd"
)

// A trailingDataError reports extraneous bytes after the compressed data. It holds the offset of the first such byte.
type trailingDataError struct{ offset int64 }

func (e *trailingDataError) Error() string {
	return fmt.Sprintf("trailing data from byte %d on", e.offset)
}

// A gzipMemberReader reads concatenated gzip members. Like gunzip and unlike [gzip.Reader], it accepts trailing
// zeros, as left by tape and block padding.
type gzipMemberReader struct {
	raw          *rawFileReader
	in           *bufio.Reader
	decompressor *gzip.Reader
	err          error // the error from moving to the next gzip member
}

func newGzipMemberReader(stored *rawFileReader) (*gzipMemberReader, error) {
	in := bufio.NewReaderSize(stored, 64<<10)
	z, err := gzip.NewReader(in)
	if err != nil {
		return nil, err
	}
	z.Multistream(false)
	return &gzipMemberReader{raw: stored, in: in, decompressor: z}, nil
}

func (m *gzipMemberReader) Read(p []byte) (int, error) {
	for m.err == nil {
		n, err := m.decompressor.Read(p)
		if err == io.EOF {
			m.err = m.next()
			err = nil
		}
		if n > 0 || err != nil {
			return n, err
		}
	}
	return 0, m.err
}

// next moves to the next gzip member. The error is io.EOF if there is none.
func (m *gzipMemberReader) next() error {
	at := m.raw.offset - int64(m.in.Buffered())
	magic := []byte{0x1f, 0x8b, 0x08}
	head, err := m.in.Peek(len(magic))
	switch {
	case len(head) == 0:
		return err
	case err != nil && err != io.EOF:
		return err
	case bytes.Equal(head, magic):
		if err := m.decompressor.Reset(m.in); err != nil {
			return eofToUnexpected(err)
		}
		m.decompressor.Multistream(false)
		return nil
	case bytes.HasPrefix(magic, head):
		return io.ErrUnexpectedEOF
	}
	for {
		c, err := m.in.ReadByte()
		if err != nil {
			return err
		}
		if c != 0 {
			return &trailingDataError{at}
		}
	}
}

func eofToUnexpected(err error) error {
	if err == io.EOF {
		return io.ErrUnexpectedEOF
	}
	return err
}

// zstdFramesEnd walks the Zstandard frames of a file of the given size. If other data follows them, it returns that
// data's offset and true.
func zstdFramesEnd(stored io.ReaderAt, size int64) (end int64, ok bool) {
	for at := int64(0); at < size; {
		head := make([]byte, min(size-at, zstd.HeaderMaxSize))
		if _, err := stored.ReadAt(head, at); err != nil {
			return 0, false
		}
		if !startsZstdFrame(head) {
			return at, at > 0
		}
		var h zstd.Header
		if h.Decode(head) != nil {
			return 0, false
		}
		at += int64(h.HeaderSize)
		if h.Skippable {
			at += int64(h.SkippableSize)
			continue
		}
		var complete bool
		if at, complete = zstdBlocksEnd(stored, at); !complete {
			return 0, false
		}
		if h.HasCheckSum {
			at += 4
		}
	}
	return 0, false
}

// startsZstdFrame reports whether head starts a frame. head may be shorter than a frame header.
func startsZstdFrame(head []byte) bool {
	magic, skippable := []byte{0x28, 0xb5, 0x2f, 0xfd}, []byte{0x2a, 0x4d, 0x18}
	n := min(len(head), len(magic))
	return bytes.Equal(head[:n], magic[:n]) || head[0]&0xf0 == 0x50 && bytes.Equal(head[1:n], skippable[:n-1])
}

// zstdBlocksEnd returns the end of the Zstandard blocks that start at the given offset; complete is false if they
// are truncated.
func zstdBlocksEnd(stored io.ReaderAt, at int64) (end int64, complete bool) {
	for {
		var header [4]byte
		if _, err := stored.ReadAt(header[:3], at); err != nil {
			return 0, false
		}
		n := binary.LittleEndian.Uint32(header[:])
		size := int64(n >> 3)
		if n>>1&3 == 1 { // RLE block
			size = 1
		}
		at += 3 + size
		if n&1 != 0 {
			return at, true
		}
	}
}
