package filesink

import (
	"bufio"
	"encoding/binary"
	"fmt"
	"slices"
)

// A spill is one local file with the rows of many keys. Each chunk of a key begins with the place of the one before, so
// a key needs the same memory however many it has. Several goroutines may replay it at once.
type spill struct {
	file *scratch // nil while nothing was spilled
	to   *bufio.Writer
	size int64
}

// A chunk is a place in a spill. The zero chunk is none.
type chunk struct{ offset, rows int64 }

const chunkHead = 16

func (s *spill) begin(file *scratch) {
	*s = spill{file: file, to: bufio.NewWriterSize(file, bufferBytes)}
}

// add writes the rows that follow a chunk. The next flush returns its error.
func (s *spill) add(before chunk, rows []byte) chunk {
	head := binary.BigEndian.AppendUint64(s.to.AvailableBuffer(), uint64(before.offset))
	s.to.Write(binary.BigEndian.AppendUint64(head, uint64(before.rows)))
	s.to.Write(rows)
	c := chunk{s.size, int64(len(rows))}
	s.size += chunkHead + c.rows
	return c
}

func (s *spill) flush() error {
	if err := s.to.Flush(); err != nil {
		return fmt.Errorf("keeping the rows that wait: %w", err)
	}
	return nil
}

// replay calls each with the rows of the chunks up to last, the oldest first.
func (s *spill) replay(last chunk, each func(rows []byte) error) error {
	var chunks []chunk
	var head [chunkHead]byte
	for c := last; c.rows > 0; c = (chunk{int64(binary.BigEndian.Uint64(head[:])), int64(binary.BigEndian.Uint64(head[8:]))}) {
		if err := s.read(head[:], c.offset); err != nil {
			return err
		}
		chunks = append(chunks, c)
	}
	var rows []byte
	for _, c := range slices.Backward(chunks) {
		rows = slices.Grow(rows[:0], int(c.rows))[:c.rows]
		if err := s.read(rows, c.offset+chunkHead); err != nil {
			return err
		}
		if err := each(rows); err != nil {
			return err
		}
	}
	return nil
}

func (s *spill) read(b []byte, offset int64) error {
	if _, err := s.file.ReadAt(b, offset); err != nil {
		return fmt.Errorf("reading the rows that have waited: %w", err)
	}
	return nil
}

func (s *spill) discard() {
	if s.file != nil {
		s.file.discard()
	}
	*s = spill{}
}
