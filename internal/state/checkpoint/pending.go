package checkpoint

import (
	"bytes"
	"encoding/binary"
	"iter"
	"slices"
	"sort"

	"github.com/cockroachdb/pebble/v2/objstorage/objstorageprovider"
	"github.com/cockroachdb/pebble/v2/sstable"
	"github.com/cockroachdb/pebble/v2/vfs"
)

// Changes is a task's state delta since the last checkpoint. The range deletions in Drops, each [start, end), apply
// first, then the deletions in DeletedKeys, then Puts. The slices are valid only during iteration.
//
// The implementation may have a Len method, which returns the number of changes. If it has a Format method, the next
// checkpoint and all later ones use at least the manifest format version that the method returns.
type Changes interface {
	Drops() iter.Seq2[[]byte, []byte]
	DeletedKeys() iter.Seq[[]byte]
	Puts() iter.Seq2[[]byte, []byte]
}

// requireFormat raises the store's format version to the one that c requires.
func (s *Store) requireFormat(c Changes) {
	if c, ok := c.(interface{ Format() int }); ok {
		s.minFormatVersion = max(s.minFormatVersion, c.Format())
	}
}

// pendingChanges buffers changes until they are written as one table. Later changes override earlier ones.
type pendingChanges struct {
	arena          []byte // arena for keys and values
	entries        []pendingEntry
	rangeDeletions []rangeDeletion
	sequenceNumber uint32
	size           int  // approximate memory use
	prefetched     byte // keeps the compiler from removing the loads of prefetch
}

type pendingEntry struct {
	key, value     []byte
	sequenceNumber uint32
	deleted        bool
}

type rangeDeletion struct {
	start, end     []byte
	sequenceNumber uint32
}

const (
	pendingEntryOverheadBytes = 64
	arenaBlockBytes           = 1 << 20
	// maxPendingBytes is the size at which the pending changes are written as a table, which bounds their memory use.
	maxPendingBytes = 64 << 20
)

// pendingBytesFor lowers maxPendingBytes for a small memory budget.
func pendingBytesFor(cacheBytes int64) int {
	return int(min(max(cacheBytes/2, maxPendingBytes/4), maxPendingBytes))
}

func (p *pendingChanges) isEmpty() bool { return len(p.entries) == 0 && len(p.rangeDeletions) == 0 }

// deletesMuch reports whether a compaction would free more space than the size of the changes suggests.
func (p *pendingChanges) deletesMuch() bool {
	deletions := 0
	for i := range p.entries {
		if p.entries[i].deleted {
			deletions++
		}
	}
	return len(p.rangeDeletions) > 0 || 4*deletions > 3*len(p.entries)
}

func (p *pendingChanges) reset() {
	clear(p.entries)
	*p = pendingChanges{arena: p.arena[:0], entries: p.entries[:0]}
	if cap(p.arena) > arenaBlockBytes {
		p.arena = nil
	}
}

func (p *pendingChanges) nextSequenceNumber() uint32 {
	p.sequenceNumber++
	return p.sequenceNumber
}

// copyToArena copies b into the arena.
func (p *pendingChanges) copyToArena(b []byte) []byte {
	if cap(p.arena)-len(p.arena) < len(b) {
		p.arena = make([]byte, 0, max(arenaBlockBytes, len(b)))
	}
	start := len(p.arena)
	p.arena = append(p.arena, b...)
	p.size += len(b)
	return p.arena[start:len(p.arena):len(p.arena)]
}

func (p *pendingChanges) deleteRange(start, end []byte) {
	if bytes.Compare(start, end) < 0 {
		p.rangeDeletions = append(p.rangeDeletions, rangeDeletion{p.copyToArena(start), p.copyToArena(end), p.nextSequenceNumber()})
		p.size += pendingEntryOverheadBytes
	}
}

// reserve makes room for n further changes, as far as they can fit in one table of the given size.
func (p *pendingChanges) reserve(n, tableBytes int) {
	n = min(n, max(tableBytes-p.size, 0)/pendingEntryOverheadBytes)
	if cap(p.entries)-len(p.entries) < n {
		p.entries = slices.Grow(p.entries, max(n, len(p.entries)))
	}
}

func (p *pendingChanges) addChange(key, value []byte, deleted bool) {
	if len(p.entries) == cap(p.entries) { // append would grow a large slice by a quarter, and copy each entry five times
		p.entries = slices.Grow(p.entries, len(p.entries))
	}
	p.entries = append(p.entries, pendingEntry{p.copyToArena(key), p.copyToArena(value), p.nextSequenceNumber(), deleted})
	p.size += pendingEntryOverheadBytes
}

