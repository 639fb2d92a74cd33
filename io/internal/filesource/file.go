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
	"github.com/millrace/millrace/model/source"
)

// A File is a file as it was when its splits were made. It is part of each position, so
// that a reader notices if the file has changed when it resumes.
type File struct {
	Path string
	// Size is the number of bytes as stored.
	Size int64
	// Head and Tail are the CRC-32C of the first and the last sampleBytes. A change there is
	// always noticed.
	Head, Tail uint32
	// Modified is when the file was last written to, in nanoseconds since 1970; 0 if that is
	// not known. It stands for the bytes in between, which would have to be read again to be
	// compared. A copy has another time; the error says how to give it the old one.
	Modified int64
	// Format is how the content is stored; never Auto.
	Format compression.Format
	// live is the open file, if it is followed. Size is then how much of it can be seen.
	live *live
	// from is where it is; nil is the disk.
	from store
}

func (f File) store() store { return cmp.Or(f.from, store(disk{})) }

const sampleBytes = 4096

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// Examine looks at the file at path. Its compression is as or, if that is Auto, what its
// bytes say.
func Examine(path string, as compression.Format) (File, error) { return examineIn(disk{}, path, as) }

func examineIn(from store, path string, as compression.Format) (File, error) {
	f, err := from.open(path)
	if err != nil {
		return File{}, err
	}
	defer f.Close()
	file, err := examine(f, as)
	if from.remote() {
		file.from = from
	}
	return file, err
}

// examineAll examines the files that were found. It looks at many at once, since each look may wait for a
// server or a disk.
func (s *Files) examineAll(ctx context.Context, found []Info) ([]File, error) {
	files, errs := make([]File, len(found)), make([]error, len(found))
	lookers, failed := errgroup.WithContext(ctx)
	atOnce, each := 8, 256 // a look at a cached file is too quick for a goroutine of its own
	if s.store().remote() {
		atOnce, each = 32, 1
	}
	lookers.SetLimit(atOnce)
	for from := 0; from < len(found) && failed.Err() == nil; from += each {
		look := func() error {
			for i := from; i < min(from+each, len(found)); i++ {
				if files[i], errs[i] = examineIn(s.store(), found[i].Path, s.Options.Compression); errs[i] != nil {
					return errs[i]
				}
			}
			return nil
		}
		if len(found) > each {
			lookers.Go(look)
		} else if look() != nil {
			break
		}
	}
	_ = lookers.Wait() // the first in order counts, so that each start names the same file
	return files, cmp.Or(cmp.Or(errs...), ctx.Err())
}

func examine(f Handle, as compression.Format) (File, error) {
	info, err := f.Info()
	if err != nil {
		return File{}, err
	}
	return sample(f, info, as)
}

// sample is examine for a caller that has the Info of f.
func sample(f Handle, info Info, as compression.Format) (_ File, err error) {
	file := File{Path: f.Name(), Size: info.Size, Modified: info.Modified, Format: as}
	head := make([]byte, min(file.Size, sampleBytes))
	if err := readAt(f, head, 0); err != nil {
		return File{}, err
	}
	tail := head
	if file.Size > sampleBytes {
		tail = make([]byte, sampleBytes)
		if err := readAt(f, tail, file.Size-sampleBytes); err != nil {
			return File{}, err
		}
	}
	file.Head, file.Tail = crc32.Checksum(head, castagnoli), crc32.Checksum(tail, castagnoli)
	if file.Format, err = formatOf(file.Path, head, as); err != nil {
		return File{}, err
	}
	return file, nil
}

// formatOf returns how the file at path is stored, which begins with head. It is as, unless that is Auto.
func formatOf(path string, head []byte, as compression.Format) (compression.Format, error) {
	if as == compression.None {
		return as, nil
	}
	stored, named := compression.OfHead(head), compression.OfName(path)
	if as == compression.Auto {
		if err := foreign(path, head, stored); err != nil {
			return as, err
		}
	}
	switch {
	case as != compression.Auto && stored != as:
		return as, fmt.Errorf("%s does not begin like %v data; leave the compression to compression.Auto, or say what the file is", path, as)
	case as == compression.Auto && stored == compression.None && named != compression.None && len(head) == 0:
		return as, fmt.Errorf("%s is empty, and %v data never is: the file is cut short; write it again", path, named)
	case as == compression.Auto && stored == compression.None && named != compression.None:
		return as, fmt.Errorf("%s is named like %v data but does not begin like it; if it is plain text, say so with compression.None", path, named)
	}
	return stored, nil
}

