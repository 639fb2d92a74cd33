package checkpoint

import (
	"io"
	"slices"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// A tablesOnlyFS is the file system given to Pebble. In the working directory, only tables are written to disk, because
// checkpoints share them; all other files are kept in memory. Directory syncs are skipped, because the store syncs
// each checkpoint's directory once it is complete.
//
// As a result, disk faults cannot occur where Pebble would panic or exit: while writing its manifest or syncing a
// directory.
type tablesOnlyFS struct {
	vfs.FS
	workingDir string
	mem        *vfs.MemFS // holds the working database's non-table files, in its root directory
}

func newTablesOnlyFS(fs vfs.FS, live string) tablesOnlyFS {
	return tablesOnlyFS{fs, live, vfs.NewMem()}
}

// resolve returns the file system that holds the named file, and the file's name within it.
func (s tablesOnlyFS) resolve(name string) (vfs.FS, string) {
	if s.PathDir(name) == s.workingDir && !isImmutableFile(name) {
		return s.mem, "/" + s.PathBase(name)
	}
	return s.FS, name
}

func (s tablesOnlyFS) Create(name string, c vfs.DiskWriteCategory) (vfs.File, error) {
	fs, name := s.resolve(name)
	return fs.Create(name, c)
}

func (s tablesOnlyFS) Open(name string, o ...vfs.OpenOption) (vfs.File, error) {
	fs, name := s.resolve(name)
	return fs.Open(name, o...)
}

func (s tablesOnlyFS) OpenReadWrite(name string, c vfs.DiskWriteCategory, o ...vfs.OpenOption) (vfs.File, error) {
	fs, name := s.resolve(name)
	return fs.OpenReadWrite(name, c, o...)
}

func (s tablesOnlyFS) Remove(name string) error {
	fs, name := s.resolve(name)
	return fs.Remove(name)
}

func (s tablesOnlyFS) Stat(name string) (vfs.FileInfo, error) {
	fs, name := s.resolve(name)
	return fs.Stat(name)
}

func (s tablesOnlyFS) Lock(name string) (io.Closer, error) {
	fs, name := s.resolve(name)
	return fs.Lock(name)
}

// Rename, like ReuseForWrite, assumes that Pebble never renames between table and non-table names.
func (s tablesOnlyFS) Rename(from, to string) error {
	fs, to := s.resolve(to)
	_, from = s.resolve(from)
	return fs.Rename(from, to)
}

func (s tablesOnlyFS) ReuseForWrite(from, to string, c vfs.DiskWriteCategory) (vfs.File, error) {
	fs, to := s.resolve(to)
	_, from = s.resolve(from)
	return fs.ReuseForWrite(from, to, c)
}

func (s tablesOnlyFS) List(dir string) ([]string, error) {
	names, err := s.FS.List(dir)
	if err != nil || s.PathJoin(dir) != s.workingDir {
		return names, err
	}
	memNames, err := s.mem.List("/")
	return slices.Concat(names, memNames), err
}

func (s tablesOnlyFS) OpenDir(name string) (vfs.File, error) {
	f, err := s.FS.OpenDir(name)
	if err != nil {
		return nil, err
	}
	return noSyncDir{f}, nil
}

func (s tablesOnlyFS) Unwrap() vfs.FS { return s.FS }

// noSyncDir is a directory whose Sync does nothing.
type noSyncDir struct{ vfs.File }

func (noSyncDir) Sync() error { return nil }
