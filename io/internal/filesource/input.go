package filesource

import (
	"bytes"
	"context"
	"math"

	"github.com/millrace/millrace/io/charset"
	"github.com/millrace/millrace/io/compression"
)

// An Input is an open split with a cursor over its lines. The cursor's offset is the split's position.
type Input struct {
	*Cursor
	File File
	// Unsplittable prevents this file from being split. The decoder may set it at construction.
	Unsplittable bool
	// AtFileStart is set if the cursor is at the first line of the file.
	AtFileStart bool
	stream      *contentStream
	position    position // the position at which the split was opened
	lineCounts  *lineCounts
	onClose     func() // may be nil
}

// OpenFirstLines opens f to inspect its first lines.
func OpenFirstLines(ctx context.Context, f File, text Text, maxLine int) (*Input, error) {
	const buffer = 4 << 10 // a full-size read buffer is unnecessary for a few lines
	return openInput(ctx, f.wholeFilePosition(), text, maxLine, buffer)
}

// openInput opens the split at p. The buffer exceeds the given size only for longer lines.
func openInput(ctx context.Context, p position, text Text, maxLine int, buffer int64) (*Input, error) {
	file, err := p.file()
	if err != nil {
		return nil, err
	}
	s, err := file.open(p.Offset)
	if err != nil {
		return nil, err
	}
	if err := s.skipLeadingNULs(ctx, text, p.hole); err != nil {
		s.close()
		return nil, err
	}
	stored, bomLength, err := text.detectFormat(s)
	if err != nil {
		s.close()
		return nil, err
	}
	unit := int64(stored.codeUnitSize())
	atStart := p.Offset == 0
	if s.leadingNULCount > 0 && p.Offset <= s.leadingNULCount { // the first line belongs to the split in which the NULs end
		p.Offset, p.Line, bomLength, atStart = s.leadingNULCount, 0, 0, file.Format != compression.None || s.leadingNULCount < p.End
	}
	seekLineStart := p.Offset == p.Start && p.Start > s.leadingNULCount // the start of the first line is not yet known
	from, stop, left := p.Offset, p.End, p.Size-p.Offset
	if seekLineStart {
		from = (from - 1) / unit * unit
		s.raw.offset = from
	}
	if file.Format != compression.None {
		stop, left = math.MaxInt64, buffer
	}
	in := &Input{
		Cursor: newCursor(s, from, stop, min(left+1, buffer), maxLine),
		File:   file, AtFileStart: atStart, stream: s, position: p, lineCounts: new(lineCounts),
	}
	in.format, in.customFormat = stored, stored != lineFormat{}
	// Measuring a long line in advance reads the line twice, which is cheap only on a local disk.
	if maxLine > DefaultMaxLineBytes && file.Format == compression.None && !in.customFormat && !file.store().isRemote() {
		in.remainingLineLength = s.raw.remainingLineLength
	}
	if file.Format != compression.None {
		err = s.skip(ctx, p.Offset-s.leadingNULCount, in.buf)
	}
	switch {
	case err != nil:
	case seekLineStart:
		err = in.discardUpTo(stop) // a split within a long line is empty
		in.lineCount, in.position.Line = 0, unknownLine
	case in.AtFileStart:
		err = in.skipBytes(bomLength)
	case from%unit != 0: // realign to a code unit: the position was saved while the file was read as raw bytes
		err = in.skipBytes(1)
	}
	if err != nil {
		in.Close()
		return nil, err
	}
	in.position.Offset = in.Offset()
	in.validatesUTF8, in.validatedUpTo = text.CheckUTF8 && text.Encoding != charset.Bytes && stored.encoding == charset.Auto, in.Offset()
	in.validateUTF8()
	return in, nil
}

// skipBytes skips up to n bytes at the start of the input.
func (in *Input) skipBytes(n int) error {
	for in.end < max(n, 1) && !in.eof {
		if err := in.fill(); err != nil {
			return err
		}
	}
	in.pos = min(n, in.end)
	return nil
}

// LineNumber returns the 1-based line on which the current record starts. In a split that does not begin the file,
// the first call counts lines from the nearest offset with a known line number.
func (in *Input) LineNumber() (int, error) {
	if in.position.Line == unknownLine {
		n, err := in.lineCounts.linesBefore(in.File, in.format, in.position.Offset)
		if err != nil {
			return 0, err
		}
		in.position.Line = n
	}
	if in.customFormat {
		return int(in.position.Line+in.linesBeforeRecord) + 1, nil
	}
	recordNewlines := bytes.Count(in.buf[in.start:in.pos], []byte{'\n'})
	return int(in.position.Line+in.lineCount) - recordNewlines + 1, nil
}

// currentPosition returns the position of the unread remainder.
func (in *Input) currentPosition() position {
	p := in.position
	p.Offset = in.Offset()
	if p.Line != unknownLine {
		p.Line += in.lineCount
	}
	return p
}

// splitOff performs a dynamic split and returns the residual's position. The primary keeps about the given fraction of
// the unread bytes.
func (in *Input) splitOff(files *Files, fraction float64) (position, bool) {
	minBytes := files.minSplitBytes()
	p := &in.position
	left := p.End - in.Offset()
	if in.File.Format != compression.None || left <= 0 {
		return position{}, false
	}
	at := max(in.Offset()+int64(float64(left)*fraction), p.Start+minBytes)
	if at = min(at, p.End-minBytes); at < max(in.Offset(), p.Start+minBytes) {
		return position{}, false
	}
	at, found := files.boundaryIn(context.Background(), in.File, at, p.End)
	if !found {
		in.Unsplittable = true // an idle task would otherwise repeat the search
		return position{}, false
	}
	residual := in.File.rangePosition(at, p.End)
	p.End, in.splitEnd = at, at
	return residual, true
}

// progress returns the number of bytes read from the split and the split's size, both before decompression.
func (in *Input) progress() (done, total int64) {
	p := in.position
	if in.File.Format == compression.None {
		return min(in.Offset(), p.End) - p.Start, p.End - p.Start
	}
	return in.stream.raw.offset, p.Size
}

// seek moves the cursor to an offset of an uncompressed file, without reading.
func (in *Input) seek(offset int64) {
	in.bufOffset, in.start, in.pos, in.firstLineEnd, in.end, in.eof = offset, 0, 0, 0, 0, false
	in.validatedUpTo, in.mayHaveInvalidUTF8 = offset, false
	in.inRefusedLine = false
	in.stream.raw.offset, in.stream.peeked, in.stream.peekErr = offset, nil, nil
}

func (in *Input) Close() error {
	if onClose := in.onClose; onClose != nil {
		in.onClose = nil
		onClose()
	}
	return in.stream.close()
}
