package parquetio

import (
	"regexp"
	"slices"
	"strings"

	"github.com/parquet-go/parquet-go/format"
)

// This file decides which statistics may be used to skip rows.

// faultyWriters lists the writers whose statistics can exclude values that a column has. Writers that predate column
// orders, such as parquet-mr before 1.10, need no entry; see [file.hasKnownOrder].
var faultyWriters = []struct {
	createdBy *regexp.Regexp
	affects   func(*schemaNode) bool
}{
	// Arrow before 4 compared all bytes of a decimal as signed (PARQUET-1655).
	{
		regexp.MustCompile(`^parquet-cpp(-arrow)? version [0-3]\.`),
		func(n *schemaNode) bool { return n.logical == logicalDecimal && !n.hasSignedOrder() },
	},
	// Arrow before 12 omitted the nulls (ARROW-12513) or the later batches (GH-15042, GH-34106) of a dictionary array of
	// strings. A footer need not show whether a column was such an array.
	{
		regexp.MustCompile(`^parquet-cpp(-arrow)? version (\d|1[01])\.`),
		func(n *schemaNode) bool { return n.physical == format.ByteArray },
	},
	// Polars omits all values of a page that has a NaN from the bounds of its chunk (seen in 1.44).
	{
		regexp.MustCompile(`^Polars`),
		func(n *schemaNode) bool { return n.physical == format.Float || n.physical == format.Double },
	},
	// Arrow2, which early versions of Polars used, wrote maximums that are too small, and no version (polars#7842).
	{
		regexp.MustCompile(`^Arrow2 `),
		func(*schemaNode) bool { return true },
	},
}

// trustsStatistics reports whether the statistics of a chunk that is not repeated, and those of its pages, may be used.
func (f *file) trustsStatistics(group int, n *schemaNode) bool {
	m := f.Metadata()
	for _, w := range faultyWriters {
		if w.affects(n) && w.createdBy.MatchString(m.CreatedBy) {
			return false
		}
	}

	g := &m.RowGroups[group]
	chunk := &g.Columns[n.leafIndex].MetaData

	// Fastparquet uses a dictionary for a categorical column, whose bounds follow the order of its categories (seen in 2026.11).
	if strings.HasPrefix(m.CreatedBy, "fastparquet") && slices.ContainsFunc(chunk.Encoding, usesDictionary) {
		return false
	}

	stored := &chunk.Statistics
	hasBounds := len(stored.MinValue)+len(stored.MaxValue)+len(stored.Min)+len(stored.Max) > 0
	return isPossibleNullCount(n, stored.NullCount, g.NumRows, hasBounds)
}

func usesDictionary(e format.Encoding) bool {
	//lint:ignore SA1019 files of older writers still use this encoding
	return e == format.RLEDictionary || e == format.PlainDictionary
}

// isPossibleNullCount reports whether a chunk or a page of column n can have the given number of nulls.
func isPossibleNullCount(n *schemaNode, nulls, rows int64, hasBounds bool) bool {
	switch {
	case nulls == 0:
		return true
	case nulls < 0, n.definitionLevel == 0:
		return false
	case hasBounds:
		return nulls < rows
	}
	return nulls <= rows
}

// overcountsNulls reports whether a null count may be too large. Polars gives each page of a dictionary-encoded chunk the
// count of the whole chunk, and adds these counts (polars#29321).
func (f *file) overcountsNulls() bool { return strings.HasPrefix(f.Metadata().CreatedBy, "Polars") }
