//go:build !windows

package sharedfile

import "os"

func open(path string) (*os.File, error) { return os.Open(path) }

func createNew(path string, access int) (*os.File, error) {
	return os.OpenFile(path, access|os.O_CREATE|os.O_EXCL, 0o666)
}
