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
