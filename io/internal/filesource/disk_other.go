//go:build !linux && !windows

package filesource

import (
	"io/fs"
	"os"
)

// statPath returns the metadata and file type of the file at path.
func statPath(path string) (Info, fs.FileMode, error) { return portableStat(path) }

func statFile(f *os.File) (Info, error) { return portableStatFile(f) }
