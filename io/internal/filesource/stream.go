package filesource

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"

	"github.com/klauspost/compress/zstd"

	"github.com/millrace/millrace/io/compression"
)

// maxZstdWindowBytes limits the memory that a Zstandard frame may request. It matches the zstd command's default.
const maxZstdWindowBytes = 128 << 20

// A contentStream reads a file's decompressed content from some offset.
type contentStream struct {
	file            File
	raw             rawFileReader
	content         io.Reader
	releaseDecoder  func() // releases the decoder
	leadingNULCount int64  // the number of leading NULs that were skipped
	decompressed    int64  // the content offset in a followed compressed file
	// peeked is content buffered by peekHead but not yet returned by Read, and peekErr is the error that followed it.
	peeked  []byte
	peekErr error
}

// open opens the content of f at offset. Compressed files ignore offset and open at the start; use skip to advance.
func (f File) open(offset int64) (*contentStream, error) {
	file, written, err := f.reopen()
	if err != nil {
		return nil, err
	}
	s := &contentStream{file: f, raw: rawFileReader{file: file, size: f.Size, checkUnchanged: func() error { return f.checkUnchanged(file, written) }}, releaseDecoder: func() {}}
	switch f.Format {
	case compression.Gzip:
		z, err := newGzipMemberReader(&s.raw)
		if err != nil {
			file.Close()
			return nil, s.corruptionError(err)
		}
		s.content = z
	case compression.Zstd:
		// Decode without background goroutines; parallelism comes from reading several splits.
		z, err := zstd.NewReader(bufio.NewReaderSize(&s.raw, 64<<10),
			zstd.WithDecoderConcurrency(1), zstd.WithDecoderMaxWindow(maxZstdWindowBytes))
		if err != nil {
			file.Close()
			return nil, s.corruptionError(err)
		}
		s.content, s.releaseDecoder = z, z.Close
	default:
		s.raw.offset = offset
		s.content = &s.raw
	}
	return s, nil
}

// skip discards the next n bytes of content, using buf as scratch space.
func (s *contentStream) skip(ctx context.Context, n int64, buf []byte) error {
	for done := int64(0); done < n; {
		if err := ctx.Err(); err != nil {
			return err
		}
		k, err := s.Read(buf[:min(int64(len(buf)), n-done)])
		done += int64(k)
		if err == io.EOF && done < n {
			return changedErrorf("%s has %d bytes of content, but the position is at %d: the file has changed; restore the old file, or start without the checkpoint", s.file.Path, done, n)
		}
		if err != nil && err != io.EOF {
			return err
		}
	}
	return nil
}

func (s *contentStream) Read(p []byte) (int, error) {
	if len(s.peeked) > 0 {
		n := copy(p, s.peeked)
		s.peeked = s.peeked[n:]
		return n, nil
	}
	if s.peekErr != nil {
		return 0, s.peekErr
	}
	return s.read(p)
}

func (s *contentStream) read(p []byte) (int, error) {
	n, err := s.content.Read(p)
	if n > 0 && s.file.live != nil {
		end := s.raw.offset
		if s.file.Format != compression.None {
			s.decompressed += int64(n)
			end = s.decompressed
		}
		if err := s.file.live.recordRead(p[:n], end-int64(n)); err != nil {
			return 0, err
		}
		return n, nil // return the data before the corruption; the error will recur
	}
	if err != nil && err != io.EOF {
		err = s.corruptionError(err)
	}
	return n, err
}

// corruptionError adds the location of the corruption to a decompression error.
func (s *contentStream) corruptionError(err error) error {
	if s.file.Format == compression.None || s.raw.err != nil {
		return err
	}
	if s.file.Format == compression.Zstd {
		if end, ok := zstdFramesEnd(s.raw.file, s.file.Size); ok {
			err = &trailingDataError{end}
		}
	}
	var trailing *trailingDataError
	if errors.As(err, &trailing) {
		return fmt.Errorf("%s has trailing data: the %d bytes from byte %d on are not %v data; remove them, or fetch or write the file again", s.file.Path, s.file.Size-trailing.offset, trailing.offset, s.file.Format)
	}
	at := fmt.Sprintf("near byte %d of %d", s.raw.offset, s.file.Size)
	switch {
	case errors.Is(err, io.ErrUnexpectedEOF), err == io.EOF:
		return fmt.Errorf("%s is truncated: its %v data ends unexpectedly at byte %d; fetch or write the file again", s.file.Path, s.file.Format, s.file.Size)
	case errors.Is(err, zstd.ErrWindowSizeExceeded):
		return fmt.Errorf("%s: %w %s: the frame needs a window of more than %d MiB; compress it without --ultra or --long", s.file.Path, err, at, maxZstdWindowBytes>>20)
	}
	return fmt.Errorf("%s is corrupt: invalid %v data %s: %w; fetch or write the file again", s.file.Path, s.file.Format, at, err)
}

func (s *contentStream) close() error {
	s.releaseDecoder()
	return s.raw.file.Close()
}

// rawFileReader reads a file's raw bytes sequentially, without decompressing them, up to a fixed size.
type rawFileReader struct {
	file         Handle
	offset, size int64
	err          error
	// checkUnchanged, if set, is called at the end of the file to verify that the file is unchanged. Its error is
	// returned instead of io.EOF, because the last line of a changed file may be incomplete.
	checkUnchanged func() error
}

func (b *rawFileReader) Read(p []byte) (int, error) {
	if b.offset >= b.size {
		if b.checkUnchanged != nil && b.err == nil {
			b.err = b.checkUnchanged()
		}
		if b.err != nil {
			return 0, b.err
		}
		return 0, io.EOF
	}
	n, err := b.file.ReadAt(p[:min(int64(len(p)), b.size-b.offset)], b.offset)
	b.offset += int64(n)
	if n > 0 {
		return n, nil
	}
	if err == io.EOF {
		err = fmt.Errorf("%s shrank while it was being read: expected %d bytes, but it ends at byte %d; files must not change while a job runs", b.file.Name(), b.size, b.offset)
	}
	b.err = err
	return 0, err
}
