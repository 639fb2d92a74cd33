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
type LastCheckpointReader struct{ store *Store }

// ErrRemoved indicates that a checkpoint is no longer in its directory.
var ErrRemoved = errors.New("the checkpoint has since been removed")

// lastCheckpointCacheBytes is the block cache size of a LastCheckpointReader.
const lastCheckpointCacheBytes = 4 << 20

// Last opens the checkpoint that s wrote last or, if there is none, the one it restored. s must be closed.
func (s *Store) Last() (*LastCheckpointReader, error) {
	if s.baseCheckpoint == nil {
		return nil, s.wrapError("reading", errors.New("no checkpoint found"))
	}
	l, err := s.openBaseCheckpoint()
	if err != nil {
		return nil, s.wrapError(fmt.Sprint("reading checkpoint ", s.baseCheckpoint.id), err)
	}
	return &LastCheckpointReader{&Store{directory: s.directory, opts: s.opts, log: s.log, workingDB: l}}, nil
}

func (s *Store) openBaseCheckpoint() (*workingDB, error) {
	b, err := readFile(s.fs, s.join(checkpointsDirName, s.baseCheckpoint.dir, manifestFileName))
	if errors.Is(err, os.ErrNotExist) || err == nil && storedChecksum(b) != s.baseCheckpoint.manifestChecksum { // compare checksums, because a recreated directory reuses checkpoint IDs
		return nil, ErrRemoved
	}
	if err != nil {
		return nil, err
	}
	l := &workingDB{log: discardLogger, compactions: newCompactionScheduler()}
	o := pebbleOptions(unlockedFS{s.fs}, l)
	o.ReadOnly, o.ErrorIfNotExists = true, true
	l.db, err = openDatabase(s.join(checkpointsDirName, s.baseCheckpoint.dir), o, lastCheckpointCacheBytes)
	return l, err
}

// Get reads one key of the checkpoint, like [Store.Get].
func (l *LastCheckpointReader) Get(key, dst []byte) (value []byte, found bool, err error) {
	return l.store.Get(key, dst)
}

// Scan iterates over a key range of the checkpoint, like [Store.Scan].
func (l *LastCheckpointReader) Scan(start, end []byte) (iter.Seq2[[]byte, []byte], func() error) {
	return l.store.Scan(start, end)
}

// Close closes the checkpoint's database.
func (l *LastCheckpointReader) Close() error {
	return l.store.wrapError("closing", l.store.workingDB.db.Close())
}

// An unlockedFS prevents Pebble from creating its lock file.
type unlockedFS struct{ vfs.FS }

func (unlockedFS) Lock(string) (io.Closer, error) { return io.NopCloser(nil), nil }

func (u unlockedFS) Unwrap() vfs.FS { return u.FS }
