package checkpoint

import (
	"cmp"
	"fmt"
	"runtime"
	"slices"

	"github.com/cockroachdb/pebble/v2/objstorage/objstorageprovider"
	"github.com/cockroachdb/pebble/v2/sstable"
	"github.com/cockroachdb/pebble/v2/vfs"
)

const (
	// maxTableKeys is the maximum number of keys in a table. A read loads the table's whole filter, which must fit in a
	// small cache.
	maxTableKeys = 64 << 10
	// smallTableBytes is the size of the buffer below which its table should be merged with others.
	smallTableBytes = 256 << 10
)

// lowestKey is deleted by each small table, so that all of them overlap. Pebble never merges a table that overlaps no other.
// No state has this key, because a state ID has four bytes.
var lowestKey = []byte{0}

// stageBuffer writes the buffered changes as staged tables. If it fails, it removes them, to free disk space for the retry.
func (s *Store) stageBuffer() error {
	ranges, rest := s.buffer.net()
	var paths []string
	for len(ranges) > 0 || len(rest.order) > 0 {
		part := rest
		part.order = rest.order[:min(len(rest.order), maxTableKeys)]
		path := s.join(stagedDirName, fmt.Sprintf("%06d.sst", s.tableNameCounter+len(paths)+1))
		paths = append(paths, path)
		if err := s.writeTable(path, ranges, part); err != nil {
			for _, path := range paths {
				_ = s.fs.Remove(path) // otherwise a later table overwrites the file
			}
			return err
		}
		ranges = nil
		rest.order = rest.order[len(part.order):]
	}
	s.tableNameCounter += len(paths)
	s.stagedTablePaths = append(s.stagedTablePaths, paths...)
	s.hasStagedDrops = s.hasStagedDrops || s.buffer.deletesMuch()
	return nil
}

// writeTable writes and syncs a table. Its range deletions do not affect its own entries.
func (s *Store) writeTable(path string, ranges []rangeDeletion, sorted sortedChanges) (err error) {
	f, err := s.fs.Create(path, vfs.WriteCategoryUnspecified)
	if err != nil {
		return err
	}
	w := sstable.NewWriter(objstorageprovider.NewFileWritable(f), writerOptions())
	defer func() { err = cmp.Or(err, w.Close()) }()

	for _, d := range ranges {
		if err := w.DeleteRange(d.start, d.end); err != nil {
			return err
		}
	}
	if s.buffer.size < smallTableBytes {
		if err := w.Delete(lowestKey); err != nil {
			return err
		}
	}
	for batch := range slices.Chunk(sorted.order, prefetchedChanges) {
		prefetch(sorted.changes, batch)
		for _, i := range batch {
			if c := sorted.changes[i]; c.isDeletion() {
				err = w.Delete(c.key())
			} else {
				err = w.Set(c.key(), c.value())
			}
			if err != nil {
				return err
			}
		}
	}
	return nil
}

const prefetchedChanges = 32

// prefetch loads changes into the CPU caches. Sorted changes are scattered over the arena, and only a short loop lets the
// CPU overlap their cache misses.
func prefetch(changes []change, batch []uint32) {
	var sum byte
	for _, i := range batch {
		c := changes[i]
		sum += c[0] + c[len(c)/2] + c[len(c)-1]
	}
	runtime.KeepAlive(sum)
}
