package backend

import "bytes"

// A spilled list that is reloaded only to append an element is not decoded. The table entry keeps the encoded bytes,
// and collects the new elements in a separate list. One stored value may therefore consist of several concatenated list
// encodings, oldest first. These encodings are called inline chunks, to distinguish them from value chunks, which are
// stored under separate keys. Inline chunks are decoded when the list is read.

// inlineChunkListCodec is the codec for lists that may consist of several inline chunks.
type inlineChunkListCodec struct {
	ValueCodec
	scratch AccumulatorSlab
}

// Decode decodes and merges all inline chunks in src.
func (c *inlineChunkListCodec) Decode(src []byte, values Values, i Entry) (rest []byte, err error) {
	if rest, err = c.ValueCodec.Decode(src, values, i); len(rest) == 0 || err != nil {
		return rest, err
	}
	c.scratch.New(0)
	for len(rest) > 0 && err == nil {
		if rest, err = c.ValueCodec.Decode(rest, c.scratch, 0); err == nil {
			values.(AccumulatorSlab).Merge(i, c.scratch, 0)
		}
	}
	c.scratch.Free(0)
	return rest, err
}

// minInlineChunkBytes returns the minimum size at which a reloaded list is left encoded, as an inline chunk. The
// minimum is lower for small memory budgets, so that simulations exercise this path.
func (d *Store) minInlineChunkBytes() int { return min(24, d.evictedValueChunkThreshold()/2) }

// inlineChunksOf returns the undecoded inline chunks that precede an entry's in-memory list.
func (t *Table) inlineChunksOf(i Entry) []byte {
	if int(i) < len(t.inlineChunks) {
		return t.inlineChunks[i]
	}
	return nil
}

// attachInlineChunks attaches a stored value to a new entry without decoding it.
func (t *Table) attachInlineChunks(i Entry, value []byte) {
	if missing := int(i) + 1 - len(t.inlineChunks); missing > 0 {
		t.inlineChunks = append(t.inlineChunks, make([][]byte, missing)...)
	}
	t.inlineChunks[i] = bytes.Clone(value)
	t.Values.(AccumulatorSlab).Start(i)
}

func (t *Table) clearInlineChunks(i Entry) {
	if int(i) < len(t.inlineChunks) {
		t.inlineChunks[i] = nil
	}
}

// decodeInlineChunks merges an entry's inline chunks into its in-memory list. This does not make the entry dirty.
func (t *Table) decodeInlineChunks(i Entry) error {
	values, all := t.Values.(AccumulatorSlab), t.owner.scratchTable.Values.(AccumulatorSlab)
	all.New(0)
	if err := t.wrapReadError(i, checkConsumed(t.state.codec.Decode(t.inlineChunks[i], all, 0))); err != nil {
		return err
	}
	if t.owner.kind.Len(values, i) > 0 {
		all.Merge(0, values, i)
	}
	values.Start(i)
	values.Merge(i, all, 0)
	all.Free(0)
	t.inlineChunks[i] = nil
	return nil
}
