package filetable

import (
	"context"
	"slices"

	"github.com/millrace/millrace/internal/sql/script"
	"github.com/millrace/millrace/internal/sql/value"
	"github.com/millrace/millrace/internal/util/datawarning"
	"github.com/millrace/millrace/io/internal/filesource"
)

// The size of a sample of join keys. Files are often sorted, so it comes from many places.
const (
	sampledKeys  = 8192
	sampledParts = 32
)

// sampleKeys returns some rows that have only the named columns, or nil if the files do not store one of those.
func sampleKeys(ctx context.Context, t *script.Table, f format, files []filesource.File, columns []string) (parts [][]value.Row) {
	r := &reading{Table: t, sample: new(sample), unionByName: true}
	ctx = datawarning.Mute(ctx)
	for _, name := range columns {
		i := slices.IndexFunc(t.Columns, func(c value.Field) bool { return c.Name == name })
		if i < 0 {
			return nil
		}
		r.slots = append(r.slots, slot{Field: t.Columns[i], column: i})
	}

	src := f.source(r)
	for _, file := range files {
		parts = append(parts, filesource.SampleParts(ctx, src, file, sampledParts/len(files), sampledKeys/len(files))...)
	}
	return parts
}
