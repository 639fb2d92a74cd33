package parquetio

import (
	"math"

	"github.com/parquet-go/parquet-go"
	"github.com/parquet-go/parquet-go/format"
)

// This file summarizes a footer for the SQL planner. The results are estimates, so missing statistics are not errors.

// RowCount returns the number of rows of the file.
func (f *file) RowCount() int64 { return f.rowCount() }

// DistinctValues returns the most distinct values that a row group declares for a top-level column, or 0 if some row
// group declares none.
func (f *file) DistinctValues(column int) (most int64) {
	n := f.root.children[column]
	for _, group := range f.Metadata().RowGroups {
		if len(n.children) > 0 || n.leafIndex >= len(group.Columns) {
			return 0
		}
		count := group.Columns[n.leafIndex].MetaData.Statistics.DistinctCount
		if count <= 0 {
			return 0
		}
		most = max(most, count)
	}
	return most
}

// ValueRange returns the bounds of a top-level column that is stored as signed integers, and the distance between
// adjacent values. Dates and timestamps are in microseconds. The step is 0 if the bounds are unknown.
func (f *file) ValueRange(column int) (least, greatest, step float64) {
	n := f.root.children[column]
	if n.repeated || n.unsigned || len(n.children) > 0 || n.physical != format.Int32 && n.physical != format.Int64 {
		return 0, 0, 0
	}
	var err error
	defer f.fileReader.recoverCorruption(&err)

	least = math.Inf(1)
	greatest = math.Inf(-1)
	for _, group := range f.RowGroups() {
		low, high, ok := group.ColumnChunks()[n.leafIndex].(*parquet.FileColumnChunk).Bounds()
		if ok {
			least = min(least, signedValueOf(low))
			greatest = max(greatest, signedValueOf(high))
		}
	}
	if least > greatest {
		return 0, 0, 0
	}

	switch n.logical {
	case logicalInteger, logicalDecimal:
		step = math.Pow10(-n.scale)
	case logicalDate:
		step = secondsPerDay * 1e6
	case logicalTimestamp:
		step = n.unit.Seconds() * 1e6
	}
	return least * step, greatest * step, step
}

func signedValueOf(v parquet.Value) float64 {
	if v.Kind() == parquet.Int32 {
		return float64(v.Int32())
	}
	return float64(v.Int64())
}
