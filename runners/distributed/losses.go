package distributed

import (
	"encoding/json"
	"fmt"
	"maps"
	"sync"

	"github.com/millrace/millrace/internal/runner/fnapi"
)

// This file keeps the times of reported losses in the job's state, so that they outlive a savepoint. Flink has no state for
// a whole job, and a report has no key group, so every key group that ends a bundle stores all losses of its worker. A
// worker takes over the losses of the key groups that it opens, and reports them like its own.

// lossesStateID names the bag that has the result of Registry.Losses as JSON.
const lossesStateID = "losses"

// A lossCache remembers what the bags of a stage contain, so that a bundle without a new loss makes no state request.
type lossCache struct {
	mu      sync.Mutex
	byGroup map[lossCacheKey]cachedLosses
}

type lossCacheKey struct {
	transform string
	group     int
}

type cachedLosses struct {
	cacheToken string
	losses     map[string]int64
}

func (c *lossCache) get(key lossCacheKey, token string) (losses map[string]int64, ok bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	cached := c.byGroup[key]
	return cached.losses, token != "" && cached.cacheToken == token
}

func (c *lossCache) put(key lossCacheKey, value cachedLosses) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.byGroup == nil {
		c.byGroup = map[lossCacheKey]cachedLosses{}
	}
	c.byGroup[key] = value
}

// syncLosses merges the losses of a key group with those of the worker. A step calls it after the group's work in a bundle.
func (r *bundleContext) syncLosses(p *transformPayload, transform string, g int) error {
	r.warningTransform = transform
	if !p.HasRecords {
		return nil
	}
	key := lossCacheKey{transform, g}
	bag := fnapi.Bag{Transform: transform, Cell: lossesStateID, Key: r.encodedKey(g)}
	token, _ := r.CacheToken()
	stored, isCached := r.storedLosses.get(key, string(token))
	if !isCached {
		var err error
		stored, err = r.readLosses(bag)
		if err != nil {
			return err
		}
		r.w.dataWarnings.RestoreLosses(stored)
	}

	current := r.w.dataWarnings.Losses()
	if !maps.Equal(stored, current) {
		r.Clear(bag)
		r.AppendToBag(bag, encodeLosses(current))
	} else if isCached {
		return nil
	}

	// The runner discards the writes of a failed bundle.
	r.OnEnd(func(failed error) {
		if failed == nil {
			r.storedLosses.put(key, cachedLosses{string(token), current})
		}
	})
	return nil
}

func (r *bundleContext) readLosses(bag fnapi.Bag) (map[string]int64, error) {
	contents, err := r.Get(bag).Bytes()
	if err != nil || len(contents) == 0 {
		return nil, err
	}
	return decodeLosses(contents)
}

// encodeLosses returns the contents of a bag, which has one value.
func encodeLosses(losses map[string]int64) []byte {
	encoded, _ := json.Marshal(losses) // strings and integers always have an encoding
	return fnapi.AppendBytes(nil, encoded)
}

func decodeLosses(contents []byte) (losses map[string]int64, err error) {
	encoded, _, err := fnapi.CutBytes(contents)
	if err == nil {
		err = json.Unmarshal(encoded, &losses)
	}
	if err != nil {
		return nil, fmt.Errorf("distributed: corrupt record of losses from the portable runner: %w", err)
	}
	return losses, nil
}
