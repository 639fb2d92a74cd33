package plan

import (
	"hash/maphash"
	"strings"

	"github.com/millrace/millrace/internal/sql/value"
)

// maxCachedKeyBytes limits the memory that a keyCache retains.
const maxCachedKeyBytes = 256

var keyCacheSeed = maphash.MakeSeed()

// A keyCache avoids an allocation for a key that has occurred recently. State retains keys, so unlike the rows of a batch,
// they cannot share an allocation. The zero value is ready to use.
type keyCache struct {
	keys *[512]value.Row // by hash
}

// copyOf returns an immutable row that equals key.
func (c *keyCache) copyOf(key value.Row) value.Row {
	if len(key) == 0 || len(key) > maxCachedKeyBytes {
		return value.Row(strings.Clone(string(key)))
	}
	if c.keys == nil {
		c.keys = new([512]value.Row)
	}
	cached := &c.keys[maphash.String(keyCacheSeed, string(key))%uint64(len(c.keys))]
	if *cached != key {
		*cached = value.Row(strings.Clone(string(key)))
	}
	return *cached
}
