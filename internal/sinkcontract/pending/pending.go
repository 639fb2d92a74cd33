// Package pending holds the output that sinks have prepared and not yet committed. One commit can be larger than memory,
// as for the snapshot of a table, so such output may be in a file.
//
// Invariant: an Output yields the same bytes wherever it is kept.
package pending

import (
	"fmt"

	"github.com/millrace/millrace/internal/util/tempfile"
	"github.com/millrace/millrace/model/sink"
)

// An Output is a committable in memory or in a file.
type Output struct {
	Shard sink.Shard
	// Data is nil if Section is set.
	Data    []byte
	Section *Section
}

// A Section is a part of a file.
type Section struct {
	ReadAt func(p []byte, offset int64) (int, error)
	Offset int64
	Bytes  int
}

// InMemory returns the Output of a committable.
func InMemory(c sink.Committable) Output { return Output{Shard: c.Shard, Data: c.Data} }

// Bytes returns the size of the output.
func (o Output) Bytes() int {
	if o.Section != nil {
		return o.Section.Bytes
	}
	return len(o.Data)
}

// Load returns the data, which the caller must not modify.
func (o Output) Load() ([]byte, error) {
	if o.Section == nil {
		return o.Data, nil
	}
	data := make([]byte, o.Section.Bytes)
	return data, o.CopyRange(data, 0)
}

// CopyRange fills dst with the data from an offset on.
func (o Output) CopyRange(dst []byte, offset int) error {
	if o.Section == nil {
		copy(dst, o.Data[offset:])
		return nil
	}
	if n, err := o.Section.ReadAt(dst, o.Section.Offset+int64(offset)); n < len(dst) {
		return fmt.Errorf("reading prepared output: %w", err)
	}
	return nil
}

// LoadAll returns the committables of the outputs.
func LoadAll(outputs []Output) (all []sink.Committable, _ error) {
	for _, o := range outputs {
		data, err := o.Load()
		if err != nil {
			return nil, err
		}
		all = append(all, sink.Committable{Shard: o.Shard, Data: data})
	}
	return all, nil
}

// A SpillFile is a temporary file for output. The zero value is empty.
type SpillFile struct {
	file *tempfile.File
	size int64
}

// Move moves o from memory to the file, which it creates in dir if necessary. After an error, o is unchanged.
func (s *SpillFile) Move(o *Output, dir string) error {
	if s.file == nil {
		f, err := tempfile.CreateIn(dir, "output")
		if err != nil {
			return err
		}
		s.file = f
	}
	if _, err := s.file.WriteAt(o.Data, s.size); err != nil {
		return err
	}
	o.Section = &Section{ReadAt: s.file.ReadAt, Offset: s.size, Bytes: len(o.Data)}
	s.size += int64(len(o.Data))
	o.Data = nil
	return nil
}

// Reset removes the file. Its outputs can no longer be loaded.
func (s *SpillFile) Reset() {
	if s.file != nil {
		_ = s.file.Close() // no later process reads the file
	}
	*s = SpillFile{}
}
