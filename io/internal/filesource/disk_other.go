//go:build !linux && !windows

package filesource

import (
	"io/fs"
	"os"
)

// statPath describes the file at path, and returns its type.
func statPath(path string) (Info, fs.FileMode, error) { return portableStat(path) }

func statFile(f *os.File) (Info, error) { return portableStatFile(f) }
