package filesource

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"io/fs"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/millrace/millrace/io/compression"
	"github.com/millrace/millrace/io/internal/wording"
	"github.com/millrace/millrace/model/source"
)

// A File is a snapshot of a file's identity at split planning. It is stored in each split position, so that a resuming
// reader can detect changes.
type File struct {
	Path string
	// Size is the number of bytes as stored.
	Size int64
	// Head and Tail are the CRC-32C of the first and last checksumSampleBytes bytes.
	Head, Tail uint32
	// Modified is the modification time in Unix nanoseconds, or 0 if unknown. It detects changes in the bytes that Head
	// and Tail do not cover. Copying a file changes this time too, so the error for a mismatch explains how to restore
	// the original time.
	Modified int64
	// Format is the compression format; never Auto.
	Format compression.Format
	// live is the open file if the source follows the file as it grows, and nil otherwise. Size is then the readable length.
	live *liveFile
	// from is the file's store; nil means the local disk.
	from store
}

func (f File) store() store { return cmp.Or(f.from, store(diskStore{})) }

const checksumSampleBytes = 4096

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

func readFileIdentity(from store, path string, as compression.Format) (File, error) {
	f, err := from.open(path)
	if err != nil {
		return File{}, err
	}
	defer f.Close()
	file, err := identityOfHandle(f, as)
	if from.isRemote() {
		file.from = from
	}
	return file, err
}

// readFileIdentities examines the listed files concurrently, because each may block on a server or disk.
func (s *Files) readFileIdentities(ctx context.Context, found []Info) ([]File, error) {
	files, errs := make([]File, len(found)), make([]error, len(found))
	group, failed := errgroup.WithContext(ctx)
	atOnce, batchSize := 8, 256 // batch local files: examining one is too cheap to justify a goroutine
	if s.store().isRemote() {
		atOnce, batchSize = 32, 1
	}
	group.SetLimit(atOnce)
	for from := 0; from < len(found) && failed.Err() == nil; from += batchSize {
		readBatch := func() error {
			for i := from; i < min(from+batchSize, len(found)); i++ {
				if files[i], errs[i] = readFileIdentity(s.store(), found[i].Path, s.Options.Compression); errs[i] != nil {
					return errs[i]
				}
			}
			return nil
		}
		if len(found) > batchSize {
			group.Go(readBatch)
		} else if readBatch() != nil {
			break
		}
	}
	_ = group.Wait() // report the first error in file order, so that every attempt names the same file
	err := cmp.Or(errs...)
	if e, ok := err.(notPlainError); ok && s.language() == wording.SQL { // SQL has no option for the compression
		err = e.cause
	}
	return files, cmp.Or(err, ctx.Err())
}

func identityOfHandle(f Handle, as compression.Format) (File, error) {
	info, err := f.Info()
	if err != nil {
		return File{}, err
	}
	return identityOfHandleWithInfo(f, info, as)
}

// identityOfHandleWithInfo is like identityOfHandle for a caller that already has the Info of f.
func identityOfHandleWithInfo(f Handle, info Info, as compression.Format) (_ File, err error) {
	file := File{Path: f.Name(), Size: info.Size, Modified: info.Modified, Format: as}
	head := make([]byte, min(file.Size, checksumSampleBytes))
	if err := readAt(f, head, 0); err != nil {
		return File{}, err
	}
	tail := head
	if file.Size > checksumSampleBytes {
		tail = make([]byte, checksumSampleBytes)
		if err := readAt(f, tail, file.Size-checksumSampleBytes); err != nil {
			return File{}, err
		}
	}
	file.Head, file.Tail = crc32.Checksum(head, castagnoli), crc32.Checksum(tail, castagnoli)
	if file.Format, err = detectCompression(file.Path, head, as); err != nil {
		return File{}, err
	}
	return file, nil
}

// detectCompression returns the compression of the file at path, which starts with head. A configured format other
// than Auto overrides detection.
func detectCompression(path string, head []byte, as compression.Format) (compression.Format, error) {
	if as == compression.None {
		return as, nil
	}
	stored, fromName := compression.OfHead(head), compression.OfName(path)
	if as == compression.Auto {
		if err := checkSupported(path, head, stored); err != nil {
			return as, err
		}
	}
	switch {
	case as != compression.Auto && stored != as:
		return as, fmt.Errorf("%s does not begin like %v data; use compression.Auto, or specify the actual format", path, as)
	case as == compression.Auto && stored == compression.None && fromName != compression.None && len(head) == 0:
		return as, fmt.Errorf("%s is empty, which is not valid %v data: the file is truncated; write it again", path, fromName)
	case as == compression.Auto && stored == compression.None && fromName != compression.None:
		return as, notPlainError{fmt.Errorf("%s is named like %v data but does not begin like it", path, fromName)}
	}
	return stored, nil
}

// A notPlainError reports a file that only seems to be compressed or archived.
type notPlainError struct{ cause error }

func (e notPlainError) Error() string {
	return e.cause.Error() + "; if it is plain text, set compression.None"
}

