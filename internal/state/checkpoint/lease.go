package checkpoint

import (
	"errors"
	"io"
	"os"
	"time"
)

// A Lease keeps a state directory locked between successive Stores, so that no other process takes it while a job
// waits to restart. The zero value holds no lock. Only one [Store] may use it at a time.
type Lease struct {
	dir            directory
	lock           io.Closer
	wroteOwnerFile bool // a Store has written the OWNER file
}

// acquire locks d unless l already holds the lock. The Store must close the result. l may be nil.
func (l *Lease) acquire(d directory, wait time.Duration) (io.Closer, error) {
	if l == nil {
		return d.lockWithTimeout(wait)
	}
	if l.lock != nil {
		if _, err := d.fs.Stat(d.join(lockFileName)); !errors.Is(err, os.ErrNotExist) {
			return io.NopCloser(nil), nil
		}
		_ = l.Close() // the lock file was deleted, so the lock is no longer effective
	}
	lock, err := d.lockWithTimeout(wait)
	if err != nil {
		return nil, err
	}
	l.dir, l.lock = d, lock
	return io.NopCloser(nil), nil
}

// Close releases the directory.
func (l *Lease) Close() error {
	if l.lock == nil {
		return nil
	}
	if l.wroteOwnerFile {
		_ = l.dir.removeOwner() // the OWNER file is only used in messages
	}
	lock := l.lock
	*l = Lease{}
	return lock.Close()
}

// removeOwner deletes the OWNER file.
func (d directory) removeOwner() error {
	if err := d.fs.Remove(d.join(ownerFileName)); !errors.Is(err, os.ErrNotExist) {
		return err
	}
	return nil
}
