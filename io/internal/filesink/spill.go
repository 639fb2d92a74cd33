package filesink

import (
	"bufio"
	"encoding/binary"
	"fmt"
	"slices"
)

// A spillFile is one local file that holds the rows of many keys. Each chunk starts with the location of its key's
// previous chunk, so a key needs constant memory. Replays may run concurrently.
type spillFile struct {
	file   *scratchFile // nil until the first spill
	writer *bufio.Writer
	size   int64
}

// A spillChunk is a location in a spillFile. The zero value means no chunk.
type spillChunk struct{ offset, rowBytes int64 }

const chunkHeaderBytes = 16

func (s *spillFile) begin(file *scratchFile) {
	*s = spillFile{file: file, writer: bufio.NewWriterSize(file, bufferBytes)}
}

// add writes rows as a new chunk and returns its location. The first argument is the previous chunk of the same key,
// which the new chunk links to. Write errors are returned by the next flush.
func (s *spillFile) add(before spillChunk, rows []byte) spillChunk {
	head := binary.BigEndian.AppendUint64(s.writer.AvailableBuffer(), uint64(before.offset))
	s.writer.Write(binary.BigEndian.AppendUint64(head, uint64(before.rowBytes)))
	s.writer.Write(rows)
	c := spillChunk{s.size, int64(len(rows))}
	s.size += chunkHeaderBytes + c.rowBytes
	return c
}

func (s *spillFile) flush() error {
	if err := s.writer.Flush(); err != nil {
		return fmt.Errorf("spilling rows: %w", err)
	}
	return nil
}

// replay passes the rows of each of a key's chunks to the callback, oldest first. The first argument is the key's
// newest chunk.
func (s *spillFile) replay(last spillChunk, visit func(rows []byte) error) error {
	var chunks []spillChunk
	var head [chunkHeaderBytes]byte
	for c := last; c.rowBytes > 0; c = (spillChunk{int64(binary.BigEndian.Uint64(head[:])), int64(binary.BigEndian.Uint64(head[8:]))}) {
		if err := s.read(head[:], c.offset); err != nil {
			return err
		}
		chunks = append(chunks, c)
	}
	var rows []byte
	for _, c := range slices.Backward(chunks) {
		rows = slices.Grow(rows[:0], int(c.rowBytes))[:c.rowBytes]
		if err := s.read(rows, c.offset+chunkHeaderBytes); err != nil {
			return err
		}
		if err := visit(rows); err != nil {
			return err
		}
	}
	return nil
}

func (s *spillFile) read(b []byte, offset int64) error {
	if _, err := s.file.ReadAt(b, offset); err != nil {
		return fmt.Errorf("reading spilled rows: %w", err)
	}
	return nil
}

func (s *spillFile) discard() {
	if s.file != nil {
		s.file.discard()
	}
	*s = spillFile{}
}
