package simulate

import (
	"maps"
	"strings"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// A persistentStorage is the part of a disk that outlives a process: the files, and a record of the changes since the last
// crash.
type persistentStorage struct {
	mem              *vfs.MemFS
	files            map[string]*trackedFile
	renames          map[string]string   // maps old names to new names
	syncedDirEntries map[string][]string // the synced names, by directory
}

// A trackedFile tracks the written and synced lengths of an append-only file. All hard links to the file share it.
type trackedFile struct{ syncedBytes, writtenBytes int }

func newPersistentStorage() persistentStorage { return persistentStorageOf(vfs.NewCrashableMem()) }

func persistentStorageOf(mem *vfs.MemFS) persistentStorage {
	return persistentStorage{mem, map[string]*trackedFile{}, map[string]string{}, map[string][]string{}}
}

// recordRename records a rename.
func (m persistentStorage) recordRename(from, to string) {
	m.recordRemoval(to)
	m.renames[from] = to
	delete(m.renames, to)
	for name, f := range m.files {
		if isWithinPath(name, from) {
			delete(m.files, name)
			m.files[to+name[len(from):]] = f
		}
	}
	for name, synced := range m.syncedDirEntries {
		if isWithinPath(name, from) {
			delete(m.syncedDirEntries, name)
			m.syncedDirEntries[to+name[len(from):]] = synced
		}
	}
}

// recordRemoval records that path no longer exists.
func (m persistentStorage) recordRemoval(path string) {
	maps.DeleteFunc(m.files, func(name string, _ *trackedFile) bool { return isWithinPath(name, path) })
	maps.DeleteFunc(m.syncedDirEntries, func(name string, _ []string) bool { return isWithinPath(name, path) })
}

func isWithinPath(name, path string) bool { return name == path || strings.HasPrefix(name, path+"/") }
