package filesource

import (
	"bytes"
	"cmp"
	"context"
	"io"

	"github.com/millrace/millrace/io/charset"
	"github.com/millrace/millrace/io/compression"
)

// A file may contain NUL bytes that were never written as data. They appear at the end if a copying tool preallocated
// the file. They appear at the start if the file was truncated while a writer had it open without append mode.

// trailingNULsOffset returns the offset of the trailing NULs of an uncompressed file. It uses binary search, because the
// NULs may span gigabytes and every scan needs the offset.
func (c fileContent) trailingNULsOffset() (int64, error) {
	written, blank := int64(0), c.size // the result lies in [written, blank]
	for end := blank; written < blank; end = min(blank, written+(blank-written)/2+checksumSampleBytes) {
		b, actualEnd, err := c.bytesBefore(end, checksumSampleBytes)
		if err != nil || actualEnd != end {
			return 0, cmp.Or(err, errChangedSinceScan)
		}
		from := end - int64(len(b))
		switch n := len(bytes.TrimRight(b, "\x00")); {
		case n == 0:
			blank = from
		case n < len(b):
			return from + int64(n), nil
		default:
			written = end
		}
	}
	return blank, nil
}

// codeUnitSize returns the code unit size of a file that starts with head.
func (f *fileFollower) codeUnitSize(head []byte) int64 {
	stored, _ := f.files.Options.Text.detectEncoding(head)
	return int64(stored.codeUnitSize())
}

// hideTrailingNULs hides the open file's trailing NULs until the file is complete, after which they count as content.
func (f *fileFollower) hideTrailingNULs(e *trackedFile, head []byte) (fileContent, error) {
	file := f.readSession.file
	c := file.fileContent
	if e.NULs == 0 {
		return c, nil
	}
	if file.mayGrow {
		unit := f.codeUnitSize(head) // in UTF-16, a NUL may be half of the last character
		c.size = min(c.size, (e.Size-e.NULs+unit-1)/unit*unit)
		return c, nil
	}
	m, err := c.fingerprintPrefix(e.Size)
	if err != nil {
		return c, err
	}
	// A file may be filled in without its modification time changing.
	if end, err := c.trailingNULsOffset(); err != nil || end > e.Size-e.NULs {
		return c, cmp.Or(err, errChangedSinceScan)
	}
	if matches, err := c.matchesFingerprint(e.Mark); err != nil || !matches {
		return c, cmp.Or(err, errChangedSinceScan)
	}
	e.Mark, e.NULs, file.expectedFingerprint = m, 0, m
	return c, nil
}

// hasLeadingNULs reports whether head starts with more NULs than any character contains.
func hasLeadingNULs(head []byte) bool { return bytes.HasPrefix(head, []byte{0, 0, 0, 0}) }

// skipLeadingNULs skips the leading NULs of the content, unless the content consists only of NULs. The last argument is
// the number of leading NULs found when the file was last opened, or 0 if unknown. The method must be called before s
// is read.
func (s *contentStream) skipLeadingNULs(ctx context.Context, text Text, known int64) (err error) {
	if text.Encoding == charset.Bytes || !hasLeadingNULs(s.peekHead(4)) {
		return nil
	}
	buf := make([]byte, bufferBytes)
	if s.leadingNULCount = known; known == 0 || s.file.Format == compression.None && known > s.file.Size {
		if s.leadingNULCount, err = s.file.leadingNULs(ctx, buf); err != nil {
			return err
		}
		unit := int64(lineFormat{encoding: text.Encoding}.codeUnitSize())
		s.leadingNULCount = s.leadingNULCount / unit * unit
	}
	if s.file.Format == compression.None {
		s.raw.offset = max(s.raw.offset, s.leadingNULCount)
		return nil
	}
	return s.skip(ctx, s.leadingNULCount, buf)
}

// leadingNULs returns the offset of the first byte of content that is not NUL, or 0 if there is none.
func (f File) leadingNULs(ctx context.Context, buf []byte) (int64, error) {
	s, err := f.open(0)
	if err != nil {
		return 0, err
	}
	defer s.close()
	for at := int64(0); ctx.Err() == nil; {
		n, err := s.Read(buf)
		if bytes.Count(buf[:n], []byte{0}) < n {
			return at + int64(n-len(bytes.TrimLeft(buf[:n], "\x00"))), nil
		}
		if at += int64(n); err == io.EOF {
			return 0, nil
		} else if err != nil {
			return 0, err
		}
	}
	return 0, ctx.Err()
}
