package objectstore

import "golang.org/x/sys/unix"

// renameNoReplace renames a file. If the new name is taken, it fails with [io/fs.ErrExist].
func renameNoReplace(from, to string) error {
	return unix.Renameat2(unix.AT_FDCWD, from, unix.AT_FDCWD, to, unix.RENAME_NOREPLACE)
}
