package filesource

import (
	"io/fs"
	"os"
	"strconv"

	"golang.org/x/sys/unix"
)

// statPath returns the metadata and file type of the file at path.
func statPath(path string) (Info, fs.FileMode, error) {
	if info, ok := statx(unix.AT_FDCWD, path, 0); ok {
		info.Path = path
		return info, 0, nil
	}
	return portableStat(path)
}

func statFile(f *os.File) (Info, error) {
	if info, ok := statx(int(f.Fd()), "", unix.AT_EMPTY_PATH); ok {
		info.Path = f.Name()
		return info, nil
	}
	return portableStatFile(f)
}

// statx describes a regular file. The birth time distinguishes it from an earlier file with the same inode and,
// unlike the device number, is stable across reboots.
func statx(dirFD int, path string, flags int) (Info, bool) {
	var s unix.Statx_t
	var err error = unix.EINTR
	for err == unix.EINTR {
		err = unix.Statx(dirFD, path, flags, unix.STATX_BASIC_STATS|unix.STATX_BTIME, &s)
	}
	if err != nil || s.Mode&unix.S_IFMT != unix.S_IFREG {
		return Info{}, false
	}
	nanos := func(t unix.StatxTimestamp) int64 { return t.Sec*1e9 + int64(t.Nsec) }
	info := Info{Size: int64(s.Size), Modified: nanos(s.Mtime), Placed: nanos(s.Ctime)}
	if s.Mask&unix.STATX_BTIME != 0 {
		info.Born = nanos(s.Btime)
	}
	if info.Born == 0 {
		info.ID = formatInode(unix.Mkdev(s.Dev_major, s.Dev_minor), s.Ino)
	} else {
		info.ID = strconv.FormatUint(s.Ino, 36) + "@" + strconv.FormatInt(info.Born, 36)
	}
	return info, true
}
