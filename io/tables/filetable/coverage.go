package filetable

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"

	"github.com/millrace/millrace/io/internal/filesource"
	"github.com/millrace/millrace/io/jsonio"
)

// This file stops a query if the columns of its table and those of the files differ in a way that changes its result.

// extraColumnError returns the error for a column that the result of SELECT * would lack, or nil for other queries.
func (r *reading) extraColumnError(name, cause, remedy string) error {
	if !r.Inferred || !r.IsExpanded || slices.Contains(r.Used, false) || r.ignoresExtraColumns {
		return nil
	}
	return tableErrorf("* would omit %.80q, because %s; to read it, %s; to omit it, list the columns, or set ignore_extra_columns", name, cause, remedy)
}

// isUsed reports whether a query evaluates slot s. A shared source also reads the other columns.
func (r *reading) isUsed(s slot) bool { return s.column < len(r.Used) && r.Used[s.column] }

// missingKey returns the index of the first declared slot that is used and has not been seen, or -1.
func (r *reading) missingKey(seen []bool) int {
	if r.Inferred || r.unionByName {
		return -1
	}
	for i, s := range r.slots {
		if !seen[i] && r.isUsed(s) {
			return i
		}
	}
	return -1
}

// missingKeyError returns the error for a column that no JSON row has, or nil.
func (r *reading) missingKeyError(seen []bool) error {
	i := r.missingKey(seen)
	if i < 0 {
		return nil
	}
	return fmt.Errorf("no row of %s has the key %q; correct the name of the column, or set union_by_name to read it as NULL", r.pattern, r.slots[i].Name)
}

// A jsonOpener returns the decoder for a file, and the function that reads its next row.
type jsonOpener func(context.Context, *filesource.Input) (_ *jsonDecoder, next func() error, _ error)

// checkKeys reads the files until each declared column has occurred, which is usually in the first row.
func (r *reading) checkKeys(ctx context.Context, all *filesource.Files, files []filesource.File, open jsonOpener) error {
	seen := make([]bool, len(r.slots))
	hasRows := false
	for _, f := range files {
		if r.missingKey(seen) < 0 {
			return nil
		}
		err := withFile(ctx, all, f, func(in *filesource.Input) error {
			d, next, err := open(ctx, in)
			if err != nil {
				return err
			}
			for i := range seen {
				seen[i] = seen[i] || d.seen[i] // a partition directory
			}
			d.seen = seen
			for r.missingKey(seen) >= 0 && ctx.Err() == nil {
				err := next()
				if _, isInvalid := err.(*jsonio.RowError); err != nil && !(isInvalid && r.skips) {
					return err
				}
				hasRows = hasRows || err == nil
			}
			return ctx.Err()
		})
		if err != nil && !errors.Is(err, io.EOF) {
			return ctx.Err() // the reader reports the error, after the rows that precede it
		}
	}
	if !hasRows {
		return nil
	}
	return r.missingKeyError(seen)
}
