package checkpoint

import (
	"errors"
	"fmt"
	"io"
	"os"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/millrace/millrace/internal/util/durable"
)

// Errors returned by [Open], wrapped with details.
var (
	// ErrLocked indicates that another process or Store has the directory open.
	ErrLocked = errors.New("the directory is in use")
	// ErrNotStateDirectory indicates that the directory is not empty and is not a state directory.
	ErrNotStateDirectory = errors.New("not a state directory")
	// ErrNewerVersion indicates that a newer version of this module wrote the directory.
	ErrNewerVersion = errors.New("written by a newer version")
	// ErrUnsupportedOldVersion indicates that a pre-release version wrote the directory.
	ErrUnsupportedOldVersion = errors.New("written by a version that is no longer supported")
	// ErrNoIntactCheckpoint indicates that the directory has checkpoints, but none is intact.
	ErrNoIntactCheckpoint = errors.New("no intact checkpoint found")
	// ErrCorrupt indicates that a checkpoint file is corrupt.
	ErrCorrupt = errors.New("corrupt data")
	// ErrKeyGroupCountChanged indicates that the state has a different number of key groups.
	ErrKeyGroupCountChanged = errors.New("the number of key groups has changed")
)

// Names in a state directory.
const (
	identityFileName   = "MILLRACE"
	lockFileName       = "LOCK"
	ownerFileName      = "OWNER"
	checkpointsDirName = "checkpoints"
	liveDirName        = "live"
	stagedDirName      = "staged"
	discardedDirName   = "discarded"
	manifestFileName   = "manifest.json"
	committedFileName  = "COMMITTED"
	idFileName         = "ID"

	// Suffixes of checkpoints that are being written and being removed.
	tmpSuffix     = ".tmp"
	deletedSuffix = ".gone"

	// lastIDPrefix starts the name of an empty file in the checkpoints directory. The rest of the name is the highest
	// checkpoint ID ever used.
	lastIDPrefix = "last-"
)

// The identity file (identityFileName) contains identityPrefix followed by the directory's layout version. The version is
// raised only for a layout change that would prevent older releases from finding the manifests.
const (
	identityPrefix = "Millrace state directory, layout "
	layoutVersion  = 1
)

// A directory provides durable file operations on a state directory.
type directory struct {
	fs   vfs.FS
	path string
}

func (d directory) join(names ...string) string {
	return d.fs.PathJoin(append([]string{d.path}, names...)...)
}

// inspect reports whether the directory has been used before, and returns an error if this version must not use it.
// It is read-only.
func (d directory) inspect() (used bool, err error) {
	names, err := d.fs.List(d.path)
	switch {
	case errors.Is(err, os.ErrNotExist):
		return false, nil
	case err != nil:
		return false, err
	}
	slices.Sort(names) // so that the error names the same file each time
	if !slices.Contains(names, identityFileName) {
		for _, n := range names {
			switch n {
			case lockFileName, ownerFileName, identityFileName + tmpSuffix, "lost+found":
			default:
				return false, unrelatedFilesError{n, "specify an empty directory, or one that does not exist yet"}
			}
		}
		return false, nil
	}
	b, err := readFile(d.fs, d.join(identityFileName))
	if err != nil {
		return false, err
	}
	version, ok := strings.CutPrefix(strings.TrimSuffix(string(b), "\n"), identityPrefix)
	n, err := strconv.Atoi(version)
	switch {
	case !ok || err != nil:
		return false, fmt.Errorf("%w: the file %s is corrupt or belongs to another program", ErrNotStateDirectory, identityFileName)
	case n > layoutVersion:
		return false, fmt.Errorf("%w: the directory has layout %d, but this version reads layout %d; run the newer version", ErrNewerVersion, n, layoutVersion)
	}
	return true, nil
}

// lock acquires exclusive use of the directory until the returned Closer is closed.
func (d directory) lock() (io.Closer, error) {
	l, err := d.fs.Lock(d.join(lockFileName))
	if err == nil {
		return l, nil
	}
	if !isLockHeld(runtime.GOOS, err) {
		return nil, fmt.Errorf("cannot lock the file %s: %w; if the file system does not support locks, move the directory to one that does", lockFileName, err)
	}
	holder := "another process"
	if b, readErr := readFile(d.fs, d.join(ownerFileName)); readErr == nil && len(b) > 0 {
		holder = strings.TrimSpace(string(b))
	}
	return nil, fmt.Errorf("%w by %s; stop that process first, or specify another directory", ErrLocked, holder)
}

