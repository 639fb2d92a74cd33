package filesource

import (
	"cmp"
	"context"
	"errors"
	"io/fs"
	"os"
	"syscall"

	"github.com/millrace/millrace/io/internal/sharedfile"
)

// diskStore is the store for the local file system.
type diskStore struct{}

func (diskStore) list(_ context.Context, pattern string, mayChange bool) ([]Info, error) {
	return expandPattern(pattern, mayChange)
}

func (d diskStore) listDir(_ context.Context, dir string, wanted func(string) bool) (found []Info, err error) {
	entries, err := os.ReadDir(cmp.Or(dir, "."))
	if isNotExist(err) {
		return nil, nil
	}
	for _, entry := range entries {
		if path := dir + entry.Name(); entry.Type().IsRegular() && wanted(path) {
			if info, err := d.stat(path); err == nil {
				found = append(found, info)
			}
		}
	}
	return found, err
}

func (diskStore) isRemote() bool { return false }

func (diskStore) stat(path string) (Info, error) {
	info, _, err := statPath(path)
	return info, err
}

func (diskStore) open(path string) (Handle, error) {
	f, err := sharedfile.Open(path)
	if err != nil {
		return nil, err
	}
	return diskFile{f}, nil
}

type diskFile struct{ *os.File }

func (f diskFile) Info() (Info, error) { return statFile(f.File) }

// isNotExist reports whether err means that a path does not exist.
func isNotExist(err error) bool {
	return errors.Is(err, fs.ErrNotExist) || errors.Is(err, syscall.ENOTDIR)
}

// portableStat is the portable implementation of statPath.
func portableStat(path string) (Info, fs.FileMode, error) {
	info, err := os.Stat(path)
	if err != nil {
		return Info{}, 0, err
	}
	return infoOf(path, info), info.Mode().Type(), nil
}

// portableStatFile is the portable implementation of statFile.
func portableStatFile(f *os.File) (Info, error) {
	info, err := f.Stat()
	if err != nil {
		return Info{}, err
	}
	return infoOf(f.Name(), info), nil
}

func infoOf(path string, info fs.FileInfo) Info {
	return Info{Path: path, ID: cmp.Or(inodeOf(info), path), Size: info.Size(), Modified: info.ModTime().UnixNano()}
}
