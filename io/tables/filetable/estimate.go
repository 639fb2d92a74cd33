package filetable

import (
	"context"
	"slices"

	"github.com/millrace/millrace/internal/sql/plan"
	"github.com/millrace/millrace/internal/sql/script"
	"github.com/millrace/millrace/internal/sql/value"
	"github.com/millrace/millrace/io/compression"
	"github.com/millrace/millrace/io/internal/filesource"
)

// This file estimates the size of a table. It ignores errors, because reading the table reports them.

const (
	// measuredFiles limits the files that are opened. The others are assumed to have rows of the same size.
	measuredFiles = 8
	// measuredLines is the number of lines whose mean length stands for a text file.
	measuredLines = 200
	// textCompression is the typical ratio by which text is compressed.
	textCompression = 5
	// bytesPerField is the assumed size of a value in a file that has no short lines.
	bytesPerField = 16
)

// A footer has the statistics of a Parquet file. The reader of package parquetio implements it.
type footer interface {
	RowCount() int64
	DistinctValues(column int) int64
	ValueRange(column int) (least, greatest, step float64)
}

// measure returns the statistics of a table, or nil if they are unknown.
func measure(ctx context.Context, t *script.Table, f format) *plan.Statistics {
	all := f.files()
	if !all.Bounded() || !all.Repeats() {
		return nil
	}
	found, err := filesource.Sample(ctx, all, 1)
	if err != nil {
		return nil
	}
	found = slices.DeleteFunc(found, func(file filesource.File) bool { return file.Size == 0 })

	s := &plan.Statistics{Columns: map[string]plan.ColumnStatistics{}}
	var measuredBytes, totalBytes float64
	var measured []filesource.File
	count := min(len(found), measuredFiles)
	for i := range count {
		file := found[i*(len(found)-1)/max(count-1, 1)]
		if p, ok := f.(*parquetFormat); ok {
			err = p.addFooter(ctx, file, s)
		} else {
			err = addLines(ctx, all, file, len(t.Columns), s)
		}
		if err != nil {
			return nil
		}
		measured = append(measured, file)
		measuredBytes += float64(file.Size)
	}
	for _, file := range found {
		totalBytes += float64(file.Size)
	}
	s.Rows *= totalBytes / max(measuredBytes, 1)
	s.Sample = func(columns []string) [][]value.Row { return sampleKeys(ctx, t, f, measured, columns) }
	return s
}

// addLines adds the rows of a text file to s.
func addLines(ctx context.Context, all *filesource.Files, file filesource.File, columns int, s *plan.Statistics) error {
	size := float64(file.Size)
	if file.Format != compression.None {
		size *= textCompression
	}
	return withFile(ctx, all, file, func(in *filesource.Input) error {
		var lines, bytes float64
		for ; lines < measuredLines; lines++ {
			line, err := in.NextLine()
			if err != nil {
				break
			}
			bytes += float64(len(line) + 1)
		}
		if lines > 1 {
			s.Rows += size * lines / bytes
		} else { // a JSON array may be one line
			s.Rows += size / float64(bytesPerField*max(columns, 1))
		}
		return nil
	})
}

// addFooter adds the rows and the values of a Parquet file to s.
func (p *parquetFormat) addFooter(ctx context.Context, file filesource.File, s *plan.Statistics) error {
	input := p.input()
	return withFile(ctx, input.Files, file, func(in *filesource.Input) error {
		reader, err := input.Open(ctx, in)
		if err != nil {
			return err
		}
		stored, ok := reader.(footer)
		if !ok || reader.Columns() == nil {
			return nil
		}
		s.Rows += float64(stored.RowCount())
		for i, name := range namesOf(reader.Columns()) {
			c := plan.ColumnStatistics{Distinct: float64(stored.DistinctValues(i))}
			c.Least, c.Greatest, c.Step = stored.ValueRange(i)
			s.Columns[name] = c.Merge(s.Columns[name])
		}
		return nil
	})
}
