package simulate

import (
	"errors"
	"io"
	"math/rand/v2"
	"os"
	"strings"
	"sync"
	"syscall"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// errCrashed is the error of every call after the process has crashed.
var errCrashed = errors.New("simulate: the process has crashed")

// A simulatedDisk is the file system of one simulated process. It counts mutating operations, and can inject an error or a
// crash at any of them.
//
// Pebble writes to its own directory from background goroutines. Operations in that directory are not counted and never
// fail, so that the number and order of counted operations depend only on the fault schedule. This is safe because no
// later process reads the directory. Hard links into the directory are counted, because Pebble's callers create them,
// not its background goroutines.
type simulatedDisk struct {
	vfs.FS
	persistentStorage
	trace *replayLogger

	mu                 sync.Mutex
	opCount            int
	scheduledFaults    []event // scheduled faults at disk operations, in order
	dirOpCount         int     // number of renames and directory syncs
	scheduledDirFaults []event // scheduled faults at renames and directory syncs, in order
	failUntilOp        int     // all operations fail until the operation count reaches this value
	fullUntilOp        int     // the disk is full until the operation count reaches this value
	crashAfterOp       bool    // crash after the current operation
	dead               bool
	failedOps          int               // number of operations that failed
	storageAfterCrash  persistentStorage // contents after the crash
}

func newSimulatedDisk(m persistentStorage, events, names []event, t *replayLogger) *simulatedDisk {
	return &simulatedDisk{FS: m.mem, persistentStorage: m, trace: t, scheduledFaults: events, scheduledDirFaults: names}
}

// An opKind classifies a mutating disk operation.
type opKind uint8

const (
	opAllocate       opKind = iota // needs free space
	opChangeDirEntry               // changes or syncs directory entries
	opSync
)

// pebbleDir is Pebble's directory. No later process reads it after a crash.
const pebbleDir = stateDir + "/live/"

// beforeOperation counts an operation and decides whether it fails. For a write, the first result is the percentage of
// the data that is written before the error.
func (d *simulatedDisk) beforeOperation(op, path string, kind opKind) (part int, err error) {
	if d.dead {
		return 0, errCrashed
	}
	if strings.HasPrefix(path, pebbleDir) && op != "link" {
		return 100, nil
	}
	d.opCount++
	d.trace.logDiskOperation(d.opCount, op, path)
	part = 100
	for len(d.scheduledFaults) > 0 && d.scheduledFaults[0].at <= d.opCount && err == nil {
		e := d.scheduledFaults[0]
		d.scheduledFaults = d.scheduledFaults[1:]
		part, err = d.applyFault(e)
	}
	if op == "rename" || op == "sync" && kind == opChangeDirEntry {
		d.dirOpCount++
		for len(d.scheduledDirFaults) > 0 && d.scheduledDirFaults[0].at <= d.dirOpCount && err == nil {
			e := d.scheduledDirFaults[0]
			d.scheduledDirFaults = d.scheduledDirFaults[1:]
			part, err = d.applyFault(e)
		}
	}
	if err != nil {
		return part, err
	}
	switch {
	case d.opCount < d.failUntilOp:
		d.failedOps++
		return 0, &os.PathError{Op: op, Path: path, Err: syscall.EIO}
	case d.opCount < d.fullUntilOp && kind == opAllocate:
		d.failedOps++
		return 50, &os.PathError{Op: op, Path: path, Err: syscall.ENOSPC}
	}
	return 100, nil
}

// applyFault injects a scheduled disk fault. Its results have the same meaning as those of [simulatedDisk.beforeOperation].
func (d *simulatedDisk) applyFault(e event) (part int, err error) {
	switch e.kind {
	case doDiskCrash, doDirOpCrash:
		d.crash(e.a, e.b)
		return 0, errCrashed
	case doDiskKill, doDirOpKill:
		d.kill()
		return 0, errCrashed
	case doTornWrite:
		d.crashAfterOp = true // crash after the operation, so that a write can be partly done
		return min(max(0, e.a), 100), errCrashed
	case doDiskFail, doDirOpFail:
		d.failUntilOp = max(d.failUntilOp, d.opCount+max(1, e.a))
	case doDiskFull:
		d.fullUntilOp = max(d.fullUntilOp, d.opCount+max(1, e.a))
	}
	return 100, nil
}

// afterOperation crashes the process if the operation was a torn write.
func (d *simulatedDisk) afterOperation() {
	if d.crashAfterOp && !d.dead {
		d.crash(100, 0)
	}
}

// crash simulates a machine crash. Synced changes survive. keepPercent is the percentage chance that each
// unsynced change survives.
func (d *simulatedDisk) crash(keepPercent, seed int) {
	d.dead = true
	d.storageAfterCrash = storageAfterCrash(d.persistentStorage, keepPercent, rand.New(rand.NewPCG(uint64(seed), 1)))
}

// kill terminates the process without losing unsynced changes.
func (d *simulatedDisk) kill() { d.dead, d.storageAfterCrash = true, d.persistentStorage }

func (d *simulatedDisk) isDead() bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.dead
}

func (d *simulatedDisk) runOperation(op, path string, kind opKind, f func() error) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	defer d.afterOperation()
	if _, err := d.beforeOperation(op, path, kind); err != nil {
		return err
	}
	return f()
}

