// Package durable makes changes to directories survive a crash of the machine.
package durable

import (
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"runtime"
)

// A File is an open file or directory, of the operating system or of a simulated file system.
type File interface {
	io.Closer
	Sync() error
}

// Sync syncs and closes the result of an open call, as in Sync(fs.OpenDir(path)).
func Sync(f File, openErr error) error {
	if openErr != nil {
		return openErr
	}
	return errors.Join(f.Sync(), f.Close())
}

// SyncDir makes the entries of dir durable, except on Windows, which cannot sync directories. It fails if dir is missing.
func SyncDir(dir string) error {
	if runtime.GOOS == "windows" {
		_, err := os.Stat(dir)
		return err
	}
	return Sync(os.Open(dir))
}

// MkdirAll durably creates dir and its parents.
func MkdirAll(dir string) error {
	var created []string
	for d := dir; ; d = filepath.Dir(d) {
		if _, err := os.Stat(d); !errors.Is(err, fs.ErrNotExist) || d == filepath.Dir(d) {
			break
		}
		created = append(created, d)
	}
	if err := os.MkdirAll(dir, 0o777); err != nil {
		return err
	}
	for _, d := range created {
		if err := SyncDir(filepath.Dir(d)); err != nil {
			return err
		}
	}
	return nil
}
