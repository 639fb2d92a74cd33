package parquetio

import (
	"encoding/binary"
	"math"
	"slices"

	"github.com/parquet-go/parquet-go/encoding/thrift"
	"github.com/parquet-go/parquet-go/format"

	"github.com/millrace/millrace/io/internal/records"
)

// This file finds the rows that the statistics of a row group or of its pages exclude. Statistics and page indexes are
// optional, so those that are unreadable or implausible are ignored, and the rows are read.

// A restriction is a test of the statistics of a top-level scalar column; see [records.Parquet.Restrict].
type restriction struct {
	column   *schemaNode
	mayMatch func(records.Statistics) bool
}

// wantedRows returns a range with all rows of a row group that may match the restrictions. It counts from the start of the
// group, and is empty if to <= from.
func (t *boundFile) wantedRows(group int) (from, to int64) {
	g := &t.Metadata().RowGroups[group]
	var trusted []restriction
	for _, r := range t.restrictions {
		if r.column.leafIndex >= len(g.Columns) {
			return 0, g.NumRows
		}
		if !t.trustsStatistics(group, r.column) {
			continue
		}
		trusted = append(trusted, r)
		if !r.mayMatch(t.chunkStatistics(group, r.column)) {
			return 0, 0
		}
	}
	to = g.NumRows
	for _, r := range trusted {
		first, end := t.wantedPages(group, r)
		from = max(from, first)
		to = min(to, end)
	}
	return from, to
}

func (f *file) chunkStatistics(group int, n *schemaNode) records.Statistics {
	g := &f.Metadata().RowGroups[group]
	stored := &g.Columns[n.leafIndex].MetaData.Statistics
	low, high := stored.MinValue, stored.MaxValue
	if low == nil && high == nil && n.hasSignedOrder() { // the deprecated fields always use that order
		low, high = stored.Min, stored.Max
	}
	s := f.boundsOf(n, low, high)
	s.HasNoNulls = !n.optional || f.nullCounts().isZero(group, n.leafIndex)
	s.HasOnlyNulls = n.optional && stored.NullCount == g.NumRows && !f.overcountsNulls()
	return s
}

// wantedPages returns the range from the first to the last page of a column that may match its restriction.
func (t *boundFile) wantedPages(group int, r restriction) (from, to int64) {
	g := &t.Metadata().RowGroups[group]
	chunk := &g.Columns[r.column.leafIndex]
	pages := t.pageLocations(group, r.column.leafIndex)
	var index format.ColumnIndex
	if len(pages) < 2 || !t.readIndex(chunk.ColumnIndexOffset, chunk.ColumnIndexLength, &index) ||
		len(index.NullPages) != len(pages) || len(index.MinValues) != len(pages) || len(index.MaxValues) != len(pages) {
		return 0, g.NumRows
	}

	from = g.NumRows
	for i, page := range pages {
		end := g.NumRows
		if i+1 < len(pages) {
			end = pages[i+1].FirstRowIndex
		}
		s := unknownBounds
		if !index.NullPages[i] {
			s = t.boundsOf(r.column, index.MinValues[i], index.MaxValues[i])
		}

		// Some writers mark a page without statistics as a null page, so only the count is trusted.
		if len(index.NullCounts) == len(pages) {
			hasBounds := !index.NullPages[i]
			if !isPossibleNullCount(r.column, index.NullCounts[i], end-page.FirstRowIndex, hasBounds) {
				return 0, g.NumRows
			}
			s.HasNoNulls = index.NullCounts[i] == 0 && !index.NullPages[i]
			s.HasOnlyNulls = index.NullCounts[i] == end-page.FirstRowIndex && index.NullPages[i] && !t.overcountsNulls()
		}
		if r.mayMatch(s) {
			from = min(from, page.FirstRowIndex)
			to = end
		}
	}
	return from, to
}

// pagesBefore returns the bytes of the data pages that end at or before a row of a row group, and their number of rows.
func (f *file) pagesBefore(group, leaf int, row int64) (stored byteRange, rows int64) {
	pages := f.pageLocations(group, leaf)
	for _, page := range pages {
		if page.FirstRowIndex <= row {
			stored = byteRange{pages[0].Offset, page.Offset}
			rows = page.FirstRowIndex
		}
	}
	return stored, rows
}

// pageLocations returns the data pages of a column chunk, or nil if it has no valid offset index.
func (f *file) pageLocations(group, leaf int) []format.PageLocation {
	g := &f.Metadata().RowGroups[group]
	chunk := &g.Columns[leaf]
	var index format.OffsetIndex
	if !f.readIndex(chunk.OffsetIndexOffset, chunk.OffsetIndexLength, &index) || len(index.PageLocations) == 0 {
		return nil
	}
	pages := index.PageLocations
	stored := chunkByteRange(chunk)
	if pages[0].FirstRowIndex != 0 || pages[0].Offset < stored.from {
		return nil
	}

	// The pages must follow each other up to the end of the chunk.
	offset := pages[0].Offset
	row := int64(-1)
	for _, page := range pages {
		if page.Offset != offset || page.CompressedPageSize <= 0 || page.FirstRowIndex <= row {
			return nil
		}
		offset += int64(page.CompressedPageSize)
		row = page.FirstRowIndex
	}
	if offset != stored.to || row >= g.NumRows {
		return nil
	}
	return pages
}

