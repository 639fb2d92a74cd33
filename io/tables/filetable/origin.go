package filetable

import (
	"context"
	"io"
	"slices"
	"strings"

	"github.com/millrace/millrace/internal/sql/expr"
	"github.com/millrace/millrace/internal/sql/plan"
	"github.com/millrace/millrace/internal/sql/script"
	"github.com/millrace/millrace/internal/sql/value"
	"github.com/millrace/millrace/io/internal/filesource"
	"github.com/millrace/millrace/model"
)

// This file has the columns that describe where a row comes from. A row has only those that a query uses.
//
// The position of a row is the name of its file and its byte offset, or its index in Parquet. Any task can compute it,
// so following the order of a file does not prevent reading it in parallel. Only the number of a row in a text file does.

const (
	fileNameColumn  = "filename"
	rowNumberColumn = "file_row_number"
)

// originColumns implements [script.Connector.Implicit]. A followed file can be rotated or truncated, so its rows have no
// lasting numbers.
func originColumns(t *script.Table) (columns []value.Field, ordered bool) {
	columns = []value.Field{{Name: fileNameColumn, Type: value.Text.Type()}}
	if t.Bool("follow") {
		return columns, false
	}
	return append(columns, value.Field{Name: rowNumberColumn, Type: value.BigInt.Type()}), true
}

// provide adds a column of originColumns, or the position, to the rows of the given files.
func (r *reading) provide(all *filesource.Files, column string) expr.Eval {
	return plan.RowColumn(0, r.addOrigin(all, column), kindOfOrigin(column))
}

func kindOfOrigin(column string) value.Kind {
	if column == rowNumberColumn {
		return value.BigInt
	}
	return value.Text
}

// addOrigin adds a column to r.origins, and returns its index in a row or a batch.
func (r *reading) addOrigin(all *filesource.Files, column string) int {
	if column == rowNumberColumn && !all.Options.Rows {
		all.Options.Unsplittable = true
	}
	if !slices.Contains(r.origins, column) {
		r.origins = append(r.origins, column)
	}
	return r.firstOrigin() + slices.Index(r.origins, column)
}

// firstOrigin returns the index in a row of the first column of r.origins.
func (r *reading) firstOrigin() int {
	if r.eventTime != nil {
		return len(r.slots) + 1
	}
	return len(r.slots)
}

// positionPrefix returns the start of the positions in a file. It omits the part of the path that all files share.
func (r *reading) positionPrefix(path string) []byte {
	shared := r.pattern
	if wildcard := strings.IndexAny(shared, `*?[{\`); wildcard >= 0 {
		shared = shared[:wildcard]
	}
	const ordinalBytes = 16
	return slices.Grow([]byte(strings.TrimPrefix(path, shared)+"\x00"), ordinalBytes)
}

// setOrigins sets the columns of r.origins in the current row.
func (b *rowBuilder) setOrigins() {
	b.rowNumber++
	for i, column := range b.origins {
		i += b.firstOrigin()
		switch column {
		case rejectionColumn:
		case fileNameColumn:
			b.chunk = value.Set(b.chunk, b.start, i, value.Text, value.Value{S: b.path})
		case rowNumberColumn:
			value.SetWord(b.chunk[b.start:], i, value.BigInt, b.rowNumber)
		default:
			ordinal := b.rowNumber
			if b.cursor != nil {
				ordinal = b.cursor.Offset()
			}
			b.chunk = value.Set(b.chunk, b.start, i, value.Text, value.Value{S: value.View(plan.AppendOrdinal(b.position, ordinal))})
		}
	}
}

// A textOpener returns the decoder for a split of a text file, which numbers its rows after the given number.
type textOpener func(ctx context.Context, in *filesource.Input, rowsBefore int64) (filesource.Decoder[value.Row], error)

// numbering returns the function that opens a split. If the rows need numbers, it prevents parallel decoding. A checkpoint
// has only the offset of a split, so the rows before it are then counted again.
func (r *reading) numbering(all *filesource.Files, open textOpener) func(context.Context, *filesource.Input) (filesource.Decoder[value.Row], error) {
	return func(ctx context.Context, in *filesource.Input) (filesource.Decoder[value.Row], error) {
		if !slices.Contains(r.origins, rowNumberColumn) {
			return open(ctx, in, 0)
		}
		in.Unsplittable = true
		if in.AtFileStart {
			return open(ctx, in, 0)
		}
		rows, err := countRows(ctx, all, in.File, in.Offset(), open)
		if err != nil {
			return nil, err
		}
		return open(ctx, in, rows)
	}
}

// countRows returns the number of rows of a file that end at or before an offset.
func countRows(ctx context.Context, all *filesource.Files, f filesource.File, end int64, open textOpener) (rows int64, err error) {
	err = withFile(ctx, all, f, func(in *filesource.Input) error {
		count := func(*value.Row, model.Timestamp) {
			if in.Offset() <= end {
				rows++
			}
		}
		decode, err := open(ctx, in, 0)
		for err == nil && in.Offset() < end && ctx.Err() == nil {
			err = decode(1, count)
		}
		if err == nil || err == io.EOF {
			return ctx.Err()
		}
		return err
	})
	return rows, err
}
