package filesource

import (
	"io/fs"
	"math"
	"os"
	"strconv"
	"unsafe"

	"golang.org/x/sys/windows"

	"github.com/millrace/millrace/io/internal/sharedfile"
)

// statPath returns the metadata and file type of the file at path.
func statPath(path string) (Info, fs.FileMode, error) {
	if f, err := sharedfile.OpenMetadata(path); err == nil {
		defer f.Close()
		if info, ok := statHandle(f); ok {
			return info, 0, nil
		}
	}
	return portableStat(path)
}

func statFile(f *os.File) (Info, error) {
	if info, ok := statHandle(f); ok {
		return info, nil
	}
	return portableStatFile(f)
}

// fileBasicInfo is FILE_BASIC_INFO.
type fileBasicInfo struct {
	creation, lastAccess, lastWrite, change windows.Filetime
	_                                       uint64 // attributes and padding
}

// statHandle describes a regular file. Unlike on Linux, the ID excludes the creation time, because programs can
// set it and a renamed file can inherit it from the previous file of that name.
func statHandle(f *os.File) (Info, bool) {
	h := windows.Handle(f.Fd())
	if kind, err := windows.GetFileType(h); err != nil || kind != windows.FILE_TYPE_DISK {
		return Info{}, false
	}
	var s windows.ByHandleFileInformation
	if windows.GetFileInformationByHandle(h, &s) != nil || s.FileAttributes&windows.FILE_ATTRIBUTE_DIRECTORY != 0 {
		return Info{}, false
	}
	info := Info{Path: f.Name(), ID: f.Name(), Size: int64(s.FileSizeHigh)<<32 | int64(s.FileSizeLow), Modified: s.LastWriteTime.Nanoseconds()}
	// File systems without 64-bit indexes report one of these two values for all files.
	if index := uint64(s.FileIndexHigh)<<32 | uint64(s.FileIndexLow); index != 0 && index != math.MaxUint64 {
		info.ID = strconv.FormatUint(uint64(s.VolumeSerialNumber), 36) + ":" + strconv.FormatUint(index, 36)
	}
	// Wine and some file servers report the modification time in place of an unknown creation time.
	if s.CreationTime != (windows.Filetime{}) && s.CreationTime != s.LastWriteTime {
		info.Born = s.CreationTime.Nanoseconds()
	}
	var basic fileBasicInfo
	err := windows.GetFileInformationByHandleEx(h, windows.FileBasicInfo, (*byte)(unsafe.Pointer(&basic)), uint32(unsafe.Sizeof(basic)))
	if err == nil && basic.change != (windows.Filetime{}) {
		info.Placed = basic.change.Nanoseconds()
	}
	return info, true
}
