package objectstore

import "golang.org/x/sys/unix"

// renameNoReplace renames a file. If the new name is taken, it fails with [io/fs.ErrExist].
func renameNoReplace(from, to string) error { return unix.RenamexNp(from, to, unix.RENAME_EXCL) }
