package filesource

import (
	"context"
	"io"
	"runtime"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/millrace/millrace/io/compression"
	"github.com/millrace/millrace/model"
)

// This file decodes a file that is not split on several cores behind one reader. It uses speculation, because a line
// may start inside a record.
//
// Goroutines decode chunks of the file ahead of the reader. Each goroutine assumes that its chunk's first line starts a
// record, and saves the offset after each record. The reader uses a chunk's records only once its own offset equals one
// of the saved offsets, which proves that this offset is a true record boundary. The reader decodes everything else
// sequentially: the start of a chunk that began inside a record, and any record that causes an error. Elements, errors
// and positions are thus the same as in a sequential read.

// These sizes are variables so that the tests of connectors can reduce them.
var (
	// ChunkBytes is the size of the range that one goroutine decodes. It is large enough to amortize starting the goroutine,
	// and small enough to stay in the CPU's cache.
	ChunkBytes int64 = 256 << 10
	// SequentialBytes is the number of bytes read before parallel decoding starts.
	// Many readers are opened only for their first records.
	SequentialBytes int64 = 1 << 20
)

const (
	// maxChunks limits the goroutines and buffers of a reader. Additional goroutines would not help, because the single
	// task that consumes the rows would be the bottleneck.
	maxChunks = 8
	// maxChunkRecords limits the memory of a chunk of very short records.
	maxChunkRecords = 16 << 10
)

// NewParallel is like [New]. If parallel is true, the source uses several cores to decode a large file that cannot be
// split. A decoder's result for a record must then depend only on that record, and decoding must have no side effects.
//
//go:noinline
func NewParallel[T any](files *Files, parallel bool, decoder func(context.Context, *Input) (Decoder[T], error)) *Source[T] {
	readers := new(atomic.Int32)
	return &Source[T]{facade: facade{files}, decoders: func(ctx context.Context, in *Input) (Decoder[T], BatchDecoder[T], error) {
		decode, err := decoder(ctx, in)
		sequential := batchDecoderOf(in, decode)
		if err != nil || !parallel || !files.canDecodeInParallel(in) {
			return decode, sequential, err
		}
		var records [maxChunks][]T
		s := newSpeculativeDecoder(ctx, files, in, readers, func(slot int, c *chunkDecoder) (func(), error) {
			decode, err := decoder(ctx, c.in)
			return func() {
				clear(records[slot])
				decoded := records[slot][:0]
				defer func() { records[slot] = decoded }()
				_ = decode(maxChunkRecords, func(v *T, _ model.Timestamp) { // on error, the reader decodes the failed record again and reports the error
					decoded = append(decoded, *v)
					c.markBoundary()
				})
			}, err
		})
		fill := func(vs []T) (n int, err error) {
			for n == 0 && err == nil && len(vs) > 0 {
				first, count, limit := s.takeDecodedRecords(len(vs))
				if count > 0 {
					return copy(vs, records[s.head][first:first+count]), nil
				}
				in.splitEnd = limit
				n, err = sequential(vs)
				err = s.endSequentialRead(err)
			}
			return n, err
		}
		return decoderOf(fill), fill, nil
	}}
}

// canDecodeInParallel reports whether in is a large file that cannot be split but allows cheap random access.
//
//go:noinline
func (s *Files) canDecodeInParallel(in *Input) bool {
	return s.Repeats() && s.Options.Unsplittable && in.File.Format == compression.None && !in.File.store().isRemote() &&
		!in.customFormat && !in.Unsplittable && in.splitEnd-in.Offset() > 2*SequentialBytes
}

// A speculativeDecoder is the non-generic state of a reader that decodes chunks ahead of its position.
type speculativeDecoder struct {
	ctx         context.Context
	files       *Files
	in          *Input
	end         int64         // the end offset of the file
	openReaders *atomic.Int32 // number of the source's open readers that can decode ahead
	// newDecodeFunc returns a function that decodes the current range of a chunk.
	newDecodeFunc func(slot int, c *chunkDecoder) (func(), error)

	parallelStartOffset int64           // the offset from which chunks may be started
	chunks              []*chunkDecoder // a ring buffer; empty until start is called
	head                int             // index of the earliest chunk
	nextRangeStart      int64           // the start of the next range to assign
}

// A chunkDecoder decodes one range of the file at a time. Only its goroutine may access the chunk until running.Wait returns.
type chunkDecoder struct {
	in      *Input
	decode  func()
	running sync.WaitGroup
	// boundaries holds the offset of the chunk's first line, followed by the offset after each decoded record. It is
	// empty if no line start was found in the range.
	boundaries  []lineOffset
	startOffset int64
}

