package checkpoint

import (
	"context"
	"io"

	"github.com/cockroachdb/pebble/v2"
)

// A database is an open [pebble.DB]. The interface keeps Pebble's types out of [Store]'s fields, because Go would
// instantiate their generic code in every package that uses a Store.
type database interface {
	Get(key []byte) ([]byte, io.Closer, error)
	Ingest(ctx context.Context, paths []string) error
	Checkpoint(path string, o ...pebble.CheckpointOption) error
	EstimateDiskUsage(start, end []byte) (uint64, error)
	Close() error

	// iterate opens an iterator over the keys in [start, end). A nil bound means no limit.
	iterate(start, end []byte) (iterator, error)
	// levels describes the tables.
	levels() levelSizes
	// reserveCacheMemory reduces the block cache by the given number of bytes, to leave memory for the index of spilled state.
	reserveCacheMemory(bytes int)
}

// An iterator is a [pebble.Iterator].
type iterator interface {
	First() bool
	SeekGE(key []byte) bool
	Next() bool
	Valid() bool
	Key() []byte
	ValueAndErr() ([]byte, error)
	Error() error
	Close() error
}

type pebbleDB struct {
	*pebble.DB
	cache *pebble.Cache // referenced by DB
}

// openDatabase opens the database at path, with a cache of its own.
func openDatabase(path string, o *pebble.Options, cacheBytes int64) (database, error) {
	o.Cache = pebble.NewCache(cacheBytes)
	defer o.Cache.Unref()
	db, err := pebble.Open(path, o)
	if err != nil {
		return nil, err
	}
	return &pebbleDB{db, o.Cache}, nil
}

func (p *pebbleDB) iterate(start, end []byte) (iterator, error) {
	it, err := p.NewIter(&pebble.IterOptions{LowerBound: start, UpperBound: end})
	if err != nil {
		return nil, err
	}
	return it, nil
}

// levelSizes compares the tables in L0, which overlap, with those that have been compacted.
type levelSizes struct {
	sublevels                int
	newBytes, compactedBytes int64
}

func (p *pebbleDB) levels() levelSizes {
	m := p.Metrics()
	sizes := levelSizes{sublevels: int(m.Levels[0].Sublevels), newBytes: m.Levels[0].TablesSize}
	for _, l := range m.Levels[1:] {
		sizes.compactedBytes += l.TablesSize
	}
	return sizes
}

func (p *pebbleDB) reserveCacheMemory(bytes int) { p.cache.Reserve(bytes) }
