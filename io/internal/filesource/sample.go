package filesource

import (
	"bytes"
	"context"
	"io"
	"os"
	"sync/atomic"
	"time"
)

// This file lets a connector inspect its input before a job starts, to infer the columns.

// sampleWait limits the wait for further lines of standard input, which may be a slow stream.
const sampleWait = 200 * time.Millisecond

// maxSampleBytes ends a sample of standard input early, because it stays in memory until the source reads it.
const maxSampleBytes = 32 << 20

// Sample returns the files that match now. For standard input, it returns a file with about the given number of lines,
// or with those that arrive promptly and fit in maxSampleBytes; 0 waits for the end. The source still reads those lines.
func Sample(ctx context.Context, s *Files, lines int) ([]File, error) {
	if err := s.Validate(); err != nil {
		return nil, err
	} else if !s.readsStdin() {
		return s.listFiles(ctx)
	}
	sample := sampledStdin.Load()
	if sample == nil || sample.of != os.Stdin {
		sample = &stdinSample{of: os.Stdin}
		sampledStdin.Store(sample)
	}

	// A lower limit would shorten the sample of a table that skips its long lines.
	file, err := s.stdinFile(sample.first(lines, max(s.maxLineBytes(), DefaultMaxLineBytes)))
	return []File{file}, err
}

// OpenWhole opens all of a file, apart from any split.
func OpenWhole(ctx context.Context, s *Files, f File) (*Input, error) {
	return s.openInputAt(ctx, f.wholeFilePosition())
}

var sampledStdin atomic.Pointer[stdinSample]

// A stdinSample holds the bytes that were read ahead from standard input. As an [io.Reader], it returns them first.
type stdinSample struct {
	of    *os.File
	data  []byte
	lines int
	// lastLineStart is the index in data after the last "\n".
	lastLineStart int
	err           error
	// pending delivers the result of a read that is in progress, which cannot be canceled.
	pending chan stdinChunk
}

type stdinChunk struct {
	data []byte
	err  error
}

// withSample returns all of stdin, including the part that Sample has consumed.
func withSample(stdin *os.File) io.Reader {
	if sample := sampledStdin.Swap(nil); sample != nil && sample.of == stdin {
		return sample
	}
	return stdin
}

// first returns complete lines from the start of the input. Unless it waits for the end, it stops in a line that exceeds the
// limit, and includes that part so that the decoder reports it.
func (s *stdinSample) first(lines, maxLineBytes int) []byte {
	var timeout <-chan time.Time
	for s.err == nil && (lines == 0 || s.lines <= lines) {
		if lines != 0 && len(s.data)-s.lastLineStart-maxLineEndBytes > maxLineBytes {
			return s.data
		}
		hasRow := s.lines > 1 || s.lines == 1 && s.data[0] == '{' // a first line may be a header
		if hasRow && lines > 0 && s.lastLineStart >= maxSampleBytes {
			break
		}
		if hasRow && lines > 0 && timeout == nil {
			timeout = time.After(sampleWait)
		}
		if s.pending == nil {
			s.pending = make(chan stdinChunk, 1)
			go func(result chan<- stdinChunk) {
				b := make([]byte, 64<<10)
				n, err := s.of.Read(b)
				result <- stdinChunk{b[:n], err}
			}(s.pending)
		}
		select {
		case chunk := <-s.pending:
			s.add(chunk)
		case <-timeout:
			lines = -1
		}
	}
	if s.err != nil {
		return s.data
	}
	return s.data[:s.lastLineStart]
}

func (s *stdinSample) add(chunk stdinChunk) {
	if i := bytes.LastIndexByte(chunk.data, '\n'); i >= 0 {
		s.lastLineStart = len(s.data) + i + 1
	}
	s.data, s.err, s.pending = append(s.data, chunk.data...), chunk.err, nil
	s.lines += bytes.Count(chunk.data, []byte{'\n'})
}

func (s *stdinSample) Read(b []byte) (int, error) {
	if len(s.data) == 0 && s.pending != nil {
		s.add(<-s.pending)
	}
	switch n := copy(b, s.data); {
	case n > 0:
		s.data = s.data[n:]
		if len(s.data) == 0 {
			s.data = nil // an empty slice would keep the whole sample
		}
		return n, nil
	case s.err != nil:
		return 0, s.err
	}
	return s.of.Read(b)
}
