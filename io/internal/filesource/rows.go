package filesource

import "context"

// Files with Options.Rows are split, resumed and followed like line-based files. Because their rows have no byte
// offsets, the decoder assigns each row a synthetic offset between 0 and the file size. The Line field of a position
// counts the preceding rows. The decoder must not use the Input's line methods.

// openInputAt opens the split at p.
func (s *Files) openInputAt(ctx context.Context, p position) (*Input, error) {
	if !s.Options.Rows {
		return openInput(ctx, p, s.Options.Text, s.maxLineBytes(), bufferBytes)
	}
	file, err := p.file()
	if err != nil {
		return nil, err
	}
	content, err := file.open(p.Offset)
	if err != nil {
		return nil, err
	}
	return &Input{Cursor: &Cursor{bufOffset: p.Offset, splitEnd: p.End}, File: file, stream: content, position: p}, nil
}

// RawFile returns the open file. The Input closes it.
func (in *Input) RawFile() Handle { return in.stream.raw.file }

// CheckUnchanged returns an error if the file has changed since splits were planned.
func (in *Input) CheckUnchanged() error { return in.stream.raw.checkUnchanged() }

// NextRowIndex returns the 0-based index of the next row. The index is unknown in a partial-file split that has not been
// started.
func (in *Input) NextRowIndex() (row int64, known bool) {
	return in.position.Line, in.position.Line != unknownLine
}

// Stop returns the split's end offset. It may decrease between decoder calls, but never below Offset.
func (in *Input) Stop() int64 { return in.splitEnd }

// ClaimUpTo records that all offsets before the given offset belong to this split, so that a dynamic split cannot hand
// them to another reader.
func (in *Input) ClaimUpTo(offset int64) { in.bufOffset = max(in.bufOffset, offset) }

// SetNextRowIndex sets the index of the next row. A decoder calls it before emitting the preceding row.
func (in *Input) SetNextRowIndex(row int64) { in.position.Line = row }
