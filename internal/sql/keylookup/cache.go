package keylookup

import (
	"strings"
	"sync"
	"time"

	"github.com/millrace/millrace/internal/sql/value"
	"github.com/millrace/millrace/model"
)

// The memory of an entry and of a row besides their bytes: the struct, its slot in a map that has just grown, and padding.
const (
	entryOverheadBytes = 160
	rowOverheadBytes   = 32
)

// A cache holds the rows of recently used keys, including keys without rows. It is safe for concurrent use.
type cache struct {
	maxBytes int64
	maxAge   time.Duration
	// onResize is called with each change of bytes.
	onResize func(delta int64)

	mu      sync.Mutex
	bytes   int64
	entries map[value.Row]*entry
	// ring is the sentinel of a circular list, which starts with the most recently used entry.
	ring entry
}

type entry struct {
	key            value.Row
	rows           []value.Row
	bytes          int64
	queriedAt      model.Timestamp
	previous, next *entry
}

func newCache(maxBytes int64, maxAge time.Duration, onResize func(int64)) *cache {
	c := &cache{maxBytes: maxBytes, maxAge: maxAge, onResize: onResize, entries: map[value.Row]*entry{}}
	c.ring.previous = &c.ring
	c.ring.next = &c.ring
	return c
}

// get returns the rows of a key, unless they are absent or have expired.
func (c *cache) get(key value.Row, now model.Timestamp) (rows []value.Row, ok bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	e := c.entries[key]

	// An entry from the future must expire too, because the clock can be set back.
	if e == nil || now.Sub(e.queriedAt).Abs() >= c.maxAge {
		return nil, false
	}
	e.unlink()
	c.pushFront(e)
	return e.rows, true
}

// put stores the rows of each key, and evicts the least recently used keys to make room.
func (c *cache) put(rowsByKey map[value.Row][]value.Row, keys []value.Row, queriedAt model.Timestamp) {
	c.mu.Lock()
	defer c.mu.Unlock()
	before := c.bytes
	for _, key := range keys {
		if old := c.entries[key]; old != nil {
			c.remove(old)
		}
		e := newEntry(key, rowsByKey[key], queriedAt)
		if e.bytes > c.maxBytes {
			continue
		}
		for c.bytes+e.bytes > c.maxBytes {
			c.remove(c.ring.previous)
		}
		c.entries[e.key] = e
		c.bytes += e.bytes
		c.pushFront(e)
	}
	c.onResize(c.bytes - before)
}

func newEntry(key value.Row, rows []value.Row, queriedAt model.Timestamp) *entry {
	// The key shares its memory with a row of the stream, which the cache must not retain.
	e := &entry{key: value.Row(strings.Clone(string(key))), rows: rows, queriedAt: queriedAt}
	e.bytes = int64(entryOverheadBytes + len(key))
	for _, row := range rows {
		e.bytes += int64(rowOverheadBytes + len(key) + len(row)) // a row is allocated together with its key
	}
	return e
}

func (c *cache) remove(e *entry) {
	e.unlink()
	delete(c.entries, e.key)
	c.bytes -= e.bytes
}

func (c *cache) pushFront(e *entry) {
	e.previous = &c.ring
	e.next = c.ring.next
	e.previous.next = e
	e.next.previous = e
}

func (e *entry) unlink() {
	e.previous.next = e.next
	e.next.previous = e.previous
}
