package filesource

import (
	"errors"
	"fmt"

	"github.com/millrace/millrace/io/compression"
	"github.com/millrace/millrace/io/internal/stored"
)

// positionVersion is the version of positions that include the modification time. Version 1 omits it.
const positionVersion = 2

// unknownLine is the Line of a position whose line number has not been computed.
const unknownLine = -1

// A position describes a split and the read progress within it.
type position struct {
	Version int         `json:"v"`
	Path    stored.Path `json:"file"`
	Format  string      `json:"compression"`
	Size    int64       `json:"size"`
	Head    uint32      `json:"head"`
	Tail    uint32      `json:"tail"`
	// Start and End are the byte range; the split owns the lines that start in it. For a compressed file they are 0
	// and Size.
	Start int64 `json:"start"`
	End   int64 `json:"end"`
	// Offset is the start of the next record in the decompressed content.
	Offset int64 `json:"offset"`
	// Line is the number of line breaks before Offset, or unknownLine.
	Line int64 `json:"line"`
	// Modified is the modification time in Unix nanoseconds, or 0 if unknown.
	Modified int64 `json:"modified,omitempty"`

	hole int64 // the number of leading NULs, if known
	// live and from have the same meaning as in File.
	live *liveFile
	from store
}

// wholeFilePosition returns the initial position of a split that covers all of f.
func (f File) wholeFilePosition() position {
	return position{Path: stored.Path(f.Path), Format: f.Format.String(), Size: f.Size, Head: f.Head, Tail: f.Tail, End: f.Size, Modified: f.Modified, live: f.live, from: f.from}
}

// rangePosition returns the initial position of a split that covers the bytes [from, to) of f.
func (f File) rangePosition(from, to int64) position {
	p := f.wholeFilePosition()
	p.Start = from
	p.Offset = from
	p.End = to
	if from > 0 {
		p.Line = unknownLine
	}
	return p
}

func (p position) file() (File, error) {
	format, err := compression.Parse(p.Format)
	return File{string(p.Path), p.Size, p.Head, p.Tail, p.Modified, format, p.live, p.from}, err
}

func (p position) encode() []byte {
	if p.Version = positionVersion; p.Modified == 0 {
		p.Version = 1
	}
	return stored.Encode(p)
}

func decodePosition(b []byte) (p position, err error) {
	if err := stored.Decode("position", b, positionVersion, &p); err != nil {
		return position{}, err
	}
	if err := p.validate(); err != nil {
		return position{}, stored.CorruptError("position", b, err)
	}
	return p, nil
}

func (p position) validate() error {
	f, err := p.file()
	switch {
	case err != nil:
		return err
	case p.Path == "":
		return errors.New("missing file name")
	case f.Format == compression.Auto:
		return errors.New("unresolved compression format")
	case p.Start < 0 || p.End < p.Start || p.Size < p.End:
		return fmt.Errorf("invalid byte range [%d, %d) for file size %d", p.Start, p.End, p.Size)
	case f.Format != compression.None && (p.Start != 0 || p.End != p.Size):
		return fmt.Errorf("byte range [%d, %d) does not cover the whole compressed file of size %d", p.Start, p.End, p.Size)
	case p.Offset < p.Start || f.Format == compression.None && p.Offset > p.Size:
		return fmt.Errorf("offset %d is outside of the range", p.Offset)
	case (p.Version < positionVersion) != (p.Modified == 0):
		return fmt.Errorf("invalid modification time %d for version %d", p.Modified, p.Version)
	case p.Line < unknownLine:
		return fmt.Errorf("invalid line count %d", p.Line)
	}
	return nil
}
