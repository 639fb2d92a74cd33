package netchanges

import (
	"bufio"
	"encoding/binary"
	"fmt"
	"io"
	"os"

	"github.com/millrace/millrace/internal/util/tempfile"
)

// A spillFile is a temporary file of sorted runs. It is never read after a restart, so it is not a stored format.
type spillFile struct {
	file *tempfile.File // nil until the first run
	ends []int64        // the offset after each run
	size int64
}

func spillError(err error) error {
	return fmt.Errorf("buffering the net changes of a commit in %s: %w; free some space there, or set TMPDIR to another directory", os.TempDir(), err)
}

func appendField(dst, field []byte) []byte {
	return append(binary.AppendUvarint(dst, uint64(len(field))), field...)
}

func (s *spillFile) write(sorted []*Change) error {
	if s.file == nil {
		f, err := tempfile.Create("changes")
		if err != nil {
			return spillError(err)
		}
		s.file = f
	}
	w := bufio.NewWriter(s.file)
	var record []byte
	for _, c := range sorted {
		record = binary.AppendVarint(record[:0], c.Count)
		record = binary.AppendUvarint(record, c.sequence)
		record = appendField(appendField(appendField(record, c.Key), c.Row), c.Meta)
		w.Write(record) // Flush reports the error
		s.size += int64(len(record))
	}
	if err := w.Flush(); err != nil {
		return spillError(err)
	}
	s.ends = append(s.ends, s.size)
	return nil
}

// readers returns a function for each run that reads its next change, or nil at its end.
func (s *spillFile) readers() (all []func() (*Change, error)) {
	var start int64
	for _, end := range s.ends {
		r := bufio.NewReader(io.NewSectionReader(s.file, start, end-start))
		all = append(all, func() (*Change, error) { return readChange(r) })
		start = end
	}
	return all
}

func readChange(r *bufio.Reader) (*Change, error) {
	count, err := binary.ReadVarint(r)
	if err == io.EOF {
		return nil, nil
	}
	c := &Change{Count: count}
	if err == nil {
		c.sequence, err = binary.ReadUvarint(r)
	}
	for _, field := range []*[]byte{&c.Key, &c.Row, &c.Meta} {
		if err == nil {
			*field, err = readField(r)
		}
	}
	if err != nil {
		return nil, spillError(err)
	}
	return c, nil
}

func readField(r *bufio.Reader) ([]byte, error) {
	n, err := binary.ReadUvarint(r)
	if err != nil {
		return nil, err
	}
	field := make([]byte, n)
	_, err = io.ReadFull(r, field)
	return field, err
}

func (s *spillFile) close() error {
	if s.file == nil {
		return nil
	}
	err := s.file.Close()
	*s = spillFile{}
	return err
}
