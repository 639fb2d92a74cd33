package checkpoint

import (
	"errors"
	"fmt"
	"io"
	"iter"
	"os"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// LastCheckpointReader provides read-only access to the last checkpoint of a closed store. It takes no lock, so another job may open
// the directory. Reads fail once that job removes the checkpoint.
type LastCheckpointReader struct{ s *Store }

// ErrRemoved indicates that a checkpoint is no longer in its directory.
var ErrRemoved = errors.New("the checkpoint has since been removed")

// lastCacheBytes is the block cache size of a LastCheckpointReader.
const lastCacheBytes = 4 << 20

// Last opens the checkpoint that s wrote last or, if there is none, the one it restored. s must be closed.
func (s *Store) Last() (*LastCheckpointReader, error) {
	if s.base == nil {
		return nil, s.wrapError("reading", errors.New("no checkpoint found"))
	}
	l, err := s.openBaseCheckpoint()
	if err != nil {
		return nil, s.wrapError(fmt.Sprint("reading checkpoint ", s.base.id), err)
	}
	return &LastCheckpointReader{&Store{directory: s.directory, o: s.o, log: s.log, live: l}}, nil
}

func (s *Store) openBaseCheckpoint() (*workingDB, error) {
	b, err := readFile(s.fs, s.join(checkpointsName, s.base.dir, manifestName))
	if errors.Is(err, os.ErrNotExist) || err == nil && storedChecksum(b) != s.base.sum { // compare checksums, because a recreated directory reuses checkpoint IDs
		return nil, ErrRemoved
	}
	if err != nil {
		return nil, err
	}
	l := &workingDB{log: quietLog, compactions: newCompactionScheduler()}
	o := pebbleOptions(unlockedFS{s.fs}, l)
	o.ReadOnly, o.ErrorIfNotExists = true, true
	l.db, err = openDatabase(s.join(checkpointsName, s.base.dir), o, lastCacheBytes)
	return l, err
}

// Get reads one key of the checkpoint, like [Store.Get].
func (l *LastCheckpointReader) Get(key, dst []byte) (value []byte, found bool, err error) {
	return l.s.Get(key, dst)
}

// Scan iterates over a key range of the checkpoint, like [Store.Scan].
func (l *LastCheckpointReader) Scan(start, end []byte) (iter.Seq2[[]byte, []byte], func() error) {
	return l.s.Scan(start, end)
}

// Close closes the checkpoint's database.
func (l *LastCheckpointReader) Close() error { return l.s.wrapError("closing", l.s.live.db.Close()) }

// An unlockedFS prevents Pebble from creating its lock file.
type unlockedFS struct{ vfs.FS }

func (unlockedFS) Lock(string) (io.Closer, error) { return io.NopCloser(nil), nil }

func (u unlockedFS) Unwrap() vfs.FS { return u.FS }
