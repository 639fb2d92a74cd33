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
	"github.com/millrace/millrace/io/internal/jsondecode"
	"github.com/millrace/millrace/io/internal/wording"
)

// A readPlan describes the input files and their conversion to rows.
type readPlan struct {
	language         wording.Language
	files            *filesource.Files
	shape            *jsondecode.Shape
	jsonDecoder      *jsondecode.Decoder
	layout           Layout
	encoding         charset.Encoding
	cursorChecksUTF8 bool // the cursor flags lines that may not be UTF-8
	maxRecordBytes   int
	strictChecks     strictFieldChecks
	requiredRanges   []fieldMemoryRange // memory ranges of the required fields; nil if ranges cannot cover them all
	eventTimeField   *timeField         // may be nil
	outOfOrderness   time.Duration
	// unsplittable is set if an input file is large enough to split, but does not have one row per line and so cannot be
	// split.
	unsplittable atomic.Bool
}

// describeFormat describes the file format. It includes the layout, because positions are not portable between layouts.
func (p *readPlan) describeFormat() string {
	format := "JSON"
	if p.layout != Auto {
		format += " " + p.layout.String()
	}
	if p.eventTimeField != nil {
		format += fmt.Sprintf(", time in %q", p.eventTimeField.name)
	}
	return format
}

// detectUnsplittableFiles sets p.unsplittable if a file that is large enough to split does not have one row per line.
func (p *readPlan) detectUnsplittableFiles(ctx context.Context, files []filesource.File) error {
	minSplitBytes := cmp.Or(p.files.Options.MinSplitBytes, filesource.DefaultMinSplitBytes)
	for _, f := range files {
		if p.layout != Auto || f.Format != compression.None || f.Size/2 < minSplitBytes {
			continue
		}
		if layout, _, err := p.detectLayout(ctx, f); err != nil || layout != Lines {
			p.unsplittable.Store(true)
			return err
		}
	}
	return nil
}
