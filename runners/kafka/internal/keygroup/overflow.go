package keygroup

import (
	"bufio"
	"encoding/gob"
	"fmt"
	"io"
	"os"
)

// A key group's output is sent in the transaction that has its state, and that state is consistent only between two
// elements. One element may cause any amount of output, so this file keeps the excess in a temporary file until then.

// maxResidentOutputBytes is the output that a key group keeps in memory. It is well above the size at which it commits.
const maxResidentOutputBytes = 16 << 20

// An Overflow holds the records that precede those in [CommitBatch.Sent].
type Overflow struct {
	file         *os.File
	needsRemoval bool
	encoder      *gob.Encoder
	parts        int
	bytes        int // the output that has been moved here
}

// An overflowPart has the fields Sent and SentElements of a [CommitBatch].
type overflowPart struct {
	Records  [][][]byte
	Elements []int64
}

// limitResidentOutput moves the outgoing records to the file if there are too many.
func (g *Group) limitResidentOutput() error {
	o := g.overflow
	moved := 0
	if o != nil {
		moved = o.bytes
	}
	if g.outgoingBytes-moved < maxResidentOutputBytes {
		return nil
	}
	if o == nil {
		file, err := os.CreateTemp("", "millrace-output-")
		if err != nil {
			return nil // a worker need not have a writable directory, if it has enough memory
		}
		o = &Overflow{file: file, needsRemoval: os.Remove(file.Name()) != nil, encoder: gob.NewEncoder(file)}
		g.overflow = o
	}

	if err := o.encoder.Encode(overflowPart{g.outgoingRecords, g.outgoingElements}); err != nil {
		return fmt.Errorf("writing the output of one change to a temporary file: %w; free space there, or set TMPDIR", err)
	}
	o.parts++
	o.bytes = g.outgoingBytes
	clear(g.outgoingRecords)
	clear(g.outgoingElements)
	return nil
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
	if o.needsRemoval {
		_ = os.Remove(o.file.Name())
	}
}
