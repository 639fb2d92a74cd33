package objectstore

import "golang.org/x/sys/windows"

// renameNoReplace renames a file. If the new name is taken, it fails with [io/fs.ErrExist].
func renameNoReplace(from, to string) error {
	old, err := windows.UTF16PtrFromString(from)
	if err != nil {
		return err
	}
	name, err := windows.UTF16PtrFromString(to)
	if err != nil {
		return err
	}
	return windows.MoveFile(old, name)
}