// foreign returns an error for an archive, or for a file whose compression cannot be read.
// The name counts if the bytes tell nothing, and for archives in a compressed file.
func foreign(path string, head []byte, stored compression.Format) error {
	const readable = "plain text, gzip and zstd can be read"
	if err := workbook(path, head); err != nil {
		return err
	}
	if name := compression.ForeignHead(head); name != "" && stored == compression.None {
		return fmt.Errorf("%s is %s data, by its first bytes; %s: unpack it, or compress it anew; if it is plain text, say so with compression.None", path, name, readable)
	}
	name := compression.ForeignName(path)
	if name == "" || stored != compression.None && name != "tar" {
		return nil
	}
	return fmt.Errorf("%s is named like %s data; %s: unpack it, or compress it anew; if it is %v in truth, say so with compression.%s", path, name, readable, is(stored), constant(stored))
}

func is(f compression.Format) string {
	if f == compression.None {
		return "plain text"
	}
	return f.String() + " data of text"
}

// constant returns the name of f in Go.
func constant(f compression.Format) string {
	s := f.String()
	return strings.ToUpper(s[:1]) + s[1:]
}

func readAt(f Handle, p []byte, at int64) error {
	if len(p) == 0 {
		return nil
	}
	_, err := f.ReadAt(p, at)
	if errors.Is(err, io.EOF) {
		return fmt.Errorf("%s became shorter while it was looked at; files must be complete before they are read", f.Name())
	}
	return err
}

// Open opens the stored bytes of f, for a format that has no lines.
func (f File) Open() (Handle, error) {
	file, _, err := f.reopen()
	return file, err
}

// reopen opens the file at f.Path and checks that it still is f. It also returns when
// the file was last written to.
func (f File) reopen() (Handle, int64, error) {
	if f.live != nil {
		return f.live, f.Modified, nil
	}
	file, err := f.store().open(f.Path)
	if errors.Is(err, fs.ErrNotExist) {
		err = fmt.Errorf("%w: it was there when its reading was planned, and is not read to its end; put it back, or start without the checkpoint", err)
	}
	if err != nil {
		return nil, 0, err
	}
	info, err := file.Info()
	if err == nil {
		var now File
		if now, err = sample(file, info, f.Format); err == nil {
			err = f.same(now)
		}
	}
	if err != nil {
		file.Close()
		return nil, 0, err
	}
	return file, info.Modified, nil
}

// unchanged checks, at the end of the reading, that file still is f. written is when it had
// last been written to as it was opened. The path may lead to another file by now.
func (f File) unchanged(file Handle, written int64) error {
	if f.live != nil {
		return nil
	}
	info, err := file.Info()
	if err != nil {
		return err
	}
	if info.Size != f.Size {
		return f.same(File{Size: info.Size})
	}
	now, err := sample(file, info, compression.None)
	if err == nil {
		now.Modified = f.Modified // a change since the opening is told below
		err = f.same(now)
	}
	if err == nil && info.Modified != written {
		err = changed("%s was written to while it was read, by the time of its last change; %s", f.Path, advice)
	}
	return err
}

const advice = "files must not change between the start of a run and its end; put the old file back, or start without the checkpoint"

func (f File) same(now File) error {
	switch {
	case f.Size != now.Size:
		return changed("%s has changed: it had %d bytes when its reading was planned and has %d now; %s", f.Path, f.Size, now.Size, advice)
	case f.Head != now.Head:
		return changed("%s has changed: its first bytes are others than when its reading was planned; %s", f.Path, advice)
	case f.Tail != now.Tail:
		return changed("%s has changed: its last bytes are others than when its reading was planned; %s", f.Path, advice)
	case f.from != nil && f.Size > 2*sampleBytes && !sameTime(f.Modified, now.Modified):
		return changed("%s was replaced at %s, after its reading was planned; %s", f.Path, stamp(now.Modified), advice)
	case f.Size > 2*sampleBytes && !sameTime(f.Modified, now.Modified): // else the samples are all of it
		return changed("%s has changed: it was last written to at %s when its reading was planned, and at %s since, at the same size; %s; if its content is the old one, as that of a copy, give it back its time: touch -d %s '%s'",
			f.Path, stamp(f.Modified), stamp(now.Modified), advice, stamp(f.Modified), strings.ReplaceAll(f.Path, "'", `'\''`))
	}
	return nil
}

// A changedError is a [source.ErrChanged] that says what has changed.
type changedError struct{ text string }

func changed(format string, args ...any) error { return changedError{fmt.Sprintf(format, args...)} }

func (e changedError) Error() string { return e.text }

// Is is called by [errors.Is].
func (changedError) Is(target error) bool { return target == source.ErrChanged }

// sameTime reports whether a and b, in nanoseconds, are the same time of a file, or one of
// them is not known. Many archives and file systems keep whole seconds only.
func sameTime(a, b int64) bool {
	const second = int64(time.Second)
	whole := a%second == 0 || b%second == 0
	return a == b || a == 0 || b == 0 || whole && time.Unix(0, a).Unix() == time.Unix(0, b).Unix()
}

func stamp(nanoseconds int64) string {
	return time.Unix(0, nanoseconds).UTC().Format(time.RFC3339Nano)
}
