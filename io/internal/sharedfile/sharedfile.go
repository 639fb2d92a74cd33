// Package sharedfile opens local files so that they can be renamed and removed while they are open. That is the
// default everywhere but on Windows, where a file opened by package os blocks log rotation and the removal of
// abandoned output.
package sharedfile

import "os"

// Open is like [os.Open]. If another process has opened the file exclusively, the error matches [os.ErrPermission].
func Open(path string) (*os.File, error) { return open(path) }

// CreateNew creates a file that must not exist. access is [os.O_WRONLY] or [os.O_RDWR].
func CreateNew(path string, access int) (*os.File, error) { return createNew(path, access) }