// normalize sorts the entries, keeps only the last change of each key and merges overlapping range deletions.
func (p *pendingChanges) normalize() {
	if !isAscending(p.entries) { // the changes of a ledger often are
		var hasEqual bool
		p.entries, hasEqual = sortEntries(p.entries)
		if hasEqual {
			p.entries = slices.CompactFunc(p.entries, func(a, b pendingEntry) bool { return bytes.Equal(a.key, b.key) })
		}
	}

	dropped := false
	for _, d := range p.rangeDeletions {
		i := sort.Search(len(p.entries), func(i int) bool { return bytes.Compare(p.entries[i].key, d.start) >= 0 })
		for ; i < len(p.entries) && bytes.Compare(p.entries[i].key, d.end) < 0; i++ {
			if e := &p.entries[i]; e.sequenceNumber < d.sequenceNumber {
				e.sequenceNumber, dropped = 0, true
			}
		}
	}
	if dropped {
		p.entries = slices.DeleteFunc(p.entries, func(e pendingEntry) bool { return e.sequenceNumber == 0 })
	}

	slices.SortFunc(p.rangeDeletions, func(a, b rangeDeletion) int { return bytes.Compare(a.start, b.start) })
	union := p.rangeDeletions[:0]
	for _, d := range p.rangeDeletions {
		if n := len(union); n > 0 && bytes.Compare(d.start, union[n-1].end) <= 0 {
			if bytes.Compare(d.end, union[n-1].end) > 0 {
				union[n-1].end = d.end
			}
			continue
		}
		union = append(union, d)
	}
	p.rangeDeletions = union
}

// isAscending reports whether each key is greater than the one before.
func isAscending(entries []pendingEntry) bool {
	for i := 1; i < len(entries); i++ {
		if bytes.Compare(entries[i-1].key, entries[i].key) >= 0 {
			return false
		}
	}
	return true
}

// isRangeDeleted reports whether a key is covered by a range deletion. p must be normalized.
func (p *pendingChanges) isRangeDeleted(key []byte) bool {
	i := sort.Search(len(p.rangeDeletions), func(i int) bool { return bytes.Compare(p.rangeDeletions[i].end, key) > 0 })
	return i < len(p.rangeDeletions) && bytes.Compare(p.rangeDeletions[i].start, key) <= 0
}

// writeTable writes and syncs the table. A table's range deletions do not affect its own entries.
func (p *pendingChanges) writeTable(fs vfs.FS, path string, o sstable.WriterOptions) error {
	p.normalize()
	f, err := fs.Create(path, vfs.WriteCategoryUnspecified)
	if err != nil {
		return err
	}
	w := sstable.NewWriter(objstorageprovider.NewFileWritable(f), o)
	for _, d := range p.rangeDeletions {
		if err == nil {
			err = w.DeleteRange(d.start, d.end)
		}
	}
	for i, e := range p.entries {
		if err != nil {
			break
		}
		if i%prefetchedEntries == 0 {
			p.prefetch(p.entries[i:min(i+prefetchedEntries, len(p.entries))])
		}
		if e.deleted {
			err = w.Delete(e.key)
		} else {
			err = w.Set(e.key, e.value)
		}
	}
	if closing := w.Close(); err == nil {
		err = closing
	}
	return err
}

// prefetchedEntries is the number of entries that writeTable loads at once.
const prefetchedEntries = 32

// prefetch loads entries into the processor's cache. Sorted entries are scattered over the arena, and only a short loop
// lets the processor overlap their cache misses.
func (p *pendingChanges) prefetch(entries []pendingEntry) {
	var sum byte
	for i := range entries {
		e := &entries[i]
		if len(e.key) > 0 {
			sum += e.key[0] + e.key[len(e.key)-1]
		}
		if len(e.value) > 0 {
			sum += e.value[len(e.value)/2] + e.value[len(e.value)-1]
		}
	}
	p.prefetched = sum
}

// A DroppedState is the [Changes] that delete all entries of the state cell or ledger with this ID.
type DroppedState uint32

// Drops implements [Changes].
func (d DroppedState) Drops() iter.Seq2[[]byte, []byte] {
	return func(yield func(start, end []byte) bool) {
		yield(binary.BigEndian.AppendUint32(nil, uint32(d)), binary.BigEndian.AppendUint32(nil, uint32(d)+1))
	}
}

// DeletedKeys implements [Changes].
func (DroppedState) DeletedKeys() iter.Seq[[]byte] { return func(func([]byte) bool) {} }

// Puts implements [Changes].
func (DroppedState) Puts() iter.Seq2[[]byte, []byte] { return func(func(_, _ []byte) bool) {} }
