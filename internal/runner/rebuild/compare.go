package rebuild

import (
	"context"
	"fmt"
	"hash/maphash"
	"reflect"
	"slices"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/sinkcontract/mirror"
	"github.com/millrace/millrace/internal/state/checkpoint"
	"github.com/millrace/millrace/internal/upgrade/describe"
)

// This file compares the keys of a mirror's destination with the rows in the mirror's ledger.
//
// The destination looks up each row of the ledger, and returns its stored key. A scan of the destination then finds the
// keys that no row has claimed. Only hashes of the claimed keys are kept. If those exceed the memory limit, the keys are
// divided into partitions by hash, and each partition takes one pass. A hash collision can hide a surplus row, but
// cannot delete a right one.

// A Comparison is the difference between a destination and a ledger.
type Comparison struct {
	// Surplus is the number of rows that only the destination has. Example is the key of one such or deleted row.
	Surplus int64
	Example string
	// Missing is the number of rows that only the ledger has.
	Missing int64
	// Deleted is the number of rows that were deleted. They do not count as Surplus.
	Deleted int64
	// Collision is a stored key that different rows of the ledger have, or nil.
	Collision *Collision
}

// A Collision is a pair of rows that the destination stores under one key.
type Collision struct {
	Key string
	// Rows are pointers. They may be key rows; see [mirror.KeyRows].
	Rows [2]any
}

const (
	hashBytes = 8
	// rowsPerLookup is the number of rows that are decoded at a time.
	rowsPerLookup = 1000
	// keyOverheadBytes estimates the memory of a key apart from its contents.
	keyOverheadBytes = 96
)

// A comparer compares one mirror with its destination.
type comparer struct {
	// eachBatch passes the rows of the ledger to a function.
	eachBatch func(func(rows []any) error) error
	to        mirror.Reader
	deletes   bool
	// maxBytes limits the hashes of a partition, and separately the keys that await deletion.
	maxBytes int

	seed       maphash.Seed
	partitions uint64
	result     Comparison
}

// Compare compares a mirror with its destination, and optionally deletes the surplus rows. The output of the latest
// checkpoint must be committed, and the ledger must have no later changes.
func (r *Records) Compare(ctx context.Context, in *describe.Input, to mirror.Reader, deletes bool) (Comparison, error) {
	c := &comparer{to: to, deletes: deletes, maxBytes: r.maxBytes}
	c.eachBatch = func(visit func([]any) error) error {
		for _, tap := range in.Taps {
			if err := r.decodeLedger(tap, visit); err != nil {
				return err
			}
		}
		return nil
	}
	var rows int64
	for _, tap := range in.Taps {
		rows += max(r.byTap[tap].digest.Rows, 0)
	}
	err := c.run(ctx, rows)
	return c.result, err
}

// decodeLedger passes pointers to the rows of a tap's ledger to visit, in batches.
func (r *Records) decodeLedger(tap *engine.Tap, visit func(rows []any) error) error {
	var rows []any
	err := r.store.ReadLedger(uint32(r.byTap[tap].ledger), func(stored checkpoint.LedgerRow) error {
		row := reflect.New(tap.Coder.Type()).Interface()
		_, encoded := engine.SplitRecord(stored.Record)

		// The row may alias its encoding, which the reader reuses.
		if _, err := tap.Coder.Decode(slices.Clone(encoded), row); err != nil {
			return fmt.Errorf("decoding a row that the sink has received: %w", err)
		}
		rows = append(rows, row)
		if len(rows) < rowsPerLookup {
			return nil
		}
		batch := rows
		rows = nil
		return visit(batch)
	})
	if err != nil {
		return err
	}
	return visit(rows)
}

// run compares all partitions, given the approximate number of rows in the ledger.
func (c *comparer) run(ctx context.Context, rows int64) error {
	c.seed = maphash.MakeSeed()
	c.partitions = uint64(rows*hashBytes/int64(c.maxBytes)) + 1
	for partition := range c.partitions {
		claimed, err := c.claimKeys(ctx, partition)
		if err != nil {
			return err
		}
		if err := c.findCollision(ctx, claimed); err != nil {
			return err
		}
		if err := c.findSurplus(ctx, partition, claimed); err != nil {
			return err
		}
	}
	return nil
}

