package filetable

import (
	"cmp"
	"os"
	"testing"

	"github.com/millrace/millrace/internal/sql/plan"
	"github.com/millrace/millrace/internal/sql/script"
	"github.com/millrace/millrace/internal/sql/value"
	"github.com/millrace/millrace/internal/sql/vector"
	"github.com/millrace/millrace/io/internal/filesource"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/source"
)

// BenchmarkParquetBatches reads the file that the variable MILLRACE_PARQUET names: each column alone, and then all.
func BenchmarkParquetBatches(b *testing.B) {
	path := os.Getenv("MILLRACE_PARQUET")
	if path == "" {
		b.Skip("set MILLRACE_PARQUET to the path of a file")
	}
	table := &script.Table{Inferred: true}
	format := newParquet(table, path)
	input := format.input()
	found, err := filesource.Sample(b.Context(), input.Files, 1)
	if err != nil {
		b.Fatal(err)
	}
	var all []slot
	err = withFile(b.Context(), input.Files, found[0], func(in *filesource.Input) error {
		reader, err := input.Open(b.Context(), in)
		if err != nil {
			return err
		}
		for i, c := range reader.Columns() {
			field := value.Field{Name: c.Name, Type: newParquetColumn(i, c, value.Type{}).stored}
			table.Columns = append(table.Columns, field)
			all = append(all, slot{Field: field, column: i})
		}
		return nil
	})
	if err != nil {
		b.Fatal(err)
	}

	scan := func(name string, slots []slot, origins ...string) {
		b.Run(name, func(b *testing.B) {
			r := &reading{Table: table, sample: new(sample), slots: slots, origins: origins, pattern: path}
			rows := 0
			for b.Loop() {
				rows += countBatchRows(b, parquetSource(format, r, (*parquetDecoder).decodeBatch))
			}
			b.ReportMetric(float64(b.Elapsed())/float64(rows), "ns/row")
		})
	}
	for i, s := range all {
		scan(s.Name, all[i:i+1])
	}
	scan("position", nil, plan.PositionColumn)
	scan("all", all)
}

func countBatchRows(b *testing.B, src source.Source[*vector.Batch]) (rows int) {
	splits, err := src.Splits(b.Context(), 1)
	if err != nil {
		b.Fatal(err)
	}
	for _, split := range splits {
		reader, err := src.Open(b.Context(), split)
		if err != nil {
			b.Fatal(err)
		}
		for status := (source.Status{}); err == nil && !status.Done; {
			status, err = reader.Read(b.Context(), 1, func(batch **vector.Batch, _ model.Timestamp) { rows += (*batch).Len })
		}
		if err := cmp.Or(err, reader.Close()); err != nil {
			b.Fatal(err)
		}
	}
	return rows
}
