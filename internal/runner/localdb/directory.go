package localdb

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
	"sync"

	"github.com/cockroachdb/pebble/v2/vfs"
)

const (
	// maxWorkers is the number of workers that can share a parent directory.
	maxWorkers = 256

	lockFileName = "LOCK"
	cacheDirName = "caches"
)

// A Directory belongs to one worker until Unlock is called or the process ends.
type Directory struct {
	Path   string
	Unlock func() error
}

// LockDirectory locks the first subdirectory of parent that no other worker holds.
func LockDirectory(parent string) (*Directory, error) {
	for i := range maxWorkers {
		path := filepath.Join(parent, strconv.Itoa(i))
		if err := os.MkdirAll(path, 0o700); err != nil {
			return nil, err
		}
		lock, err := vfs.Default.Lock(filepath.Join(path, lockFileName))
		if errors.As(err, new(*fs.PathError)) {
			return nil, err // an I/O error, not lock contention
		} else if err != nil {
			continue
		}

		_ = os.RemoveAll(filepath.Join(path, cacheDirName)) // earlier releases created it, and it only takes space
		return &Directory{Path: path, Unlock: sync.OnceValue(lock.Close)}, nil
	}
	return nil, fmt.Errorf("no directory in %s can be locked; choose one on a local disk", parent)
}