func (d *simulatedDisk) wrapFile(name string, f vfs.File, err error) (vfs.File, error) {
	if err != nil {
		return nil, err
	}
	return &diskFile{f, d, name, &trackedFile{}}, nil
}

// trackNewFile wraps the new file f and starts tracking its synced length.
func (d *simulatedDisk) trackNewFile(name string, f vfs.File, err error) (vfs.File, error) {
	if err != nil {
		return nil, err
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	n := &trackedFile{}
	d.files[name] = n
	return &diskFile{f, d, name, n}, nil
}

func (d *simulatedDisk) Create(name string, c vfs.DiskWriteCategory) (f vfs.File, err error) {
	err = d.runOperation("create", name, opAllocate, func() error { f, err = d.FS.Create(name, c); return err })
	return d.trackNewFile(name, f, err)
}

func (d *simulatedDisk) OpenReadWrite(name string, c vfs.DiskWriteCategory, o ...vfs.OpenOption) (f vfs.File, err error) {
	err = d.runOperation("create", name, opAllocate, func() error { f, err = d.FS.OpenReadWrite(name, c, o...); return err })
	return d.wrapFile(name, f, err)
}

// ReuseForWrite implements [vfs.FS]. It creates a new file, which the interface permits.
func (d *simulatedDisk) ReuseForWrite(from, to string, c vfs.DiskWriteCategory) (vfs.File, error) {
	if err := d.Rename(from, to); err != nil {
		return nil, err
	}
	return d.Create(to, c)
}

func (d *simulatedDisk) Open(name string, o ...vfs.OpenOption) (vfs.File, error) {
	if d.isDead() {
		return nil, errCrashed
	}
	f, err := d.FS.Open(name, o...)
	return d.wrapFile(name, f, err)
}

func (d *simulatedDisk) OpenDir(name string) (vfs.File, error) {
	if d.isDead() {
		return nil, errCrashed
	}
	f, err := d.FS.OpenDir(name)
	if err != nil {
		return nil, err
	}
	return diskDir{f, d, name}, nil
}

func (d *simulatedDisk) List(name string) ([]string, error) {
	if d.isDead() {
		return nil, errCrashed
	}
	return d.FS.List(name)
}

func (d *simulatedDisk) Stat(name string) (vfs.FileInfo, error) {
	if d.isDead() {
		return nil, errCrashed
	}
	return d.FS.Stat(name)
}

func (d *simulatedDisk) Link(from, to string) error {
	return d.runOperation("link", to, opAllocate, func() error {
		err := d.FS.Link(from, to)
		if f, ok := d.files[from]; ok && err == nil {
			d.files[to] = f
		}
		return err
	})
}

func (d *simulatedDisk) Remove(name string) error {
	return d.runOperation("remove", name, opChangeDirEntry, func() error { d.recordRemoval(name); return d.FS.Remove(name) })
}

func (d *simulatedDisk) RemoveAll(name string) error {
	return d.runOperation("remove all", name, opChangeDirEntry, func() error { d.recordRemoval(name); return d.FS.RemoveAll(name) })
}

func (d *simulatedDisk) Rename(from, to string) error {
	return d.runOperation("rename", to, opChangeDirEntry, func() error {
		err := d.FS.Rename(from, to)
		if err == nil {
			d.recordRename(from, to)
		}
		return err
	})
}

func (d *simulatedDisk) MkdirAll(name string, perm os.FileMode) error {
	return d.runOperation("mkdir", name, opAllocate, func() error { return d.FS.MkdirAll(name, perm) })
}

func (d *simulatedDisk) Lock(name string) (c io.Closer, err error) {
	err = d.runOperation("lock", name, opChangeDirEntry, func() error { c, err = d.FS.Lock(name); return err })
	return c, err
}

// Unwrap implements [vfs.FS]. It returns nil, so that all operations pass through the
// disk.
func (d *simulatedDisk) Unwrap() vfs.FS { return nil }

type diskFile struct {
	vfs.File
	disk *simulatedDisk
	name string
	*trackedFile
}

func (f *diskFile) Write(b []byte) (n int, err error) {
	d := f.disk
	d.mu.Lock()
	defer d.mu.Unlock()
	defer d.afterOperation()
	part, err := d.beforeOperation("write", f.name, opAllocate)
	n, werr := f.File.Write(b[:len(b)*part/100])
	f.writtenBytes += n
	if err == nil {
		err = werr
	}
	return n, err
}

func (f *diskFile) Sync() error {
	return f.disk.runOperation("sync", f.name, opSync, func() error {
		f.syncedBytes = f.writtenBytes
		return f.File.Sync()
	})
}

// A diskDir is an open directory.
type diskDir struct {
	vfs.File
	disk *simulatedDisk
	name string
}

func (f diskDir) Sync() error {
	return f.disk.runOperation("sync", f.name, opChangeDirEntry, func() error {
		f.disk.syncedDirEntries[f.name] = listDir(f.disk.mem, f.name)
		return f.File.Sync()
	})
}

// SyncData implements [vfs.File].
func (f *diskFile) SyncData() error { return f.Sync() }

func (f *diskFile) SyncTo(int64) (full bool, err error) { return true, f.Sync() }

func (f *diskFile) WriteAt([]byte, int64) (int, error) {
	return 0, errors.New("simulate: WriteAt is not supported; files must be written sequentially")
}