// readIndex decodes a column index or an offset index, and reports whether that succeeded.
func (f *file) readIndex(offset int64, length int32, index any) bool {
	const maxIndexBytes = 16 << 20
	if offset <= 0 || length <= 0 || length > maxIndexBytes || offset > f.Size()-int64(length) {
		return false
	}
	encoded := make([]byte, length)
	if n, _ := f.fileReader.ReadAt(encoded, offset); n < len(encoded) {
		return false
	}

	// The decoder allocates the declared length of a list, so the scanner first checks that its elements exist.
	scan := thriftScanner{rest: encoded}
	if scan.skip(thrift.STRUCT, 0) != nil || scan.entries > maxFooterEntries {
		return false
	}
	return thrift.Unmarshal(new(thrift.CompactProtocol), encoded, index) == nil
}

// nullCounts has the null counts of a footer. Unlike [format.Statistics], it tells a missing count from 0.
type nullCounts struct {
	RowGroups []struct {
		Columns []struct {
			MetaData struct {
				Statistics struct {
					NullCount thrift.Null[int64] `thrift:"3,optional"`
				} `thrift:"12,optional"`
			} `thrift:"3,optional"`
		} `thrift:"1,required"`
	} `thrift:"4,required"`
}

func decodeNullCounts(footer []byte) *nullCounts {
	counts := new(nullCounts)
	if thrift.NewDecoder(new(thrift.CompactProtocol).NewReaderFromBytes(footer)).Decode(counts) != nil {
		return new(nullCounts)
	}
	return counts
}

func (c *nullCounts) isZero(group, leaf int) bool {
	if group >= len(c.RowGroups) || leaf >= len(c.RowGroups[group].Columns) {
		return false
	}
	count := c.RowGroups[group].Columns[leaf].MetaData.Statistics.NullCount
	return count.Valid && count.V == 0
}

// hasSignedOrder reports whether all writers order the values of n alike.
func (n *schemaNode) hasSignedOrder() bool {
	return !n.unsigned && n.physical != format.ByteArray && n.physical != format.FixedLenByteArray
}

// hasKnownOrder reports whether the bounds of n follow the order of its type.
func (f *file) hasKnownOrder(n *schemaNode) bool {
	m := f.Metadata()
	if n.leafIndex >= len(m.ColumnOrders) {
		return n.hasSignedOrder()
	}
	_, isOrderOfType := m.ColumnOrders[n.leafIndex].Value.(*format.TypeDefinedOrder)
	return isOrderOfType
}

var unknownBounds = records.Statistics{Min: records.Cell{Null: true}, Max: records.Cell{Null: true}}

// boundsOf decodes the minimum and the maximum of column n.
func (f *file) boundsOf(n *schemaNode, low, high []byte) records.Statistics {
	if !isFlat(n) || len(high) == 0 || !f.hasKnownOrder(n) {
		return unknownBounds
	}
	if n.physical == format.ByteArray {
		if string(low) > string(high) {
			return unknownBounds
		}
		return records.Statistics{Min: records.Cell{S: string(low)}, Max: textAfterPrefix(high)}
	}

	first, firstOK := n.decodeBound(low)
	last, lastOK := n.decodeBound(high)
	if !firstOK || !lastOK {
		return unknownBounds
	}
	s := records.Statistics{Min: records.Cell{N: first}, Max: records.Cell{N: last}}
	isOrdered := first <= last
	if n.logical == logicalFloat || n.logical == logicalDouble {
		isOrdered = math.Float64frombits(uint64(first)) <= math.Float64frombits(uint64(last)) // false for NaN
		s.Max = unknownBounds.Max
	}
	if !isOrdered {
		return unknownBounds
	}
	return s
}

// textAfterPrefix returns a text that follows all texts with a prefix. A writer may have truncated the maximum without
// rounding it up.
func textAfterPrefix(prefix []byte) records.Cell {
	for i, b := range slices.Backward(prefix) {
		if b < math.MaxUint8 {
			return records.Cell{S: string(append(prefix[:i:i], b+1))}
		}
	}
	return records.Cell{Null: true}
}

// decodeBound returns a bound as the word of a vector, and whether it is a valid one.
func (n *schemaNode) decodeBound(b []byte) (word int64, ok bool) {
	switch {
	case n.physical == format.Boolean && len(b) == 1:
		word = int64(b[0] & 1)
	case n.physical == format.Int32 && len(b) == 4 && n.unsigned:
		word = int64(binary.LittleEndian.Uint32(b))
	case n.physical == format.Int32 && len(b) == 4:
		word = int64(int32(binary.LittleEndian.Uint32(b)))
	case n.physical == format.Float && len(b) == 4:
		word = int64(math.Float64bits(float64(math.Float32frombits(binary.LittleEndian.Uint32(b)))))
	case (n.physical == format.Int64 || n.physical == format.Double) && len(b) == 8:
		word = int64(binary.LittleEndian.Uint64(b))
	case n.physical == format.FixedLenByteArray && len(b) == n.length:
		return bigEndianWord(b)
	default: // including INT96, which has no order
		return 0, false
	}
	if n.logical == logicalDate || n.logical == logicalTimestamp {
		times := []int64{word}
		ok = toMicroseconds(times, n.timeUnit()) == 1
		return times[0], ok
	}
	return word, word >= 0 || !n.unsigned
}
