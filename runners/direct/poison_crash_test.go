package direct_test

import (
	"context"
	"fmt"
	"math/rand/v2"
	"strings"
	"sync"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"

	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/sink"
	"github.com/millrace/millrace/runners/direct"
	"github.com/millrace/millrace/transforms"
)

// fullDisk is a sink whose writes always fail.
type fullDisk struct{ *book }

func (f fullDisk) Open(context.Context, sink.Shard) (sink.Writer[int], error) {
	return fullWriter{&transactionalWriter{book: f.book}}, nil
}

type fullWriter struct{ *transactionalWriter }

func (fullWriter) Write(context.Context, *int, *model.Meta) error { return syscall.ENOSPC }

// twoPoisons returns a pipeline that fails on elements 1 and 4, which fall in different checkpoints.
func twoPoisons() *model.Pipeline {
	var p model.Pipeline
	transforms.TryMap(transforms.Read(&p, &counter{n: 6, pause: 300 * time.Millisecond}), failOnNumbers(map[int]int{1: 99, 4: 99}))
	return &p
}

// withWriteHook wraps fs so that the callback runs before each write that affects whether a quarantine record or a
// checkpoint exists.
func withWriteHook(fs vfs.FS, before func() error) vfs.FS {
	var mu sync.Mutex
	return errorfs.Wrap(fs, errorfs.InjectorFunc(func(op errorfs.Op) error {
		decides := strings.Contains(op.Path, "set-aside") || strings.HasSuffix(op.Path, "/checkpoints") ||
			op.Kind == errorfs.OpRename && strings.Contains(op.Path, "/checkpoints/")
		if !decides || op.Kind.ReadOrWrite() == errorfs.OpIsRead {
			return nil
		}
		mu.Lock()
		defer mu.Unlock()
		return before()
	}))
}

func TestRecordsAreWrittenOnceWhereverTheMachineCrashes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mem, luck := vfs.NewCrashableMem(), rand.New(rand.NewPCG(1, 2))
		var left []*vfs.MemFS
		fs := withWriteHook(mem, func() error {
			for _, percent := range []int{0, 100} { // the percentage of unsynced data that survives the crash
				left = append(left, mem.CrashClone(vfs.CrashCloneCfg{UnsyncedDataPercent: percent, RNG: luck}))
			}
			return nil
		})
		if _, err := quarantiningRunner(fs, 1).Run(t.Context(), twoPoisons()); err != nil || len(left) < 30 {
			t.Fatalf("%v, after %d crashes", err, len(left))
		}
		for i, disk := range left {
			r := quarantiningRunner(disk, 1)
			r.Checkpoints.Every = 700 * time.Millisecond // a different interval puts the elements in different checkpoints
			if _, err := r.Run(t.Context(), twoPoisons()); err != nil {
				t.Fatalf("after crash %d: %v", i, err)
			}
			wantQuarantined(t, disk, "1", "4")
		}
		t.Log(len(left), "crashes")
	})
}

func TestRecordsAreWrittenOnceWhereverTheDiskFails(t *testing.T) {
	for tolerate := range 2 {
		synctest.Test(t, func(t *testing.T) {
			for at, ops := 0, 1; at < ops; at++ {
				mem := vfs.NewMem()
				ops = 0
				r := quarantiningRunner(withWriteHook(mem, func() error {
					if ops++; ops-1 == at {
						return syscall.EIO
					}
					return nil
				}), 1)
				r.Checkpoints.Tolerate = tolerate
				job := r.Start(t.Context(), twoPoisons())
				if _, err := job.Wait(); err != nil { // a job that fails on its first attempt before reading is not restarted automatically
					job = r.Start(t.Context(), twoPoisons())
				}
				_, err := job.Wait()
				if n, _, _ := direct.QuarantineStats(job); err != nil || n != 2 {
					t.Fatalf("with a fault at %d: %v, and %d are counted", at, err, n)
				}
				wantQuarantined(t, mem, "1", "4")
			}
		})
	}
}

func TestRunsThatShareADirectoryReplaceNoFile(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fs := vfs.NewMem()
		for i := range 2 {
			r := quarantiningRunner(fs, 1)
			r.Checkpoints.Dir, r.QuarantineDir = fmt.Sprint("/state", i), "/bad/elements"
			if _, err := r.Run(t.Context(), twoPoisons()); err != nil {
				t.Fatal(err)
			}
		}
		if records := recordsIn(t, fs, "/bad/elements"); len(records) != 4 {
			t.Errorf("the records are %+v", records)
		}
	})
}
