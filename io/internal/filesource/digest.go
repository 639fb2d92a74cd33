package filesource

import (
	"cmp"
	"hash/crc32"
	"io"

	"github.com/millrace/millrace/internal/warncode"
	"github.com/millrace/millrace/io/compression"
)

// A fingerprint is cheap to compare, but omits the middle of a file. A digest covers every byte that has been read. It is
// computed during reading, and compared only if a write may have been more than an append.

// maxBytesComparedAfterGrowth limits the content that is read again whenever a local file grows. Without a limit, every
// scan would read every active log completely.
const maxBytesComparedAfterGrowth = 256 << 10

// A digest is the CRC-32C of a prefix of a file's decompressed content.
type digest struct {
	Bytes int64  `json:"bytes"`
	Sum   uint32 `json:"sum"`
}

// Write appends content to the prefix.
func (d *digest) Write(p []byte) (int, error) {
	d.Bytes += int64(len(p))
	d.Sum = crc32.Update(d.Sum, castagnoli, p)
	return len(p), nil
}

// extendDigest returns the digest of the first end bytes, or of all bytes if there are fewer. It continues d if possible.
func (c fileContent) extendDigest(d digest, end int64) (digest, error) {
	if c.format != compression.None {
		d = digest{}
		_, failure := c.decompressTo(&d, end)
		return d, failure
	}
	if d.Bytes > end {
		d = digest{}
	}
	rest := io.NewSectionReader(c.Handle, d.Bytes, max(min(end, c.size)-d.Bytes, 0))
	_, err := io.Copy(&d, rest)
	return d, err
}

// recordRead adds the content p, which was read at the given offset, to the file's digest.
func (l *liveFile) recordRead(p []byte, at int64) error {
	// Reading skips leading NULs, and the positions of older releases have no digest.
	if err := l.digestUpTo(at); err != nil {
		return err
	}
	if known := l.digest.Bytes - at; known < int64(len(p)) {
		l.digest.Write(p[known:])
	}
	return nil
}

// digestUpTo reads the content that the file's digest lacks before the given offset.
func (l *liveFile) digestUpTo(end int64) error {
	if l.digest.Bytes >= end {
		return nil
	}
	d, err := l.extendDigest(*l.digest, end)
	if err != nil {
		l.ioErr = err
		return err
	}

	// The file may have been truncated meanwhile.
	if matches, err := l.matchesFingerprint(l.expectedFingerprint); err != nil || !matches || d.Bytes < end {
		l.ioErr = cmp.Or(err, errChangedSinceScan)
		return l.ioErr
	}
	*l.digest = d
	return nil
}

// keepsReadContent reports whether s, which matches the fingerprint of e, also has the other bytes that were read from e.
func (l *directoryScan) keepsReadContent(e *trackedFile, s *scannedFile, c fileContent) (bool, error) {
	// Rotation does not edit its copies.
	isSameFile := s.ID == string(e.ID)
	if e.isUnchanged(s.Info) || !isSameFile && s.Path != string(e.Path) {
		return true, nil
	}

	// An edited file is examined by every scan until the job fails, but is read only once.
	if s.Info == e.editedVersion {
		return false, nil
	}

	hasGrown := s.sizeWithoutTrailingNULs > e.Size-e.NULs
	if isSameFile && hasGrown && !l.store.isRemote() && e.Digest.Bytes > maxBytesComparedAfterGrowth {
		if !l.files.hasLoggedGrowth.Swap(true) {
			l.log.Info("a large file has grown; only its new lines are read, so an edit of the same length in earlier lines is not detected", "file", s.Path)
		}
		return true, nil
	}

	d, err := c.extendDigest(digest{}, e.Digest.Bytes)
	if err != nil {
		return false, err
	}
	if d != e.Digest {
		e.editedVersion = s.Info
		return false, nil
	}
	if !hasGrown && !e.Aside && l.lacksDigest(e) {
		l.warn(warncode.FileRewritten, s.ID, "a file was written again with the same size, beginning and end; it is not read again, and there is no checksum to detect an edit in between",
			"file", s.Path, "to do", "if the file was edited, write the corrections to a new file")
	}
	return true, nil
}

// lacksDigest reports whether neither the fingerprint nor the digest covers some rows that were emitted. That is so if an
// older release emitted them, and for a Parquet object, of which only the selected columns are downloaded.
func (l *directoryScan) lacksDigest(e *trackedFile) bool {
	if e.Mark.Bytes <= 2*checksumSampleBytes {
		return false
	}
	if l.files.Options.Rows { // offsets are not byte positions
		return e.Line > 0 && e.Digest.Bytes == 0
	}
	return e.Offset > max(e.Digest.Bytes, checksumSampleBytes)
}
