package backend

import "iter"

// Changes is the incremental update that a checkpoint applies to the stored state. Range and key deletions apply
// before puts.
//
// Changes are kept in batches of about batchBytes, because growing a single buffer would stall the task while it is
// copied.
type Changes struct {
	fullBatches []changeBatch
	changeBatch
}

// A changeBatch is a set of puts and deletions. Their keys and values are stored as offsets into the batch's bytes
// field.
type changeBatch struct {
	rangeDeletes []keyRange
	deletes      []byteSpan
	puts         []putSpan
	bytes        []byte
}

const batchBytes = 1 << 20

type byteSpan struct{ start, end int }

type keyRange struct{ start, end byteSpan }

type putSpan struct{ key, value byteSpan }

// Len is the number of changes.
func (c *Changes) Len() (n int) {
	for b := range c.batches() {
		n += len(b.rangeDeletes) + len(b.deletes) + len(b.puts)
	}
	return n
}

// Size is the total size in bytes of the changed keys and values.
func (c *Changes) Size() (n int) {
	for b := range c.batches() {
		n += len(b.bytes)
	}
	return n
}

func (c *Changes) batches() iter.Seq[*changeBatch] {
	return func(yield func(*changeBatch) bool) {
		for i := range c.fullBatches {
			if !yield(&c.fullBatches[i]) {
				return
			}
		}
		yield(&c.changeBatch)
	}
}

// Drops returns the deleted key ranges.
func (c *Changes) Drops() iter.Seq2[[]byte, []byte] {
	return func(yield func(start, end []byte) bool) {
		for b := range c.batches() {
			for _, d := range b.rangeDeletes {
				if !yield(b.bytesAt(d.start), b.bytesAt(d.end)) {
					return
				}
			}
		}
	}
}

// DeletedKeys returns the individually deleted keys.
func (c *Changes) DeletedKeys() iter.Seq[[]byte] {
	return func(yield func([]byte) bool) {
		for b := range c.batches() {
			for _, s := range b.deletes {
				if !yield(b.bytesAt(s)) {
					return
				}
			}
		}
	}
}

// Puts returns the inserted and updated entries.
func (c *Changes) Puts() iter.Seq2[[]byte, []byte] {
	return func(yield func(key, value []byte) bool) {
		for b := range c.batches() {
			for _, p := range b.puts {
				if !yield(b.bytesAt(p.key), b.bytesAt(p.value)) {
					return
				}
			}
		}
	}
}

func (b *changeBatch) bytesAt(s byteSpan) []byte { return b.bytes[s.start:s.end:s.end] }

// beginKey returns the offset in c.bytes at which the next key starts. It starts a new changeBatch if the current one
// is full, so the caller must append the key and record its put or deletion before calling beginKey again.
func (c *Changes) beginKey() int {
	if len(c.bytes) >= batchBytes {
		c.fullBatches = append(c.fullBatches, c.changeBatch)
		c.changeBatch = changeBatch{puts: make([]putSpan, 0, len(c.puts)), bytes: make([]byte, 0, batchBytes+batchBytes/8)}
	}
	return len(c.bytes)
}

func (c *Changes) clear() {
	*c = Changes{changeBatch: changeBatch{rangeDeletes: c.rangeDeletes[:0], deletes: c.deletes[:0], puts: c.puts[:0], bytes: c.bytes[:0]}}
}

// put adds an entry whose key is already in c.bytes. The value function appends its value.
func (c *Changes) put(key byteSpan, value func(dst []byte) ([]byte, error)) error {
	start := len(c.bytes)
	b, err := value(c.bytes)
	c.bytes = b
	c.puts = append(c.puts, putSpan{key, byteSpan{start, len(c.bytes)}})
	return err
}

// deleteKeyGroups deletes the keys of the key groups in [lo, hi).
func (c *Changes) deleteKeyGroups(head func(dst []byte, group int) []byte, lo, hi int) {
	start := c.beginKey()
	c.bytes = head(c.bytes, lo)
	mid := len(c.bytes)
	c.bytes = head(c.bytes, hi)
	c.rangeDeletes = append(c.rangeDeletes, keyRange{byteSpan{start, mid}, byteSpan{mid, len(c.bytes)}})
}
