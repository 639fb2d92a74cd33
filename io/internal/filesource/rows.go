package filesource

import "context"

// Files with Options.Rows are cut, resumed and followed as those of lines are. Their decoder gives each row a
// place between 0 and the size of the file, and the Line of a position counts the rows before it. It must not
// use the lines of its Input.

// input opens the split at p.
func (s *Files) input(ctx context.Context, p position) (*Input, error) {
	if !s.Options.Rows {
		return openInput(ctx, p, s.Options.Text, s.maxLine(), bufferBytes)
	}
	file, err := p.file()
	if err != nil {
		return nil, err
	}
	content, err := file.open(p.Offset)
	if err != nil {
		return nil, err
	}
	return &Input{Cursor: &Cursor{base: p.Offset, stop: p.End}, File: file, stream: content, position: p}, nil
}

// Stored returns the open file. The Input closes it.
func (in *Input) Stored() Handle { return in.stream.stored.file }

// Unchanged returns an error if the file has changed since its reading was planned.
func (in *Input) Unchanged() error { return in.stream.stored.check() }

// Row returns the number, from 0, of the next row. It is not known in a piece of a file that is not begun.
func (in *Input) Row() (row int64, known bool) {
	return in.position.Line, in.position.Line != unknownLine
}

// Stop returns the place at which the split ends. It may move closer between two calls of the decoder, but
// never before Offset.
func (in *Input) Stop() int64 { return in.stop }

// Reach says that the split has taken everything before a place.
func (in *Input) Reach(place int64) { in.base = max(in.base, place) }

// SetRow says which row is next. A decoder calls it before it emits the row before that.
func (in *Input) SetRow(row int64) { in.position.Line = row }