// claimKeys returns the sorted hashes of a partition's stored keys that belong to rows of the ledger.
func (c *comparer) claimKeys(ctx context.Context, partition uint64) (claimed []uint64, err error) {
	c.result.Missing = 0 // each pass looks up all rows
	err = c.eachBatch(func(rows []any) error {
		missing, err := c.to.Find(ctx, rows, func(key mirror.Key) {
			if hash := maphash.String(c.seed, key.Text); hash%c.partitions == partition {
				claimed = append(claimed, hash)
			}
		})
		c.result.Missing += int64(missing)
		return err
	})
	slices.Sort(claimed)
	return claimed, err
}

// findCollision looks for different rows with one stored key. It reads the ledger only if a hash was claimed twice.
func (c *comparer) findCollision(ctx context.Context, claimed []uint64) error {
	repeated := map[uint64]bool{}
	for i := 1; i < len(claimed) && len(repeated) < rowsPerLookup; i++ {
		if claimed[i] == claimed[i-1] {
			repeated[claimed[i]] = true
		}
	}
	if len(repeated) == 0 {
		return nil
	}

	findRepeatedKey := func(rows []any) (text string, isFound bool, err error) {
		_, err = c.to.Find(ctx, rows, func(key mirror.Key) {
			if repeated[maphash.String(c.seed, key.Text)] {
				text = key.Text
				isFound = true
			}
		})
		return text, isFound, err
	}
	firstRows := map[string]any{}
	return c.eachBatch(func(rows []any) error {
		if c.result.Collision != nil {
			return nil
		}
		if _, isFound, err := findRepeatedKey(rows); err != nil || !isFound {
			return err
		}

		// Only the lookup of a single row shows which key belongs to it.
		for i, row := range rows {
			key, isFound, err := findRepeatedKey(rows[i : i+1])
			if err != nil {
				return err
			}
			if !isFound {
				continue
			}
			if first, ok := firstRows[key]; ok && !reflect.DeepEqual(first, row) {
				c.result.Collision = &Collision{Key: key, Rows: [2]any{first, row}}
				return nil
			}
			firstRows[key] = row
		}
		return nil
	})
}

// findSurplus counts or deletes the unclaimed keys of a partition.
func (c *comparer) findSurplus(ctx context.Context, partition uint64, claimed []uint64) error {
	for {
		surplus, keys, err := c.scan(ctx, partition, claimed)
		if err != nil {
			return err
		}

		// A missing row may be stored under a key that the lookup cannot match, and would then appear as surplus.
		if surplus == 0 || !c.deletes || c.result.Missing > 0 {
			c.result.Surplus += surplus
			return nil
		}

		// The scan has ended by now, because the destination may allow only one connection.
		deleted, err := c.to.Delete(ctx, keys)
		c.result.Deleted += deleted
		switch {
		case err != nil:
			return err
		case deleted == 0: // another scan would find the same keys
			c.result.Surplus += surplus
			return nil
		case deleted >= surplus:
			return nil
		}
	}
}

// scan returns the number of unclaimed keys in a partition, and as many of those keys as fit in memory.
func (c *comparer) scan(ctx context.Context, partition uint64, claimed []uint64) (surplus int64, keys []mirror.Key, err error) {
	bytes := 0
	err = c.to.Scan(ctx, func(key mirror.Key) {
		hash := maphash.String(c.seed, key.Text)
		if hash%c.partitions != partition {
			return
		}
		if _, isClaimed := slices.BinarySearch(claimed, hash); isClaimed {
			return
		}
		surplus++
		c.result.Example = key.Text
		if c.deletes && bytes < c.maxBytes {
			keys = append(keys, key)
			bytes += 2*len(key.Text) + keyOverheadBytes
		}
	})
	return surplus, keys, err
}