//go:noinline
func newSpeculativeDecoder(ctx context.Context, files *Files, in *Input, readers *atomic.Int32, newDecode func(int, *chunkDecoder) (func(), error)) *speculativeDecoder {
	s := &speculativeDecoder{ctx: ctx, files: files, in: in, end: in.splitEnd, openReaders: readers, newDecodeFunc: newDecode, parallelStartOffset: in.Offset() + SequentialBytes}
	readers.Add(1)
	in.onClose = func() {
		for _, c := range s.chunks {
			c.running.Wait()
			c.in.Close()
		}
		readers.Add(-1)
	}
	return s
}

// start starts the goroutines that decode chunks, unless other readers already keep all cores busy. A failure to open a
// chunk is not an error, because the reader can always decode sequentially.
func (s *speculativeDecoder) start() {
	s.parallelStartOffset, s.nextRangeStart = s.in.Offset()+SequentialBytes, s.in.Offset()
	cores := runtime.GOMAXPROCS(0)
	if int(s.openReaders.Load()) >= cores {
		return
	}
	for slot := range min(2*cores, maxChunks) {
		const lastLineBytes = 4 << 10 // so that one read usually suffices
		in, err := openInput(s.ctx, s.in.currentPosition(), s.files.Options.Text, s.files.maxLineBytes(), ChunkBytes+lastLineBytes)
		if err != nil {
			return
		}
		c := &chunkDecoder{in: in}
		in.lineCounts = s.in.lineCounts
		if c.decode, err = s.newDecodeFunc(slot, c); err != nil {
			in.Close()
			return
		}
		s.chunks = append(s.chunks, c)
		s.startNextRange(c)
	}
}

// startNextRange starts decoding the next range in c.
func (s *speculativeDecoder) startNextRange(c *chunkDecoder) {
	c.startOffset, c.boundaries = max(s.nextRangeStart, s.in.Offset()), c.boundaries[:0]
	if s.nextRangeStart = c.startOffset + ChunkBytes; c.startOffset < s.end {
		c.in.splitEnd = min(s.nextRangeStart, s.end)
		c.running.Go(c.run)
	}
}

func (c *chunkDecoder) run() {
	defer func() { _ = recover() }() // a panic caused by a real record recurs in the reader's task, which reports it
	in := c.in
	in.seek(c.startOffset - 1)
	if in.discardUpTo(in.splitEnd) != nil || in.Offset() >= in.splitEnd {
		return
	}
	in.lineCount, in.position.Line, in.position.Offset = 0, unknownLine, in.Offset()
	if in.mayHaveInvalidUTF8 { // the range may begin inside a character
		in.mayHaveInvalidUTF8, in.validatedUpTo = false, in.Offset()
		in.validateUTF8()
	}
	c.markBoundary()
	c.decode()
}

func (c *chunkDecoder) markBoundary() {
	c.boundaries = append(c.boundaries, lineOffset{c.in.Offset(), c.in.lineCount})
}

// takeDecodedRecords consumes up to the given number of decoded records from the earliest chunk. It returns the index
// of the first record and the number of records. If that number is 0, the reader must decode sequentially up to the
// offset in the third result.
func (s *speculativeDecoder) takeDecodedRecords(maxRecords int) (first, count int, limit int64) {
	in := s.in
	if len(s.chunks) == 0 && in.Offset() >= s.parallelStartOffset {
		s.start()
	}
	for len(s.chunks) > 0 && s.chunks[s.head].startOffset < s.end {
		c := s.chunks[s.head]
		c.running.Wait()
		first, found := slices.BinarySearchFunc(c.boundaries, in.Offset(), compareLineOffset)
		switch last := len(c.boundaries) - 1; {
		case first < last && found:
			count = min(maxRecords, last-first)
			from, to := c.boundaries[first], c.boundaries[first+count]
			in.seek(to.offset)
			in.lineCount += to.lines - from.lines
			return first, count, 0
		case !found && first <= last:
			return 0, 0, c.boundaries[first].offset
		case last < 0 && in.Offset() < c.startOffset:
			return 0, 0, c.startOffset // further chunks would search an overlong line to its end
		}
		s.startNextRange(c)
		s.head = (s.head + 1) % len(s.chunks)
	}
	return 0, 0, s.end
}

// endSequentialRead restores the split's end offset after a sequential read up to a temporary limit. It returns err, the
// error of that read, unless err is an io.EOF caused only by the limit.
func (s *speculativeDecoder) endSequentialRead(err error) error {
	limit := s.in.splitEnd
	if s.in.splitEnd = s.end; err == io.EOF && limit < s.end && s.in.Offset() >= limit {
		return nil
	}
	return err
}
