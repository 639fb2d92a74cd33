package checkpoint

import (
	"errors"
	"fmt"
	"io"
	"os"
	"runtime"
	"strings"
	"syscall"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// These tests cover file systems with missing features, such as hard links or locks.

// withoutLinks returns a disk on which creating a hard link fails with err.
func withoutLinks(err error) *disk {
	d := newDisk(vfs.NewCrashableMem())
	d.before = func(o op) error {
		if o.kind == "link" {
			return err
		}
		return nil
	}
	return d
}

func requireUnixErrors(t *testing.T) {
	if runtime.GOOS == "windows" {
		t.Skip("the test injects Unix error numbers; run it on Linux or macOS")
	}
}

// threeCheckpoints takes checkpoints 1 to 3 on d, each of which adds a key, and returns the final state.
func threeCheckpoints(d *disk) (state, error) {
	s, err := openOn(d)
	if err != nil {
		return nil, err
	}
	want := state{}
	for id := range uint64(3) {
		c := changes{puts: [][2]string{{fmt.Sprint("key", id), "value"}}}
		want.apply(c)
		if err := errors.Join(s.Apply(c), s.Commit(&Manifest{ID: id + 1})); err != nil {
			return nil, errors.Join(err, s.Close())
		}
	}
	return want, s.Close()
}

// These errors come from FAT, SMB, FUSE, a mount point inside the directory, a file with too many links, and NFS on top
// of any of these.
func TestWithoutHardLinksCheckpointsAreCopies(t *testing.T) {
	requireUnixErrors(t)
	for _, err := range []syscall.Errno{syscall.EPERM, syscall.EOPNOTSUPP, syscall.ENOSYS, syscall.EXDEV, syscall.EMLINK, 524} {
		t.Run(err.Error(), func(t *testing.T) {
			d := withoutLinks(err)
			want, err := threeCheckpoints(d)
			if err != nil {
				t.Fatal(err)
			}
			s, err := recoversTo(d.crash(), expectedCheckpoint{3, want})
			if err != nil {
				t.Fatal(err)
			}
			if err := s.Close(); err != nil {
				t.Error(err)
			}
		})
	}
}

func TestOtherErrorsOfALinkStayErrors(t *testing.T) {
	for _, want := range []syscall.Errno{syscall.ENOSPC, syscall.EACCES, syscall.EROFS, syscall.EIO} {
		if _, err := threeCheckpoints(withoutLinks(want)); !errors.Is(err, want) {
			t.Errorf("got %v, want %v", err, want)
		}
	}
}

func TestWindowsLinkErrorsMeanNoHardLinks(t *testing.T) {
	for errno, want := range map[syscall.Errno]bool{1: true, 50: true, 1142: true, 5: false, 112: false} {
		if got := isLinkUnsupported("windows", &os.LinkError{Err: errno}); got != want {
			t.Errorf("error %d: %t", errno, got)
		}
	}
}

// A file system without locks must not be reported as a directory in use, because there is no process to stop.
func TestOnlyALockThatIsTakenIsInUse(t *testing.T) {
	requireUnixErrors(t)
	for errno, used := range map[syscall.Errno]bool{
		syscall.EAGAIN: true, syscall.EACCES: true,
		syscall.ENOLCK: false, syscall.EOPNOTSUPP: false, syscall.ENOSYS: false, syscall.EINVAL: false, syscall.EIO: false,
	} {
		_, err := openOn(failingLockFS{vfs.NewMem(), errno})
		if errors.Is(err, ErrLocked) != used || !used && (!errors.Is(err, errno) || !strings.Contains(err.Error(), "move the directory")) {
			t.Errorf("%v: got %v", errno, err)
		}
	}
	for errno, used := range map[syscall.Errno]bool{32: true, 5: false, 50: false} {
		if isLockHeld("windows", errno) != used {
			t.Errorf("Windows error %d: isLockHeld returned %t", errno, !used)
		}
	}
}

// A network share may report a file as missing while its server cannot reach it. Resuming from the previous checkpoint
// would duplicate results.
func TestSpuriouslyMissingFileIsNotSkipped(t *testing.T) {
	mem := withCheckpoints(t, 3)
	if s, err := openOn(mem); err != nil || errors.Join(s.RecordCommitted(3), s.Close()) != nil {
		t.Fatal(err)
	}
	for _, path := range []string{pathOf(3, manifestFileName), pathOf(3, "MANIFEST-000001"), stateDir + "/" + checkpointsDirName, stateDir + "/" + idFileName, stateDir + "/" + committedFileName} {
		s, err := openOn(spuriouslyMissingFS{mem, path})
		if err == nil {
			t.Errorf("%s: resumed from %v", path, s.Recovered())
			_ = s.Close()
		} else if !strings.Contains(err.Error(), "exists but cannot be read") {
			t.Errorf("%s: got %v", path, err)
		}
	}
	s, err := openOn(mem)
	if err != nil || s.Recovered().ID != 3 {
		t.Fatal(err)
	}
	k, err := s.Pin(3)
	if err != nil {
		t.Fatal(err)
	}
	k.files.fs = spuriouslyMissingFS{mem, pathOf(3, manifestFileName)}
	if _, err := k.Open(manifestFileName); err == nil || errors.Is(err, ErrDeleted) {
		t.Errorf("for uploading: %v", err)
	}
	k.Release()
	if err := s.Close(); err != nil {
		t.Error(err)
	}
}

// failingLockFS is a file system on which locking fails with err.
type failingLockFS struct {
	vfs.FS
	err error
}

func (u failingLockFS) Lock(string) (io.Closer, error) { return nil, u.err }

// spuriouslyMissingFS is a file system that lists a path, but reports that it does not exist when it is accessed.
type spuriouslyMissingFS struct {
	vfs.FS
	path string
}

func (h spuriouslyMissingFS) look(name string) error {
	if name == h.path {
		return &os.PathError{Op: "open", Path: name, Err: os.ErrNotExist}
	}
	return nil
}

func (h spuriouslyMissingFS) Open(name string, o ...vfs.OpenOption) (vfs.File, error) {
	if err := h.look(name); err != nil {
		return nil, err
	}
	return h.FS.Open(name, o...)
}

func (h spuriouslyMissingFS) Stat(name string) (vfs.FileInfo, error) {
	if err := h.look(name); err != nil {
		return nil, err
	}
	return h.FS.Stat(name)
}

func (h spuriouslyMissingFS) List(name string) ([]string, error) {
	if err := h.look(name); err != nil {
		return nil, err
	}
	return h.FS.List(name)
}
