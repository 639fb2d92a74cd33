package jsonio

import (
	"cmp"
	"context"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/millrace/millrace/io/charset"
	"github.com/millrace/millrace/io/compression"
	"github.com/millrace/millrace/io/internal/filesource"
	"github.com/millrace/millrace/model/source"
)

// A plan says which files are read, and how they become rows.
type plan struct {
	files    *filesource.Files
	shape    *shape
	layout   Layout
	encoding charset.Encoding
	checked  bool // the cursor says which lines may not be UTF-8
	limit    int
	strict   strictness
	required []span     // nil if the memory of a row cannot tell that it passes strict
	time     *timeField // or nil
	slack    time.Duration
	// whole says that a file was listed which is large enough to be cut, and must not be.
	whole atomic.Bool
}

// format describes the files. The layout is part of it, since a position of one layout means nothing in another.
func (p *plan) format() string {
	format := "JSON"
	if p.layout != Auto {
		format += " " + p.layout.String()
	}
	if p.time != nil {
		format += fmt.Sprintf(", time in %q", p.time.name)
	}
	return format
}

// noteWhole sets p.whole.
func (p *plan) noteWhole(ctx context.Context, files []filesource.File) error {
	least := cmp.Or(p.files.Options.MinSplitBytes, filesource.DefaultMinSplitBytes)
	for _, f := range files {
		if p.layout != Auto || f.Format != compression.None || f.Size/2 < least {
			continue
		}
		if layout, _, err := p.examine(ctx, f); err != nil || layout != Lines {
			p.whole.Store(true)
			return err
		}
	}
	return nil
}

// A mixedSource is a source of files of which only some can be cut: those of lines.
type mixedSource[E any] struct {
	filesource.Source[E] // by value, which halves the methods that Go compiles for each E

	plan   *plan
	decode func(context.Context, *filesource.Input) (_ filesource.Decoder[E], whole bool, _ error)
}

// telling returns a source that tells whether the file that it opens must stay whole, unless whole is nil.
func (s *mixedSource[E]) telling(whole *bool) *filesource.Source[E] {
	return filesource.New(s.plan.files, func(ctx context.Context, in *filesource.Input) (filesource.Decoder[E], error) {
		decoder, is, err := s.decode(ctx, in)
		if whole != nil {
			*whole = is
		}
		return decoder, err
	})
}

// Splits cuts no file if one must stay whole. Those of lines are then cut while they are read.
func (s *mixedSource[E]) Splits(ctx context.Context, hint int) ([]source.Split, error) {
	splits, err := s.Source.Splits(ctx, hint)
	if err == nil && hint > 1 && s.plan.whole.Load() {
		return s.Source.Splits(ctx, 1)
	}
	return splits, err
}

// Open returns a reader that is a [source.Splitter] only if its file can be cut.
func (s *mixedSource[E]) Open(ctx context.Context, split source.Split) (source.Reader[E], error) {
	var whole bool
	r, err := s.telling(&whole).Open(ctx, split)
	if err == nil && whole {
		return struct{ source.Reader[E] }{r}, nil
	}
	return r, err
}
