package sqlio

import (
	"errors"
	"fmt"
	"strconv"

	"github.com/millrace/millrace/internal/sinkcontract/pending"
	"github.com/millrace/millrace/io/internal/commitbuffer"
)

// This file reads the prepared output of a commit, with at most one batch from a file in memory.

// maxChunkRows is the number of rows per commit token. Stored batches may be partly committed, so it must not change.
const maxChunkRows = 100_000

// A chunk is a part of a batch that has its own commit token.
type chunk struct {
	batch    *preparedBatch
	from, to int // the range of the batch's elements
}

func (c chunk) token() string {
	if c.from == 0 {
		return c.batch.token
	}
	return rowID{c.batch, c.from}.String()
}

// A preparedBatch is the output of one call of Prepare.
type preparedBatch struct {
	output pending.Output
	token  string
	rows   int
	// elements is nil if the output is in a file.
	elements [][]byte
	// formerType is set if an earlier version of the program has written elements of another type.
	formerType *commitbuffer.TypeError
}

// A rowID identifies an element of a batch.
type rowID struct {
	batch *preparedBatch
	index int
}

func (id rowID) String() string { return id.batch.token + "-" + strconv.Itoa(id.index) }

func (d *database) loadBatch(o pending.Output) (commitbuffer.Batch, error) {
	data, err := o.Load()
	if err != nil {
		return commitbuffer.Batch{}, err
	}
	return d.codec.Open(data)
}

func (d *database) chunksOf(outputs []pending.Output) (chunks []chunk, _ error) {
	for _, o := range outputs {
		loaded, err := d.loadBatch(o)
		formerType, _ := errors.AsType[*commitbuffer.TypeError](err)
		if err != nil && formerType == nil {
			return nil, err
		}
		if !safeNamePattern.MatchString(loaded.Token) { // the token is interpolated into SQL
			return nil, fmt.Errorf("the checkpoint contains a batch with the invalid commit token %.120q; restore an earlier checkpoint", loaded.Token)
		}

		b := &preparedBatch{output: o, token: loaded.Token, rows: len(loaded.Elements), formerType: formerType}
		if o.Section == nil {
			b.elements = loaded.Elements
		}
		for from := 0; from < b.rows; from += maxChunkRows {
			chunks = append(chunks, chunk{b, from, min(from+maxChunkRows, b.rows)})
		}
	}
	return chunks, nil
}

// quarantineChunk handles an uncommitted chunk of a former type.
func (t *tableCommit) quarantineChunk(c chunk) error {
	loaded, err := t.loadBatch(c.batch.output)
	if len(loaded.Elements) < c.to {
		return err
	}
	return c.batch.formerType.Quarantine(t.quarantine, loaded.Elements[c.from:c.to], func(i int) string { return rowID{c.batch, c.from + i}.String() })
}

// eachElement decodes and visits the selected elements in order. A position counts the elements of all chunks.
func (d *database) eachElement(chunks []chunk, isSelected func(position int) bool, visit func(position int, id rowID, element any) error) error {
	var current *preparedBatch
	var elements [][]byte
	position := -1
	for _, c := range chunks {
		if c.batch != current {
			current = c.batch
			elements = current.elements
		}
		for i := c.from; i < c.to; i++ {
			position++
			if !isSelected(position) {
				continue
			}
			if elements == nil {
				loaded, err := d.loadBatch(current.output)
				if err != nil {
					return err
				}
				elements = loaded.Elements
			}
			element, err := d.elements.decode(elements[i])
			if err != nil {
				return err
			}
			if err := visit(position, rowID{current, i}, element); err != nil {
				return err
			}
		}
	}
	return nil
}

func everyPosition(int) bool { return true }

// chunksPerTransaction returns how many of the first chunks one transaction passes to a user's own function. It divides
// only a batch that has several chunks.
func chunksPerTransaction(chunks []chunk) int {
	rows := 0
	for n, c := range chunks {
		rows += c.to - c.from
		if rows > maxChunkRows {
			return n
		}
	}
	return len(chunks)
}
