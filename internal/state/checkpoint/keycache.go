package checkpoint

import (
	"slices"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// A KeyCache is a write-through cache of a database on the local disk, for runners that spill without a [Store]. It uses
// the same kind of log, so it finds a key with one read, and detects most missing keys with none.
//
// A KeyCache caches only the states passed to [KeyCache.Enable], and the caller must report every later change to those
// states. After an error, every lookup misses, which is safe because the database has all values. A KeyCache is not
// safe for concurrent use.
type KeyCache struct {
	log       keyLog
	freeIndex func()
	// cachedStateIDs lists the IDs of the cached states, and everCachedStateIDs those that have ever been cached. Both
	// are sorted.
	cachedStateIDs, everCachedStateIDs []uint64
	buf                                []byte
}

// maxScannedKeys limits the pause when caching of a large state begins.
const maxScannedKeys = 1 << 16

// NewKeyCache returns an empty cache whose index takes about indexBytes. The names of its files begin with path.
func NewKeyCache(path string, indexBytes int) *KeyCache {
	c := &KeyCache{log: keyLog{fs: vfs.Default, baseName: path}}
	c.log.index, c.freeIndex = Allocate(max(1, indexBytes/bucketBytes) * bucketBytes)
	return c
}

// IsNewState reports whether key belongs to a state that can be enabled, because it has never been cached.
func (c *KeyCache) IsNewState(key []byte) bool {
	return c.freeIndex != nil && !slices.Contains(c.everCachedStateIDs, stateIDOf(key))
}

// Enable starts to cache the state that key belongs to. The state must never have been cached before. The scanKeys
// function visits the keys in a range of the database until visit returns false. If the state has only a few keys so
// far, Get can later rule out missing keys without a database lookup.
func (c *KeyCache) Enable(key []byte, scanKeys func(start, end []byte, visit func(key []byte) bool) error) error {
	state := stateIDOf(key)
	c.everCachedStateIDs, c.cachedStateIDs = insertSorted(c.everCachedStateIDs, state), insertSorted(c.cachedStateIDs, state)
	keysLeft := min(len(c.log.index)/bucketBytes*bucketSlots/2, maxScannedKeys) // more keys would saturate the hash buckets' filters
	err := scanKeys(firstKeyOfState(state), firstKeyOfState(state+1), func(key []byte) bool {
		c.log.markInDatabase(key)
		keysLeft--
		return keysLeft >= 0
	})
	if err == nil && keysLeft >= 0 {
		c.log.markFullyIndexed(state)
	}
	return err
}

func (c *KeyCache) isCached(key []byte) bool {
	return slices.Contains(c.cachedStateIDs, stateIDOf(key))
}

// Get appends the value of key to dst if the cache has it. If the definitive result is false, the caller must look the
// key up in the database. If the take argument is true, Get behaves like [Store.Take].
func (c *KeyCache) Get(key, dst []byte, take bool) (value []byte, found, definitive bool) {
	if !c.isCached(key) {
		return dst, false, false
	}
	value, found, definitive, err := c.log.get(key, dst, take)
	if err != nil {
		c.Close()
		return dst, false, false
	}
	return value, found, definitive
}

// Set records the new value of a key. Like Delete and DeleteRange, it returns nil.
func (c *KeyCache) Set(key, value []byte) error { return c.applyChange(key, value, false) }

// Delete records the deletion of a key.
func (c *KeyCache) Delete(key []byte) error { return c.applyChange(key, nil, true) }

// DeleteRange stops caching the states that the range overlaps, because finding its keys would take a scan of the log.
func (c *KeyCache) DeleteRange(start, end []byte) error {
	c.cachedStateIDs = slices.DeleteFunc(c.cachedStateIDs, func(state uint64) bool { return stateIDOf(start) <= state && state <= stateIDOf(end) })
	return nil
}

func (c *KeyCache) applyChange(key, value []byte, deleted bool) error {
	if !c.isCached(key) {
		return nil
	}
	l := &c.log
	l.flushedOffset = l.size() // the database has every record, so any record's index slot may be reused
	_, err := l.appendChange(key, value, deleted, &c.buf)
	if err == nil && l.size() > 4*l.compactedSize+minCompactBytes {
		if err = l.flushWriteBuffer(); err == nil {
			err = l.compact(new([]byte))
		}
	}
	if err != nil {
		c.Close()
	} else if l.size() >= maxLogBytes {
		l.reset()
	}
	return nil
}

// Close removes the cache's file and frees its index. It may be called more than once.
func (c *KeyCache) Close() {
	if c.freeIndex != nil {
		c.log.removeFile()
		c.freeIndex()
		c.log.index, c.freeIndex, c.cachedStateIDs = nil, nil, nil
	}
}