// checkSupported returns an error for an archive or an unsupported compression format. The name is used if the first
// bytes are inconclusive, and to detect compressed tar archives.
func checkSupported(path string, head []byte, stored compression.Format) error {
	const readable = "only plain text, gzip and zstd are supported"
	if err := rejectWorkbook(path, head); err != nil {
		return err
	}
	if name := compression.ForeignHead(head); name != "" && stored == compression.None {
		return notPlainError{fmt.Errorf("%s contains %s data; %s: unpack or recompress it", path, name, readable)}
	}
	name := compression.ForeignName(path)
	if name == "" || stored != compression.None && name != "tar" {
		return nil
	}
	return fmt.Errorf("%s is named like %s data; %s: unpack or recompress it; if it is actually %v, set compression.%s", path, name, readable, formatDescription(stored), compressionConstantName(stored))
}

func formatDescription(f compression.Format) string {
	if f == compression.None {
		return "plain text"
	}
	return f.String() + "-compressed text"
}

// compressionConstantName returns the Go identifier of f.
func compressionConstantName(f compression.Format) string {
	s := f.String()
	return strings.ToUpper(s[:1]) + s[1:]
}

func readAt(f Handle, p []byte, at int64) error {
	if len(p) == 0 {
		return nil
	}
	_, err := f.ReadAt(p, at)
	if errors.Is(err, io.EOF) {
		return fmt.Errorf("%s shrank while it was being examined; files must be complete before they are read", f.Name())
	}
	return err
}

// Open opens the raw bytes of f, for formats that are not line-based.
func (f File) Open() (Handle, error) {
	file, _, err := f.reopen()
	return file, err
}

// reopen opens f.Path and verifies that it still matches f. It also returns the modification time.
func (f File) reopen() (Handle, int64, error) {
	if f.live != nil {
		return f.live, f.Modified, nil
	}
	file, err := f.store().open(f.Path)
	if errors.Is(err, fs.ErrNotExist) {
		err = fmt.Errorf("%w: the file existed when splits were planned and has not been fully read; restore it, or start without the checkpoint", err)
	}
	if err != nil {
		return nil, 0, err
	}
	info, err := file.Info()
	if err == nil {
		var now File
		if now, err = identityOfHandleWithInfo(file, info, f.Format); err == nil {
			err = f.checkSameIdentity(now)
		}
	}
	if err != nil {
		file.Close()
		return nil, 0, err
	}
	return file, info.Modified, nil
}

// checkUnchanged verifies, after reading, that the open file still matches f. The second argument is the modification
// time that the file had when it was opened. The check uses the open handle, because the path may refer to another file
// by now.
func (f File) checkUnchanged(file Handle, written int64) error {
	if f.live != nil {
		return nil
	}
	info, err := file.Info()
	if err != nil {
		return err
	}
	if info.Size != f.Size {
		return f.checkSameIdentity(File{Size: info.Size})
	}
	now, err := identityOfHandleWithInfo(file, info, compression.None)
	if err == nil {
		now.Modified = f.Modified // a change since opening is reported below
		err = f.checkSameIdentity(now)
	}
	if err == nil && info.Modified != written {
		err = changedErrorf("%s was modified while it was being read, according to its modification time; %s", f.Path, changedFileAdvice)
	}
	return err
}

const changedFileAdvice = "files must not change while a job runs; restore the old file, or start without the checkpoint"

func (f File) checkSameIdentity(now File) error {
	switch {
	case f.Size != now.Size:
		return changedErrorf("%s has changed: it had %d bytes when splits were planned and has %d now; %s", f.Path, f.Size, now.Size, changedFileAdvice)
	case f.Head != now.Head:
		return changedErrorf("%s has changed: its first bytes differ from when splits were planned; %s", f.Path, changedFileAdvice)
	case f.Tail != now.Tail:
		return changedErrorf("%s has changed: its last bytes differ from when splits were planned; %s", f.Path, changedFileAdvice)
	case f.from != nil && f.Size > 2*checksumSampleBytes && !sameModificationTime(f.Modified, now.Modified):
		return changedErrorf("%s was replaced at %s, after splits were planned; %s", f.Path, formatNanos(now.Modified), changedFileAdvice)
	case f.Size > 2*checksumSampleBytes && !sameModificationTime(f.Modified, now.Modified): // for smaller files, the Head and Tail checks cover all bytes
		return changedErrorf("%s has changed: its modification time was %s when splits were planned and is %s now, at the same size; %s; if the content is unchanged, as in a copy, restore the time: touch -d %s '%s'",
			f.Path, formatNanos(f.Modified), formatNanos(now.Modified), changedFileAdvice, formatNanos(f.Modified), strings.ReplaceAll(f.Path, "'", `'\''`))
	}
	return nil
}

// A changedError is a [source.ErrChanged] that describes the change.
type changedError struct{ message string }

func changedErrorf(format string, args ...any) error {
	return changedError{fmt.Sprintf(format, args...)}
}

func (e changedError) Error() string { return e.message }

// Is is called by [errors.Is].
func (changedError) Is(target error) bool { return target == source.ErrChanged }

// sameModificationTime reports whether the modification times a and b, in nanoseconds, match or either is unknown. Many archives
// and file systems store only whole seconds.
func sameModificationTime(a, b int64) bool {
	const second = int64(time.Second)
	wholeSeconds := a%second == 0 || b%second == 0
	return a == b || a == 0 || b == 0 || wholeSeconds && time.Unix(0, a).Unix() == time.Unix(0, b).Unix()
}

func formatNanos(nanoseconds int64) string {
	return time.Unix(0, nanoseconds).UTC().Format(time.RFC3339Nano)
}
