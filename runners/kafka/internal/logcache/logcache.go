// Package logcache keeps copies of changelogs on the local disk, so that a restore fetches only the tail from the
// cluster.
//
// A copy is a cache. It receives only committed records, and is never synced. After a crash, it ends at its first
// incomplete record. Its format has no compatibility guarantee; a new format uses different file names.
//
// A key group's directory contains segments, named by their first offset. Each snapshot starts a segment, and
// earlier segments are deleted once it is complete. An externally stored snapshot is cached as a separate file.
package logcache

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
	"sync"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// A Dir holds the copies of one worker. It is safe for concurrent use. A nil Dir stores nothing.
type Dir struct {
	// Path is the worker's own directory.
	Path string

	unlock func() error
	logs   []*groupCache
}

// maxWorkers is the number of workers that can share a directory.
const maxWorkers = 256

// Open locks the first subdirectory of path that no other worker holds. It calls failed whenever a copy is
// discarded.
func Open(path string, groups int, failed func(group int, err error)) (*Dir, error) {
	for i := range maxWorkers {
		d := &Dir{Path: filepath.Join(path, strconv.Itoa(i))}
		if err := os.MkdirAll(d.Path, 0o700); err != nil {
			return nil, err
		}
		lock, err := vfs.Default.Lock(filepath.Join(d.Path, "LOCK"))
		if errors.As(err, new(*fs.PathError)) {
			return nil, err // an I/O error, not lock contention
		} else if err != nil {
			continue
		}
		d.unlock = sync.OnceValue(lock.Close)
		for g := range groups {
			d.logs = append(d.logs, &groupCache{path: filepath.Join(d.Path, strconv.Itoa(g)), lastUsed: time.Now(), onFailure: func(err error) { failed(g, err) }})
		}
		return d, nil
	}
	return nil, fmt.Errorf("no directory in %s can be locked; choose one on a local disk", path)
}

// Close revokes all leases and unlocks the directory.
func (d *Dir) Close() error {
	if d == nil {
		return nil
	}
	for _, l := range d.logs {
		l.mu.Lock()
		l.holder, l.closed = nil, true
		l.closeFile()
		l.mu.Unlock()
	}
	return d.unlock()
}

// Bytes is the size of the copy of a key group.
func (d *Dir) Bytes(group int) (sum int64) {
	if d == nil {
		return 0
	}
	files, _ := os.ReadDir(d.logs[group].path)
	for _, f := range files {
		if info, err := f.Info(); err == nil {
			sum += info.Size()
		}
	}
	return sum
}

// Expire removes the copies that have not been needed for longer than after.
func (d *Dir) Expire(now time.Time, after time.Duration, needed func(group int) bool) {
	if d == nil {
		return
	}
	for g, l := range d.logs {
		needs := needed(g)
		if !l.mu.TryLock() { // in use
			continue
		}
		if needs {
			l.lastUsed = now
		} else if now.Sub(l.lastUsed) > after && !l.closed {
			l.holder = nil
			l.clear()
		}
		l.mu.Unlock()
	}
}