// lockWithTimeout is like lock, but waits up to the given duration for another process to release the directory.
func (d directory) lockWithTimeout(wait time.Duration) (io.Closer, error) {
	const retryInterval = 50 * time.Millisecond
	for {
		l, err := d.lock()
		if wait <= 0 || !errors.Is(err, ErrLocked) {
			return l, err
		}
		time.Sleep(retryInterval)
		wait -= retryInterval
	}
}

// isLockHeld reports whether err, from vfs.FS.Lock, means that the lock is taken, as opposed to unsupported. A lock
// held by this process can be recognized only by the error text.
func isLockHeld(goos string, err error) bool {
	var pathErr *os.PathError
	if errors.As(err, &pathErr) {
		return false
	}
	var errno syscall.Errno
	if !errors.As(err, &errno) {
		return strings.Contains(err.Error(), "held by current process")
	}
	if goos == "windows" {
		const sharingViolation = 32 // the file is open elsewhere
		return errno == sharingViolation
	}
	return errno == syscall.EAGAIN || errno == syscall.EWOULDBLOCK || errno == syscall.EACCES
}

// writeOwner records which process has the directory open. It is used only in messages, so it need not be durable.
func (d directory) writeOwner() error {
	host, err := os.Hostname()
	if err != nil {
		host = "an unknown host"
	}
	return d.write(ownerFileName, fmt.Appendf(nil, "process %d on %s\n", os.Getpid(), host), false)
}

// initialize marks the directory as a state directory. If a crash interrupts it, the next Open repeats it.
func (d directory) initialize() error {
	tmp := identityFileName + tmpSuffix
	if err := d.write(tmp, fmt.Appendf(nil, "%s%d\n", identityPrefix, layoutVersion), true); err != nil {
		return err
	}
	if err := d.fs.Rename(d.join(tmp), d.join(identityFileName)); err != nil {
		return err
	}
	return d.sync()
}

// write writes a file in the directory. If sync is set, the contents are durable, but the directory entry is not
// yet.
func (d directory) write(name string, b []byte, sync bool) error {
	f, err := d.fs.Create(d.join(name), vfs.WriteCategoryUnspecified)
	if err != nil {
		return err
	}
	_, err = f.Write(slices.Clone(b)) // a vfs.File may modify the buffer
	if err == nil && sync {
		err = f.Sync()
	}
	if closing := f.Close(); err == nil {
		err = closing
	}
	return err
}

// sync makes the entries of a directory below d durable.
func (d directory) sync(names ...string) error {
	return durable.Sync(d.fs.OpenDir(d.join(names...)))
}

// mkdirAllSynced creates a directory and its parents, and syncs them.
func mkdirAllSynced(fs vfs.FS, path string) error {
	var missing []string
	for p := path; ; p = fs.PathDir(p) {
		_, err := fs.Stat(p)
		if err == nil {
			break
		}
		if !errors.Is(err, os.ErrNotExist) {
			return err
		}
		missing = append(missing, fs.PathDir(p))
		if fs.PathDir(p) == p {
			break
		}
	}
	if err := fs.MkdirAll(path, 0o755); err != nil {
		return err
	}
	for _, p := range missing {
		if err := durable.Sync(fs.OpenDir(p)); err != nil {
			return err
		}
	}
	return nil
}

func readFile(fs vfs.FS, path string) ([]byte, error) {
	f, err := fs.Open(path)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	return io.ReadAll(f)
}

// unrelatedFilesError is the [ErrNotStateDirectory] for a directory that contains unrelated files.
type unrelatedFilesError struct{ firstFile, advice string }

func (e unrelatedFilesError) Error() string {
	return fmt.Sprintf("%v: it contains other files, such as %s; %s", ErrNotStateDirectory, e.firstFile, e.advice)
}

func (unrelatedFilesError) Unwrap() error { return ErrNotStateDirectory }

// inspectForReading is like inspect, for callers that read checkpoints. Its error does not suggest using an empty
// directory.
func (d directory) inspectForReading() (used bool, err error) {
	used, err = d.inspect()
	if unrelated, ok := err.(unrelatedFilesError); ok {
		unrelated.advice = "specify the directory that a job used as its -state-dir"
		return false, unrelated
	}
	return used, err
}
