package checkpoint

import (
	"errors"
	"os"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// PrivateDisk returns the local disk for everything that has the user's rows. As in PostgreSQL's data directory, only the owner can
// read the files and directories that it creates. It never changes the mode of an existing directory, which the user may share
// with other programs.
func PrivateDisk() vfs.FS { return privateDisk{vfs.Default} }

// IsLocalDisk reports whether the paths of fs are those of package os.
func IsLocalDisk(fs vfs.FS) bool { return fs == PrivateDisk() || fs == vfs.Default }

// private is applied wherever this package creates files, so that no caller can forget it.
func private(fs vfs.FS) vfs.FS {
	if fs == vfs.Default {
		return PrivateDisk()
	}
	return fs
}

type privateDisk struct{ vfs.FS }

func (d privateDisk) Unwrap() vfs.FS { return d.FS }

func (d privateDisk) MkdirAll(dir string, _ os.FileMode) error { return d.FS.MkdirAll(dir, 0o700) }

func (d privateDisk) Create(name string, category vfs.DiskWriteCategory) (vfs.File, error) {
	f, err := d.FS.Create(name, category)
	if err != nil || f.Fd() == vfs.InvalidFd { // tests replace the default with a disk in memory
		return f, err
	}

	// Pebble offers no mode. A file system without modes, such as a mounted bucket, decides about access itself.
	err = os.Chmod(name, 0o600)
	if err != nil && !errors.Is(err, errors.ErrUnsupported) && !errors.Is(err, os.ErrPermission) {
		return nil, errors.Join(err, f.Close())
	}
	return f, nil
}
