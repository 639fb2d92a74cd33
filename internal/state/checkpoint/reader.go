package checkpoint

import (
	"errors"
	"fmt"
	"io"
	"math"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"
)

// A Reader reads a checkpoint in place. It takes no lock and writes nothing. It keeps all files open, so it remains
// valid if a running job deletes the checkpoint. It is safe for concurrent use.
type Reader struct {
	// Manifest, Skipped and SinksCommitted are as in [Inspection].
	Inspection
	// Path is the checkpoint's directory.
	Path string

	sinksWithLostOutput []string
	files               pinnedFilesFS
	db                  database
}

const (
	readerCacheBytes = 16 << 20
	// maxOpenReaderAttempts limits the retries when a running job deletes the checkpoint while it is being opened.
	maxOpenReaderAttempts = 5
)

// OpenReader opens the checkpoint that [Find] locates at path.
func OpenReader(fs vfs.FS, path string, keyGroups int) (r *Reader, err error) {
	for range maxOpenReaderAttempts {
		var c *CopySource
		if c, err = Find(fs, path, keyGroups); err != nil {
			continue
		}
		if r, err = c.openReader(); err == nil {
			return r, nil
		}
		err = fmt.Errorf("checkpoint %s: %w", path, err)
	}
	return nil, err
}

func (c *CopySource) openReader() (r *Reader, err error) {
	r = &Reader{
		Inspection: Inspection{c.Manifest, c.Skipped, c.SinksCommitted}, Path: c.join(checkpointsDirName, c.checkpoint.dir),
		sinksWithLostOutput: c.sinksWithLostOutput, files: pinnedFilesFS{vfs.NewMem(), map[string]vfs.File{}},
	}
	for _, f := range append([]File{{Name: manifestFileName}}, c.Manifest.Files...) {
		if err := r.files.pinFile(c.fs, c.fs.PathJoin(r.Path, f.Name), f.Name); err != nil {
			return nil, errors.Join(err, r.files.close())
		}
	}
	o := pebbleOptions(r.files, &workingDB{log: discardLogger, compactions: newCompactionScheduler()})
	o.ReadOnly, o.ErrorIfNotExists, o.DisableTableStats = true, true, true
	o.Experimental.CompactionScheduler = nil
	if r.db, err = openDatabase("/", o, readerCacheBytes); err != nil {
		return nil, errors.Join(fmt.Errorf("opening the state database: %w", err), r.files.close())
	}
	return r, nil
}

// CopyTo creates a state directory at dir containing only this checkpoint, like [Transfer.CopyTo].
func (r *Reader) CopyTo(fs vfs.FS, dir string) error {
	open := func(name string) (io.ReadCloser, error) { return r.files.Open(name) }
	return Transfer{Manifest: r.Manifest, SinksCommitted: r.SinksCommitted, SinksLost: r.sinksWithLostOutput, Open: open}.CopyTo(fs, dir)
}

// Close releases the files. All iterators must be closed first.
func (r *Reader) Close() error { return errors.Join(r.db.Close(), r.files.close()) }

// ReaderEntries is like [Entries] for a [Reader]. Seek may move in both directions.
type ReaderEntries struct {
	Entries
	path string
}

// Entries returns an iterator over the keys in [start, end). A nil end means no limit.
func (r *Reader) Entries(start, end []byte) *ReaderEntries {
	e := &ReaderEntries{path: r.Path}
	e.it, e.err = r.db.iterate(start, end)
	return e
}

// Close closes the iterator and returns the error that ended it early, if any.
func (e *ReaderEntries) Close() error {
	err := e.err
	if e.it != nil {
		if failed := e.it.Close(); err == nil {
			err = failed
		}
	}
	e.it, e.err = nil, errIteratorClosed
	if pebble.IsCorruptionError(err) {
		err = fmt.Errorf("%w: %w", ErrCorrupt, err)
	}
	if err != nil {
		return fmt.Errorf("reading checkpoint %s: %w", e.path, err)
	}
	return nil
}

// A pinnedFilesFS presents open files as its root directory. Anything that Pebble creates, such as its lock, is in memory.
type pinnedFilesFS struct {
	*vfs.MemFS // has an empty placeholder for each open file, so that List includes the file
	openFiles  map[string]vfs.File
}

func (h pinnedFilesFS) pinFile(fs vfs.FS, path, name string) error {
	f, err := fs.Open(path)
	if err != nil {
		return err
	}
	h.openFiles[name] = f
	placeholder, err := h.Create("/"+name, vfs.WriteCategoryUnspecified)
	if err != nil {
		return err
	}
	return placeholder.Close()
}

func (h pinnedFilesFS) close() (err error) {
	for _, f := range h.openFiles {
		err = errors.Join(err, f.Close())
	}
	return err
}

func (h pinnedFilesFS) Open(name string, o ...vfs.OpenOption) (vfs.File, error) {
	if f := h.openFiles[h.PathBase(name)]; f != nil {
		return pinnedFileHandle{f, io.NewSectionReader(f, 0, math.MaxInt64)}, nil
	}
	return h.MemFS.Open(name, o...)
}

func (h pinnedFilesFS) Stat(name string) (vfs.FileInfo, error) {
	if f := h.openFiles[h.PathBase(name)]; f != nil {
		return f.Stat()
	}
	return h.MemFS.Stat(name)
}

// A pinnedFileHandle shares an open file, but has its own read position.
type pinnedFileHandle struct {
	vfs.File
	sequentialReader io.Reader
}

func (f pinnedFileHandle) Read(p []byte) (int, error) { return f.sequentialReader.Read(p) }
func (pinnedFileHandle) Close() error                 { return nil }
