package keygroup

import (
	"bufio"
	"cmp"
	"encoding/gob"
	"fmt"
	"io"

	"github.com/millrace/millrace/internal/util/tempfile"
)

// A key group's output is sent in the transaction that has its state, and that state is consistent only between two
// elements. One element may cause any amount of output, so this file keeps the excess in a temporary file until then.

// maxResidentOutputBytes is the output that a key group keeps in memory. It is well above the size at which it commits.
const maxResidentOutputBytes = 16 << 20

// An Overflow holds the records that precede those in [CommitBatch.Sent], or the blocks that precede those in a sink's buffer.
type Overflow struct {
	file        *tempfile.File
	encoder     *gob.Encoder
	parts       int
	bytes       int // the output that has been moved here
	loggedBytes int // the first bytes of a sink's blocks, which the changelog already has
}

// An overflowPart has the fields Sent and SentElements of a [CommitBatch], or the chunks of a blockBuffer as Records[0].
type overflowPart struct {
	Records  [][][]byte
	Elements []int64
}

// newOverflow returns nil if it cannot create a file. A worker need not have a writable directory, if it has enough memory.
func newOverflow() *Overflow {
	file, err := tempfile.Create("output")
	if err != nil {
		return nil
	}
	return &Overflow{file: file, encoder: gob.NewEncoder(file)}
}

func (o *Overflow) add(part overflowPart) error {
	if err := o.encoder.Encode(part); err != nil {
		return fmt.Errorf("writing the output of one change to a temporary file: %w; free space there, or set TMPDIR", err)
	}
	o.parts++
	return nil
}

// limitResidentOutput moves the outgoing records and the buffers of sinks to files, if they are too large.
func (g *Group) limitResidentOutput() error {
	for _, s := range g.stages {
		if s.sinkBuf != nil {
			if err := s.sinkBuf.limitResidentBlocks(); err != nil {
				return err
			}
		}
	}

	moved := 0
	if g.overflow != nil {
		moved = g.overflow.bytes
	}
	if g.outgoingBytes-moved < maxResidentOutputBytes {
		return nil
	}
	if g.overflow == nil {
		g.overflow = newOverflow()
	}
	if g.overflow == nil {
		return nil
	}

	err := g.overflow.add(overflowPart{g.outgoingRecords, g.outgoingElements})
	g.overflow.bytes = g.outgoingBytes
	clear(g.outgoingRecords)
	clear(g.outgoingElements)
	return err
}

// limitResidentBlocks moves all blocks of a full buffer to its file. The next commit batch empties that file.
func (sp *sinkBuffer) limitResidentBlocks() error {
	if sp.blocks.size < maxSinkBufferBytes {
		return nil
	}
	if sp.overflow == nil {
		sp.overflow = newOverflow()
	}
	if sp.overflow == nil {
		return nil
	}

	err := sp.overflow.add(overflowPart{Records: [][][]byte{sp.blocks.chunks}})
	sp.overflow.loggedBytes += sp.blocks.loggedBytes
	sp.blocks = blockBuffer{}
	return err
}

// consumeOverflow passes the chunks in the file of sp, if any, to a function, and releases the file.
func (sp *sinkBuffer) consumeOverflow(take func(chunk []byte) error) error {
	file := sp.overflow
	sp.overflow = nil

	var failure error
	err := file.Consume(func(records [][][]byte, _ []int64) {
		for _, chunk := range records[0] {
			if failure == nil {
				failure = take(chunk)
			}
		}
	})
	return cmp.Or(failure, err)
}

// reloadOverflow moves the blocks in the file of sp back to memory.
func (sp *sinkBuffer) reloadOverflow() error {
	all := blockBuffer{loggedBytes: sp.overflow.loggedBytes}
	err := sp.consumeOverflow(func(chunk []byte) error {
		all.chunks = append(all.chunks, chunk)
		all.size += len(chunk)
		return nil
	})
	all.chunks = append(all.chunks, sp.blocks.chunks...)
	all.size += sp.blocks.size
	sp.blocks = all
	return err
}

// Consume passes the records to send in parts, by destination key group, and then releases the file. A nil Overflow is empty.
func (o *Overflow) Consume(send func(records [][][]byte, elements []int64)) error {
	if o == nil {
		return nil
	}
	defer o.release()
	if _, err := o.file.Seek(0, io.SeekStart); err != nil {
		return readOverflowError(err)
	}
	decoder := gob.NewDecoder(bufio.NewReader(o.file))
	for range o.parts {
		var part overflowPart
		if err := decoder.Decode(&part); err != nil {
			return readOverflowError(err)
		}
		send(part.Records, part.Elements)
	}
	return nil
}

func readOverflowError(err error) error {
	return fmt.Errorf("reading the output of one change from a temporary file: %w", err)
}

// release ignores errors, because nothing reads the file again.
func (o *Overflow) release() {
	if o == nil {
		return
	}
	_ = o.file.Close()
}
