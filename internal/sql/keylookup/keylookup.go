// Package keylookup finds the rows of an external table for the keys of a stream. It adds a cache to
// transforms.AsyncBatches, which batches the keys, keeps their order, and checkpoints those that are pending.
//
// Invariant: the cache is not state. A row of the stream sees its key as the table had it at most [Options.MaxAge] earlier,
// and a failed query gives no result.
package keylookup

import (
	"context"
	"errors"
	"reflect"
	"sync/atomic"
	"time"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/sql/value"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/metric"
	"github.com/millrace/millrace/transforms"
)

const (
	// batchSize is the maximum number of rows of the stream per query.
	batchSize = 1024
	// attempts covers about three seconds. A longer outage is left to the runner, which reports it and waits.
	attempts = 6
)

// Options has the limits of one join.
type Options struct {
	// AtOnce is the maximum number of concurrent queries.
	AtOnce int
	// CacheBytes is the budget of the cache, which the tasks of a process share.
	CacheBytes int64
	// MaxAge is the processing time after which a key is queried again.
	MaxAge time.Duration
}

// A Table is the right side of a join.
type Table struct {
	Options
	// CanMatch reports whether a key may have rows. No other key is queried.
	CanMatch func(key value.Row) bool
	// Query returns the rows of distinct keys, and may include other keys. It must be safe for concurrent use. If its error has
	// the method TooManyRows, it is repeated with fewer keys.
	Query func(ctx context.Context, keys []value.Row) (map[value.Row][]value.Row, error)
}

// A Request has the key and the columns of a row of the stream.
type Request = model.KV[value.Row, value.Row]

// A Result has the columns of a row of the stream, and the rows of the table with its key.
type Result struct {
	Left  value.Row
	Right []value.Row
}

// Usage is the memory of all caches of a pipeline. The zero value is ready for use.
type Usage struct{ bytes atomic.Int64 }

type lookup struct {
	Table
	cache *cache
	// now is the processing time at which a task last received a request, or model.MinTimestamp.
	now                  atomic.Int64
	queries, queriedKeys metric.Counter
}

// Add adds the transforms that look up each request. The last of them has the given name, and stores the pending requests.
func Add(requests model.PCollection[Request], table Table, usage *Usage, name string) model.PCollection[Result] {
	p := requests.Pipeline()
	cacheBytes := metric.NewGauge(p, "sql_lookup_cache_bytes")
	l := &lookup{
		Table:       table,
		cache:       newCache(table.CacheBytes, table.MaxAge, func(delta int64) { cacheBytes.Set(usage.bytes.Add(delta)) }),
		queries:     metric.NewCounter(p, "sql_lookup_queries"),
		queriedKeys: metric.NewCounter(p, "sql_lookup_queried_keys"),
	}
	l.now.Store(int64(model.MinTimestamp))

	calls := transforms.Calls{AtOnce: table.AtOnce, Attempts: attempts}
	return transforms.AsyncBatches(l.readingClock(requests, name+" clock"), calls, batchSize, l.findAll, model.Name(name))
}

// readingClock passes the requests on, and publishes the runner's clock, which a call cannot read outside its task.
func (l *lookup) readingClock(requests model.PCollection[Request], name string) model.PCollection[Request] {
	fuse := func(op *engine.Op, outs [][]any) any {
		next := engine.Tee[Request](outs[0])
		return engine.Emit[Request](func(m *model.Meta, r *Request) {
			if now := int64(op.ProcessingTime()); now != l.now.Load() {
				l.now.Store(now)
			}
			next(m, r)
		})
	}
	p := requests.Pipeline()
	n := p.Add(model.Definition{
		Kind:    "ReadClock",
		Class:   model.Fused,
		Spec:    engine.FuseFunc(fuse),
		Inputs:  []model.Input{requests},
		Outputs: []reflect.Type{reflect.TypeFor[Request]()},
		Traits:  model.Traits{KeepsAll: true},
		Options: []model.Option{model.Name(name)},
	})
	return model.OutputOf[Request](p, n, 0)
}

// clock falls back to the wall clock, because a restored request does not pass readingClock.
func (l *lookup) clock() model.Timestamp {
	if now := model.Timestamp(l.now.Load()); now > model.MinTimestamp {
		return now
	}
	return model.TimestampOf(time.Now())
}

func (l *lookup) findAll(ctx context.Context, requests []Request) ([]Result, error) {
	now := l.clock()
	rowsByKey := make(map[value.Row][]value.Row, len(requests))
	var uncached []value.Row
	for _, r := range requests {
		if _, isRepeated := rowsByKey[r.Key]; isRepeated || !l.CanMatch(r.Key) {
			continue
		}
		rows, isCached := l.cache.get(r.Key, now)
		rowsByKey[r.Key] = rows
		if !isCached {
			uncached = append(uncached, r.Key)
		}
	}

	if len(uncached) > 0 {
		l.queriedKeys.Add(int64(len(uncached)))
		if err := l.query(ctx, uncached, rowsByKey); err != nil {
			// No row of the stream is at fault, so none may be quarantined. The runner waits for an outage.
			return nil, transforms.NoDeadLetter(err)
		}
		l.cache.put(rowsByKey, uncached, now)
	}

	results := make([]Result, len(requests))
	for i, r := range requests {
		results[i] = Result{Left: r.Value, Right: rowsByKey[r.Key]}
	}
	return results, nil
}

// query adds the rows of the given keys to rowsByKey.
func (l *lookup) query(ctx context.Context, keys []value.Row, rowsByKey map[value.Row][]value.Row) error {
	l.queries.Inc()
	found, err := l.Query(ctx, keys)
	if len(keys) > 1 && errors.As(err, new(interface{ TooManyRows() })) {
		half := len(keys) / 2
		if err := l.query(ctx, keys[:half], rowsByKey); err != nil {
			return err
		}
		return l.query(ctx, keys[half:], rowsByKey)
	}

	// The rows of any other key may be incomplete.
	for _, key := range keys {
		rowsByKey[key] = found[key]
	}
	return err
}
