package filesource

import (
	"bytes"
	"context"
	"slices"

	"github.com/millrace/millrace/io/compression"
)

// This file chooses the offsets at which a file is split.

// A BoundaryFinder returns the offset of a line that is proven to start a record, for a format whose records may span
// lines. The input is at an arbitrary line, and ends at the start of a record or at the end of the file.
type BoundaryFinder func(context.Context, *Input) (offset int64, found bool)

// splitOffsets returns the starts of the splits of f, followed by its size.
func (s *Files) splitOffsets(ctx context.Context, f File, splitBytes int64) []int64 {
	n := int64(1)
	if f.Format == compression.None && !s.Options.Unsplittable {
		n = max(f.Size/splitBytes, 1)
	}

	// The last offset is found first, so that each search can stop at the next split.
	offsets := []int64{f.Size}
	for i := n - 1; i > 0 && ctx.Err() == nil; i-- {
		// Avoid multiplying the size, which could overflow.
		wanted := f.Size/n*i + f.Size%n*i/n
		if offset, found := s.boundaryIn(ctx, f, wanted, offsets[len(offsets)-1]); found {
			offsets = append(offsets, offset)
		}
	}
	offsets = append(offsets, 0)
	slices.Reverse(offsets)
	return offsets
}

// boundaryIn returns an offset in [from, end) at which a split may start. A split must end at the offset end.
func (s *Files) boundaryIn(ctx context.Context, f File, from, end int64) (offset int64, found bool) {
	if s.FindBoundary == nil {
		return from, true
	}
	text := s.Options.Text
	text.CheckUTF8 = false
	in, err := openInput(ctx, f.rangePosition(from, end), text, s.maxLineBytes(), bufferBytes)
	if err != nil { // the reader of the undivided range reports a lasting error
		return 0, false
	}
	defer in.Close()

	offset, found = s.FindBoundary(ctx, in)
	return offset, found && offset < end
}

// SkipLinesWithout skips buffered lines that lack an ASCII character. It is faster than NextLine, but may stop at any
// line, and may pass the end of the split.
func (c *Cursor) SkipLinesWithout(character byte) {
	if c.customFormat {
		return
	}
	skipped := c.buf[c.pos:c.end]
	if i := bytes.IndexByte(skipped, character); i >= 0 {
		skipped = skipped[:i]
	}
	c.Advance(bytes.LastIndexByte(skipped, '\n')+1, int64(bytes.Count(skipped, []byte{'\n'})))
}
