package simulate

import (
	"bytes"
	"io"
	"math/rand/v2"
	"slices"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// storageAfterCrash returns the file system as it would be after a crash. Synced changes survive. keepPercent is
// the percentage chance that each unsynced change survives. A change is an added or removed directory entry, or data
// written to a file; written data may survive only as a prefix. A renamed file keeps at least one of its names.
//
// [vfs.MemFS.CrashClone] is similar, but its random choices depend on map iteration order.
func storageAfterCrash(from persistentStorage, keepPercent int, rng *rand.Rand) persistentStorage {
	left := persistentStorageOf(from.mem.CrashClone(vfs.CrashCloneCfg{}))
	if keepPercent > 0 {
		m := unsyncedChangeApplier{current: from, fsAfterCrash: left.mem, keepPercent: keepPercent, rng: rng}
		m.mergeDir("/")
		m.applyRemovals()
	}
	return left
}

// A unsyncedChangeApplier applies a random subset of a file system's unsynced changes to its synced state.
type unsyncedChangeApplier struct {
	current          persistentStorage
	fsAfterCrash     *vfs.MemFS
	keepPercent      int
	rng              *rand.Rand
	unsyncedRemovals []string // paths whose removal was not synced
}

func (m *unsyncedChangeApplier) changeSurvivesCrash() bool { return m.rng.IntN(100) < m.keepPercent }

// mergeDir merges the directory at path, which exists in both file systems.
func (m *unsyncedChangeApplier) mergeDir(path string) {
	if path+"/" == pebbleDir {
		return
	}
	now, left := listDir(m.current.mem, path), listDir(m.fsAfterCrash, path)
	for _, name := range sortedUnion(now, left) {
		at := m.fsAfterCrash.PathJoin(path, name)
		switch {
		case !slices.Contains(now, name):
			m.unsyncedRemovals = append(m.unsyncedRemovals, at)
		case !slices.Contains(left, name):
			// Any entry of a directory that was never synced may be lost.
			if m.changeSurvivesCrash() || slices.Contains(m.current.syncedDirEntries[path], name) {
				m.addUnsyncedEntry(at)
			}
		case isDir(m.current.mem, at):
			m.mergeDir(at)
		case m.changeSurvivesCrash():
			m.copyFilePrefix(at)
		}
	}
	syncPath(m.fsAfterCrash, path)
}

// addUnsyncedEntry adds a file or directory whose directory entry was not synced.
func (m *unsyncedChangeApplier) addUnsyncedEntry(path string) {
	if isDir(m.current.mem, path) {
		must(m.fsAfterCrash.MkdirAll(path, 0o755))
		m.mergeDir(path)
		return
	}
	m.copyFilePrefix(path)
}

// copyFilePrefix copies a prefix of a file that includes all synced data.
func (m *unsyncedChangeApplier) copyFilePrefix(path string) {
	now := readFile(m.current.mem, path)
	synced := len(now)
	if f, ok := m.current.files[path]; ok {
		synced = f.syncedBytes
	}
	switch {
	case !m.changeSurvivesCrash():
		now = now[:synced]
	case m.rng.IntN(3) == 0:
		now = now[:synced+m.rng.IntN(len(now)-synced+1)]
	}
	writeDurableFile(m.fsAfterCrash, path, now)
}

// applyRemovals applies a random subset of the unsynced removals.
func (m *unsyncedChangeApplier) applyRemovals() {
	for _, path := range m.unsyncedRemovals {
		to, moved := path, false
		for next, ok := m.current.renames[to]; ok && next != path; next, ok = m.current.renames[to] {
			to, moved = next, true
		}
		if moved {
			if _, err := m.fsAfterCrash.Stat(to); err != nil {
				continue
			}
		}
		if m.changeSurvivesCrash() {
			must(m.fsAfterCrash.RemoveAll(path))
			syncPath(m.fsAfterCrash, m.fsAfterCrash.PathDir(path))
		}
	}
}

func sortedUnion(a, b []string) []string {
	all := slices.Concat(a, b)
	slices.Sort(all)
	return slices.Compact(all)
}

// listDir returns the names in a directory, in order.
func listDir(fs vfs.FS, path string) []string {
	names, err := fs.List(path)
	must(err)
	slices.Sort(names)
	return names
}

func isDir(fs vfs.FS, path string) bool {
	info, err := fs.Stat(path)
	must(err)
	return info.IsDir()
}

func readFile(fs vfs.FS, path string) []byte {
	f, err := fs.Open(path)
	must(err)
	defer f.Close()
	b, err := io.ReadAll(f)
	must(err)
	return b
}

// writeDurableFile writes and syncs a file. The caller syncs its directory.
func writeDurableFile(fs vfs.FS, path string, b []byte) {
	f, err := fs.Create(path, vfs.WriteCategoryUnspecified)
	must(err)
	_, err = f.Write(bytes.Clone(b))
	must(err)
	must(f.Sync())
	must(f.Close())
}

func syncPath(fs vfs.FS, path string) {
	f, err := fs.OpenDir(path)
	must(err)
	must(f.Sync())
	must(f.Close())
}

// must panics if err is not nil. In-memory operations are not expected to fail.
func must(err error) {
	if err != nil {
		panic(err)
	}
}
