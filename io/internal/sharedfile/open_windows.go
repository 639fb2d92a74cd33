package sharedfile

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"golang.org/x/sys/windows"
)

// OpenMetadata opens a file without access to its content, which succeeds even if another process has opened it
// exclusively.
func OpenMetadata(path string) (*os.File, error) {
	return createFile(path, windows.FILE_READ_ATTRIBUTES, windows.OPEN_EXISTING, windows.FILE_FLAG_BACKUP_SEMANTICS)
}

func open(path string) (*os.File, error) {
	return createFile(path, windows.GENERIC_READ, windows.OPEN_EXISTING, windows.FILE_FLAG_BACKUP_SEMANTICS)
}

func createNew(path string, access int) (*os.File, error) {
	accessMask := uint32(windows.GENERIC_WRITE)
	if access == os.O_RDWR {
		accessMask |= windows.GENERIC_READ
	}
	// As with O_EXCL, a symbolic link at path is not followed.
	return createFile(path, accessMask, windows.CREATE_NEW, windows.FILE_FLAG_OPEN_REPARSE_POINT)
}

func createFile(path string, accessMask, disposition, flags uint32) (*os.File, error) {
	const shareMode = windows.FILE_SHARE_READ | windows.FILE_SHARE_WRITE | windows.FILE_SHARE_DELETE
	var h windows.Handle
	name, err := windows.UTF16PtrFromString(extendLongPath(path))
	if err == nil {
		h, err = windows.CreateFile(name, accessMask, shareMode, nil, disposition, windows.FILE_ATTRIBUTE_NORMAL|flags, 0)
	}
	if err == windows.ERROR_SHARING_VIOLATION {
		err = fmt.Errorf("%w: %w", os.ErrPermission, err)
	}
	if err != nil {
		return nil, &os.PathError{Op: "open", Path: path, Err: err}
	}
	return os.NewFile(uintptr(h), path), nil
}

// extendLongPath adds the \\?\ prefix, which lifts the Windows limit on path length, if path is long enough to need it.
// It uses the same threshold as package os.
func extendLongPath(path string) string {
	const limit = 248
	abs, err := filepath.Abs(path)
	switch {
	case err != nil, len(abs) < limit, strings.HasPrefix(path, `\??\`), strings.HasPrefix(abs, `\\?\`), strings.HasPrefix(abs, `\\.\`):
		return path
	case strings.HasPrefix(abs, `\\`):
		return `\\?\UNC\` + abs[2:]
	}
	return `\\?\` + abs
}
