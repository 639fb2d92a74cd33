package filetable

import (
	"context"
	"errors"
	"fmt"

	"github.com/millrace/millrace/internal/sql/plan"
	"github.com/millrace/millrace/internal/sql/value"
	"github.com/millrace/millrace/io/csvio"
	"github.com/millrace/millrace/io/internal/filesource"
	"github.com/millrace/millrace/io/internal/records"
	"github.com/millrace/millrace/io/jsonio"
	"github.com/millrace/millrace/io/tables/internal/service"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/transforms"
)

// This file implements on_error = 'skip'. A record may be decoded more than once, so a decoder cannot count it. It emits
// a placeholder instead, which a transform after the source counts and removes.

// rejectionColumn is the first origin of a table that skips rows. It is NULL except in a placeholder, where it holds a
// row with [plan.RejectedColumns].
const rejectionColumn = "\x00rejection"

// describeRow returns the location and the content of the row that caused err. The location is "" for other errors.
func (r *reading) describeRow(err error) (location, input string, reason error) {
	inColumn := func(name string, err error) error {
		if name == "" {
			return err
		}
		return fmt.Errorf("column %q: %w", name, err)
	}
	switch e := err.(type) {
	case *csvio.RowError:
		return fmt.Sprintf("%s:%d", r.pipe.named(e.File), e.Line), e.Raw, inColumn(e.Field, e.Err)
	case *jsonio.RowError:
		return fmt.Sprintf("%s:%d", r.pipe.named(e.File), e.Line), e.Raw, inColumn(e.Field, e.Err)
	case *parquetRowError:
		return fmt.Sprintf("%s: row %d", r.pipe.named(e.file), e.row), "", e.err
	}
	return "", "", err
}

// skip sets b.row to a placeholder for the row with the given number, and reports whether err allows that.
func (b *rowBuilder) skip(err error, number int64) bool {
	if !b.skips || err == nil || errors.Is(err, errFound) {
		return false
	}
	if _, concernsTable := errors.AsType[tableError](err); concernsTable {
		return false
	}
	location, input, reason := b.describeRow(err)
	if location == "" {
		return false
	}

	rejection := service.RejectedElement(b.Table, location, input, reason).Row
	b.begin()
	b.chunk = value.Set(b.chunk, b.start, b.firstOrigin(), value.Text, value.Value{S: string(rejection)})
	b.row = value.Row(value.View(b.chunk[b.start:]))
	b.rowNumber = number
	return true
}

func (r *reading) isPlaceholder(row value.Row) bool { return r.skips && !row.Get(r.firstOrigin()).Null }

// skipping applies on_error to the decoder of a text file.
func (b *rowBuilder) skipping(decode filesource.Decoder[value.Row]) filesource.Decoder[value.Row] {
	if !b.skips {
		return decode
	}
	return func(max int, emit func(*value.Row, model.Timestamp)) error {
		for range max {
			number := b.rowNumber + 1
			err := decode(1, emit)
			if b.skip(err, number) {
				if err := b.cursor.SkipRefusedLine(); err != nil {
					return err
				}
				emit(&b.row, model.NoTimestamp)
			} else if err != nil {
				return err
			}
		}
		return nil
	}
}

// dropRows removes the first n rows of each vector.
func dropRows(vectors []records.Vector, n int) {
	for i, v := range vectors {
		vectors[i] = records.Vector{Words: v.Words[min(n, len(v.Words)):], Texts: v.Texts[min(n, len(v.Texts)):], Nulls: v.Nulls[min(n, len(v.Nulls)):]}
	}
}

// splitPlaceholders returns the valid rows, and the rejected ones if the script collects them.
func (r *reading) splitPlaceholders(rows model.PCollection[value.Row], name string) (valid model.PCollection[value.Row], rejected model.PCollection[plan.Pair]) {
	if !r.skips {
		return rows, rejected
	}
	rejectionOf := func(row value.Row) value.Row { return value.Row(row.Get(r.firstOrigin()).S) }
	if r.CollectsRejected {
		rejected = transforms.FilterMap(rows, func(row *value.Row, out *plan.Pair) bool {
			*out = plan.Pair{Value: rejectionOf(*row)}
			return r.isPlaceholder(*row)
		}, model.Name(name+"/invalid rows"))
	}

	count := service.Rejecter(rows.Pipeline(), r.Table)
	valid = transforms.Do(rows, func(ctx context.Context, e model.Element[value.Row], out transforms.Output[value.Row]) error {
		if !r.isPlaceholder(e.Value) {
			out.Emit(e.Value)
			return nil
		}
		const origin, reason = 1, 3
		rejection := rejectionOf(e.Value)
		return count(ctx, fmt.Errorf("%s: %s", rejection.Get(origin).S, rejection.Get(reason).S))
	}, model.Name(name+"/valid rows"))
	return valid, rejected
}
