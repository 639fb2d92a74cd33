package localdb

import (
	"errors"
	"fmt"
	"os"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"
)

// A slowDisk holds up the writing of tables until resume is closed. If isFull is set, writes to the files whose paths
// contain failing then fail.
type slowDisk struct {
	resume  chan struct{}
	isFull  atomic.Bool
	failing string
}

func (d *slowDisk) inject(op errorfs.Op) error {
	if op.Kind != errorfs.OpFileWrite {
		return nil
	}
	if strings.HasSuffix(op.Path, ".sst") {
		<-d.resume
	}
	if d.isFull.Load() && strings.Contains(op.Path, d.failing) {
		return errors.New("no space left on device")
	}
	return nil
}

const valueCount, valueBytes = 200, 100_000

// stallWrites opens a database on the disk, and writes to it until it stalls. The channel receives the writer's result.
func stallWrites(t *testing.T, disk *slowDisk) (*Database, <-chan error) {
	t.Helper()
	fs := errorfs.Wrap(vfs.NewMem(), errorfs.InjectorFunc(disk.inject))
	db, err := Open("db", Options{FS: fs, OnFailure: func(error) {}})
	if err != nil {
		t.Fatal(err)
	}
	db.Acquire()
	result := make(chan error, 1)
	go func() {
		defer db.Release()
		var err error
		for i := 0; i < valueCount && err == nil; i++ {
			b := db.NewBatch()
			err = errors.Join(b.Set(fmt.Append(nil, i), make([]byte, valueBytes), nil), db.Commit(b))
		}
		result <- err
	}()

	time.Sleep(time.Second)
	if size := int64(db.Metrics().MemTable.Size); size > (maxMemTables+1)*db.memTableBytes {
		t.Errorf("the memtables take %d bytes while no flush ends", size)
	}
	return db, result
}

func TestWritesWaitForASlowDisk(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		disk := &slowDisk{resume: make(chan struct{})}
		db, result := stallWrites(t, disk)
		defer db.Shutdown(func() {})

		close(disk.resume)
		if err := <-result; err != nil {
			t.Fatal(err)
		}
		for i := range valueCount {
			value, _, err := db.Read(db.DB, fmt.Append(nil, i), nil)
			if err != nil || len(value) != valueBytes {
				t.Fatalf("key %d has %d bytes: %v", i, len(value), err)
			}
		}
	})
}

// The database's own files may be what fills the disk, so it must not wait for free space.
func TestADatabaseIsRemovedIfTheDiskFillsDuringAStall(t *testing.T) {
	for name, failing := range map[string]string{"all files": "", "tables": ".sst", "the manifest": "MANIFEST"} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				disk := &slowDisk{resume: make(chan struct{}), failing: failing}
				db, result := stallWrites(t, disk)

				disk.isFull.Store(true)
				close(disk.resume)
				if err := <-result; !errors.Is(err, ErrUnavailable) {
					t.Errorf("the writer ended with %v", err)
				}
				closed := make(chan struct{})
				db.Shutdown(func() { close(closed) })
				<-closed
				if _, err := db.options.FS.Stat("db"); !errors.Is(err, os.ErrNotExist) {
					t.Errorf("the directory remains: %v", err)
				}
			})
		})
	}
}
