//go:build bench

package followtest

import (
	"errors"
	"os"
	"path/filepath"
	"runtime"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

// BenchmarkFilesByCache is like BenchmarkManyFiles, but ensures that both directories are in the page cache, or that
// neither is. Otherwise, the kernel might cache the small directory and evict the large one. A plain read loop provides
// a baseline for the kernel's own cost.
func BenchmarkFilesByCache(b *testing.B) {
	counts, folders := [2]int{*benchFileCount / 10, *benchFileCount}, [2]string{b.TempDir(), b.TempDir()}
	for i, n := range counts {
		createOneLineFiles(b, folders[i], n)
	}
	for _, cache := range []struct {
		name    string
		prepare func(*testing.B, string)
	}{{"cached", readPlainly}, {"uncached", uncache}} {
		b.Run(cache.name, func(b *testing.B) {
			var ours, loop [2]cost
			for b.Loop() {
				for i, n := range counts {
					cache.prepare(b, folders[i])
					ours[i].add(n, func() { readMany(b, folders[i], n) })
					cache.prepare(b, folders[i])
					loop[i].add(n, func() { readPlainly(b, folders[i]) })
				}
			}
			b.ReportMetric(ours[1].wall/float64(b.N), "µs/file")
			b.ReportMetric(ours[1].cpu/float64(b.N), "CPU-µs/file")
			b.ReportMetric(ours[1].fetched/float64(b.N), "disk-bytes/file")
			b.ReportMetric(ours[1].wall/ours[0].wall, "ratio")
			b.ReportMetric(ours[1].cpu/ours[0].cpu, "CPU-ratio")
			b.ReportMetric(loop[1].wall/loop[0].wall, "loop-ratio")
		})
	}
}

// A cost holds the microseconds spent and the bytes read from disk per file, summed over all rounds.
type cost struct{ wall, cpu, fetched float64 }

// add calls read, which must read n files, and adds its cost per file to c.
func (c *cost) add(n int, read func()) {
	runtime.GC() // exclude the cost of collecting an earlier measurement's garbage
	var before, after unix.Rusage
	unix.Getrusage(unix.RUSAGE_SELF, &before)
	began := time.Now()
	read()
	c.wall += float64(time.Since(began).Microseconds()) / float64(n)
	unix.Getrusage(unix.RUSAGE_SELF, &after)
	c.cpu += float64(after.Utime.Nano()+after.Stime.Nano()-before.Utime.Nano()-before.Stime.Nano()) / 1e3 / float64(n)
	c.fetched += float64(after.Inblock-before.Inblock) * 512 / float64(n)
}

func readPlainly(b *testing.B, folder string) {
	eachFile(b, folder, func(path string) error {
		_, err := os.ReadFile(path)
		return err
	})
}

// uncache drops the content of the files from the page cache.
func uncache(b *testing.B, folder string) {
	synced := false
	eachFile(b, folder, func(path string) error {
		f, err := os.Open(path)
		if err != nil {
			return err
		}
		if !synced { // dirty pages would stay in the page cache
			synced, err = true, unix.Syncfs(int(f.Fd()))
		}
		return errors.Join(err, unix.Fadvise(int(f.Fd()), 0, 0, unix.FADV_DONTNEED), f.Close())
	})
}

func eachFile(b *testing.B, folder string, do func(path string) error) {
	paths, err := filepath.Glob(filepath.Join(folder, "*/*"))
	for i := 0; i < len(paths) && err == nil; i++ {
		err = do(paths[i])
	}
	if err != nil {
		b.Fatal(err)
	}
}
