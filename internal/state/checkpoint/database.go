package checkpoint

import (
	"context"
	"io"
	"sync/atomic"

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

	// The cache starts small, because a scan would fill it with blocks that are not read again.
	pointReads   atomic.Int64
	enlargeCache func()
}

const (
	// minBlockCacheBytes is the minimum size of the block cache, which should fit the filters and indexes of the tables.
	minBlockCacheBytes = 16 << 20
	// readsBeforeFullCache exceeds the point reads of most restores.
	readsBeforeFullCache = 100_000
)

// BlockCacheBytes returns the size of the block cache, given [Options.CacheBytes].
func BlockCacheBytes(cacheBytes int64) int64 { return max(cacheBytes/2, minBlockCacheBytes) }

func (p *pebbleDB) Get(key []byte) ([]byte, io.Closer, error) {
	if p.pointReads.Add(1) == readsBeforeFullCache {
		p.enlargeCache()
	}
	return p.DB.Get(key)
}

// openDatabase opens the database at path, with a cache of its own.
func openDatabase(path string, o *pebble.Options, cacheBytes int64) (database, error) {
	o.Cache = pebble.NewCache(cacheBytes)
	defer o.Cache.Unref()
	db, err := pebble.Open(path, o)
	if err != nil {
		return nil, err
	}
	release := o.Cache.Reserve(int(max(0, cacheBytes-minBlockCacheBytes)))
	return &pebbleDB{DB: db, cache: o.Cache, enlargeCache: release}, nil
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
	pointReads               int64 // since the database was opened
}

func (p *pebbleDB) levels() levelSizes {
	m := p.Metrics()
	sizes := levelSizes{sublevels: int(m.Levels[0].Sublevels), newBytes: m.Levels[0].TablesSize, pointReads: p.pointReads.Load()}
	for _, l := range m.Levels[1:] {
		sizes.compactedBytes += l.TablesSize
	}
	return sizes
}
