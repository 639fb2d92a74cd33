package filetable

import (
	"context"
	"errors"
	"fmt"

	"github.com/millrace/millrace/internal/sql/value"
	"github.com/millrace/millrace/internal/util/datawarning"
	"github.com/millrace/millrace/io/csvio"
	"github.com/millrace/millrace/io/jsonio"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/source"
)

// errFound makes a decoder report the position of the row that [reading.locate] seeks.
var errFound = errors.New("the row was found")

// locate returns the position of the first row that equals the given one, or "". Rows do not carry their positions,
// which would slow every query, so it reads the files again.
func (r *reading) locate(ctx context.Context, f format, row value.Row) string {
	search := *r
	search.sought = &row
	src := f.source(&search)
	src.Files.Options.Unsplittable = true

	err := readAll(datawarning.Mute(ctx), src)
	if !errors.Is(err, errFound) {
		return ""
	}
	if e, ok := errors.AsType[*csvio.RowError](err); ok {
		return fmt.Sprintf("%s:%d", r.pipe.named(e.File), e.Line)
	}
	if e, ok := errors.AsType[*jsonio.RowError](err); ok {
		return fmt.Sprintf("%s:%d", r.pipe.named(e.File), e.Line)
	}
	if e, ok := errors.AsType[*parquetRowError](err); ok {
		return fmt.Sprintf("%s: row %d", r.pipe.named(e.file), e.row)
	}
	return ""
}

// readAll reads a bounded source until its first error, and discards the rows.
func readAll(ctx context.Context, src source.Source[value.Row]) error {
	const batch = 4096
	splits, err := src.Splits(ctx, 1)
	if err != nil {
		return err
	}
	for _, split := range splits {
		reader, err := src.Open(ctx, split)
		if err != nil {
			return err
		}
		var status source.Status
		for err == nil && !status.Done && ctx.Err() == nil {
			status, err = reader.Read(ctx, batch, func(*value.Row, model.Timestamp) {})
		}
		if err := errors.Join(err, ctx.Err(), reader.Close()); err != nil {
			return err
		}
	}
	return nil
}
