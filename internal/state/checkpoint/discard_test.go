package checkpoint

import (
	"errors"
	"os"
	"path"
	"slices"
	"testing"
	"testing/synctest"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// A blockingRemoveFS is a file system that blocks the removal of an earlier process's directories until the test unblocks it.
type blockingRemoveFS struct {
	vfs.FS
	free uint64
	may  chan struct{}
}

func (d blockingRemoveFS) GetDiskUsage(string) (vfs.DiskUsage, error) {
	return vfs.DiskUsage{AvailBytes: d.free}, nil
}

func (d blockingRemoveFS) RemoveAll(name string) error {
	if len(findLeftoverFiles(d.FS, name)) > 0 {
		<-d.may
	}
	return d.FS.RemoveAll(name)
}

// findLeftoverFiles returns the files named "left" in a directory, at any depth.
func findLeftoverFiles(fs vfs.FS, dir string) (left []string) {
	names, _ := fs.List(dir)
	slices.Sort(names)
	for _, n := range names {
		if n == "left" {
			left = append(left, path.Join(dir, n))
		}
		left = append(left, findLeftoverFiles(fs, path.Join(dir, n))...)
	}
	return left
}

// afterACrash returns a file system with one checkpoint, and a leftover file in each directory where a crashed process
// may leave files.
func afterACrash(t *testing.T, free uint64) blockingRemoveFS {
	fs := withCheckpoints(t, 1)
	for _, dir := range []string{liveDirName, stagedDirName, discardedDirName + "/earlier", checkpointsDirName + "/" + checkpointDir(2, "") + tmpSuffix} {
		d := directory{fs, path.Join(stateDir, dir)}
		if err := errors.Join(fs.MkdirAll(d.path, 0o755), d.write("left", []byte("gigabytes"), false)); err != nil {
			t.Fatal(err)
		}
	}
	return blockingRemoveFS{fs, free, make(chan struct{})}
}

func TestARestartDoesNotWaitUntilLeftoversAreRemoved(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		disk := afterACrash(t, minFreeBytes)
		s := mustOpen(t, disk)
		if err := s.Commit(&Manifest{ID: s.NextID()}); err != nil {
			t.Error(err)
		}
		if got, err := read(s); err != nil || got["key"] != "1" {
			t.Errorf("the state is %v: %v", got, err)
		}
		left := findLeftoverFiles(disk, stateDir)
		if len(left) != 4 || !slices.Equal(left, findLeftoverFiles(disk, path.Join(stateDir, discardedDirName))) {
			t.Errorf("the leftover files are at %q, want all four in %s", left, discardedDirName)
		}
		closed := make(chan error, 1)
		go func() { closed <- s.Close() }()
		if synctest.Wait(); len(closed) > 0 {
			t.Error("the directory was released while files were still being removed")
		}
		close(disk.may)
		if err := <-closed; err != nil {
			t.Error(err)
		}
		if _, err := disk.Stat(path.Join(stateDir, discardedDirName)); !errors.Is(err, os.ErrNotExist) {
			t.Errorf("%s still exists: %v", discardedDirName, err)
		}
	})
}

func TestRestartFreesSpaceFirstOnANearlyFullDisk(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		disk := afterACrash(t, minFreeBytes-1)
		go func() {
			synctest.Wait()
			close(disk.may)
		}()
		s := mustOpen(t, disk)
		if left := findLeftoverFiles(disk, stateDir); left != nil {
			t.Errorf("leftover files remain: %q", left)
		}
		if err := s.Close(); err != nil {
			t.Error(err)
		}
	})
}
