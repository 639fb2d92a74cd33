package savepoint

import (
	"bufio"
	"context"
	"encoding/binary"
	"errors"
	"io"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/coder"
	"github.com/millrace/millrace/model/source"
)

// A spool is a temporary file of elements. Each element is a varint timestamp, a uvarint size and the encoded value.
const spoolFileName = "elements"

// A spoolWriter is the writer of a stateSink. It writes the elements to a temporary file, and its committable is that
// file's directory.
type spoolWriter[T any] struct {
	dir           string
	elementCoder  *coder.Coder[T]
	file          *os.File
	buffer        *bufio.Writer
	header, value []byte
	prepared      bool
}

func newSpoolWriter[T any](dir string, elements *coder.Coder[T]) (*spoolWriter[T], error) {
	f, err := os.Create(filepath.Join(dir, spoolFileName))
	if err != nil {
		return nil, errors.Join(err, os.RemoveAll(dir))
	}
	return &spoolWriter[T]{dir: dir, elementCoder: elements, file: f, buffer: bufio.NewWriter(f)}, nil
}

func (w *spoolWriter[T]) Write(_ context.Context, v *T, m *model.Meta) (err error) {
	if w.prepared {
		return errors.New("an element arrived after the end of the input")
	}
	if w.value, err = w.elementCoder.Append(w.value[:0], v); err != nil {
		return err
	}
	w.header = binary.AppendUvarint(binary.AppendVarint(w.header[:0], int64(m.Timestamp)), uint64(len(w.value)))
	_, _ = w.buffer.Write(w.header) // the next Write returns the same error
	_, err = w.buffer.Write(w.value)
	return err
}

// Prepare returns a committable even if there were no elements, which clears the transform's state.
func (w *spoolWriter[T]) Prepare(context.Context) ([]byte, error) {
	if w.prepared {
		return nil, nil
	}
	if err := errors.Join(w.buffer.Flush(), w.file.Close()); err != nil {
		return nil, err
	}
	w.prepared = true
	return []byte(w.dir), nil
}

func (w *spoolWriter[T]) Close() error {
	if w.prepared {
		return nil
	}
	_ = w.file.Close() // its contents are discarded
	return os.RemoveAll(w.dir)
}

// A spoolSource reads the temporary file written by a spoolWriter, and serves as its own reader. After the last
// element, it advances to the given watermark and closes the channel s.allElementsRead. It never ends its input, because that
// would fire all windows and release their state.
type spoolSource[T any] struct {
	dir             string
	elementCoder    *coder.Coder[T]
	watermark       model.Timestamp
	allElementsRead chan struct{}

	file           *os.File
	buffer         *bufio.Reader
	encoded        []byte
	value          T
	ended, stopped bool
}

// Bounded returns true, although the source never ends, so that the pipeline may use any aggregation, including one in
// the global window.
func (*spoolSource[T]) Bounded() bool             { return true }
func (*spoolSource[T]) Position() source.Split    { return source.Split{ID: spoolFileName} }
func (*spoolSource[T]) Progress() source.Progress { return source.Progress{} }
func (s *spoolSource[T]) Close() error            { return s.file.Close() }

// Concurrent marks the source as concurrent, so that the runner does not open the split an extra time to find its first
// timestamp. The file can be read only once.
func (*spoolSource[T]) Concurrent() {}

func (s *spoolSource[T]) Splits(context.Context, int) ([]source.Split, error) {
	return []source.Split{s.Position()}, nil
}

func (s *spoolSource[T]) Open(context.Context, source.Split) (_ source.Reader[T], err error) {
	if s.file != nil {
		return nil, errors.New("the spool cannot be read twice")
	}
	if s.file, err = os.Open(filepath.Join(s.dir, spoolFileName)); err != nil {
		return nil, err
	}
	s.buffer = bufio.NewReader(s.file)
	return s, nil
}

func (s *spoolSource[T]) Watermark() model.Timestamp {
	if s.ended {
		return s.watermark
	}
	return model.MinTimestamp
}

func (s *spoolSource[T]) Read(_ context.Context, limit int, emit func(*T, model.Timestamp)) (source.Status, error) {
	if s.ended { // the final watermark was sent during the pause after the previous Read
		if !s.stopped {
			close(s.allElementsRead)
		}
		s.stopped = true
		return source.Status{ResumeAfter: time.Hour}, nil
	}
	for range limit {
		micros, err := binary.ReadVarint(s.buffer)
		if s.ended = err == io.EOF; s.ended {
			return source.Status{ResumeAfter: time.Millisecond}, nil
		}
		if err == nil {
			err = s.readValue()
		}
		if err != nil {
			return source.Status{}, err
		}
		at := model.Timestamp(micros)
		if at == model.NoTimestamp {
			at = s.watermark
		}
		emit(&s.value, at)
	}
	return source.Status{}, nil
}

func (s *spoolSource[T]) readValue() error {
	size, err := binary.ReadUvarint(s.buffer)
	if err != nil {
		return err
	}
	s.encoded = slices.Grow(s.encoded[:0], int(size))[:size]
	if _, err := io.ReadFull(s.buffer, s.encoded); err != nil {
		return err
	}
	return checkNoTrailingBytes(s.elementCoder.Decode(s.encoded, &s.value))
}
