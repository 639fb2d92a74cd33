package parquetio

import (
	"cmp"
	"encoding/binary"
	"fmt"
	"io"
	"math"
	"slices"
	"sort"
	"strings"

	"github.com/parquet-go/parquet-go"
	"github.com/parquet-go/parquet-go/format"

	"github.com/millrace/millrace/internal/util/plural"
	"github.com/millrace/millrace/io/internal/filesource"
	"github.com/millrace/millrace/io/internal/hive"
	"github.com/millrace/millrace/model"
)

// A boundFile is a file whose columns are bound to the fields of a struct.
type boundFile struct {
	*file
	columnBinder
	plan *readPlan
	rows *rowReader // nil if the rows are read as vectors
	// restrictions select the rows that are read; see skip.go.
	restrictions []restriction
}

func (p *readPlan) openAndBindFile(path string, from io.ReaderAt, size int64) (t *boundFile, err error) {
	t = &boundFile{plan: p, columnBinder: columnBinder{columnByField: map[*typeShape]*schemaNode{}, limits: p.limits}}
	if t.file, err = openFile(from, size, p.readBytes, &p.lastFooter); err != nil {
		return nil, err
	}
	if err := p.rejectIcebergFile(t.file); err != nil {
		return nil, err
	}
	partitions := hive.PartitionsOf(path)
	if t.rows, err = t.bindRow(p.rowShape, t.root, partitions); err != nil {
		return nil, err
	}
	if _, partitioned := partitions.Find(p.timeField.name); p.timeFieldShape != nil && t.columnByField[p.timeFieldShape] == nil && !partitioned {
		return nil, fmt.Errorf("no column for the TimeColumn field %s; the columns are %s", p.timeFieldShape.path, t.root.childNames())
	}
	return t, t.prepareColumns()
}

// prepareColumns attaches the bound columns to the file, and checks that they can be read.
func (t *boundFile) prepareColumns() error {
	for _, c := range t.columns {
		c.fileReader, c.limits = t.fileReader, t.limits
		for _, group := range t.Metadata().RowGroups {
			if err := t.checkReadable(c, group.Columns); err != nil {
				return err
			}
		}
	}
	return nil
}

func (t *boundFile) checkReadable(c *columnReader, chunks []format.ColumnChunk) error {
	if c.leafIndex >= len(chunks) {
		return corruptError(fmt.Errorf("a row group lacks the column %q", c.path))
	}
	chunk := &chunks[c.leafIndex]
	if chunk.FilePath != "" {
		return fmt.Errorf("file only references rows in other files, such as %q; use a pattern that excludes it", chunk.FilePath)
	}
	if s := chunkByteRange(chunk); s.from < 0 || s.to < s.from || s.to > t.Size() {
		return corruptError(fmt.Errorf("column %q lies outside of the file", c.path))
	}
	if strings.HasPrefix(t.Metadata().CreatedBy, "DuckDB") && c.mayHaveWideDeltas(&chunk.MetaData) {
		return fmt.Errorf("column %q has widely spaced 32-bit integers, which DuckDB delta-encodes in a way that other readers misread; write the file again without parquet_version v2, or cast the column to BIGINT", c.path)
	}
	if first := t.Metadata().RowGroups[0].Columns[c.leafIndex].MetaData.Codec; chunk.MetaData.Codec != first { // the library uses the first codec for all row groups
		return fmt.Errorf("column %q is compressed with %v in one row group and with %v in another, which is not supported; write the file again with one codec", c.path, chunk.MetaData.Codec, first)
	}
	switch codec := chunk.MetaData.Codec; codec {
	case format.Uncompressed, format.Snappy, format.Gzip, format.Zstd, format.Brotli, format.Lz4Raw, format.Lz4:
		return nil
	default:
		return fmt.Errorf("column %q is compressed with %v (codec %d), which cannot be read; write the file again with Snappy, Zstandard, gzip, Brotli or LZ4_RAW", c.path, codec, int(codec))
	}
}

// mayHaveWideDeltas reports whether a delta-encoded column chunk of 32-bit integers may contain deltas that need 33
// bits. The Parquet format requires such deltas to wrap around at 32 bits. DuckDB writes them unwrapped, and parquet-go
// then returns wrong values without an error.
func (n *schemaNode) mayHaveWideDeltas(chunk *format.ColumnMetaData) bool {
	stats := &chunk.Statistics
	if n.physical != format.Int32 || !slices.Contains(chunk.Encoding, format.DeltaBinaryPacked) || stats.NullCount == chunk.NumValues {
		return false
	}
	if len(stats.MinValue) != 4 || len(stats.MaxValue) != 4 {
		return true
	}
	minValue, maxValue := int32(binary.LittleEndian.Uint32(stats.MinValue)), int32(binary.LittleEndian.Uint32(stats.MaxValue))
	return n.unsigned && maxValue < 0 || int64(maxValue)-int64(minValue) > math.MaxInt32
}

func chunkByteRange(chunk *format.ColumnChunk) byteRange {
	from := cmp.Or(chunk.MetaData.DictionaryPageOffset, chunk.MetaData.DataPageOffset)
	return byteRange{from, from + chunk.MetaData.TotalCompressedSize}
}

// isOutsideTimeRange reports whether a row group's statistics show that none of its rows is in the event time range.
func (t *boundFile) isOutsideTimeRange(group int) (outside bool, err error) {
	n := t.columnByField[t.plan.timeFieldShape]
	if n == nil || !t.plan.hasTimeRange || n.physical == format.Int96 || n.logical == logicalNull { // INT96 has no defined order
		return false, nil
	}
	defer t.fileReader.recoverCorruption(&err)
	minValue, maxValue, ok := t.RowGroups()[group].ColumnChunks()[n.leafIndex].(*parquet.FileColumnChunk).Bounds()
	if !ok || !t.trustsStatistics(group, n) {
		return false, nil
	}
	clock := timeDecoderOf(n, t.plan.timeFieldShape.unit)
	first, badFirst := clock(&minValue)
	last, badLast := clock(&maxValue)
	if badFirst != nil || badLast != nil || last.Before(first) {
		return false, nil
	}
	return model.TimestampOf(last) < t.plan.from || model.TimestampOf(first) >= t.plan.until, nil
}

// seekToRow positions the columns at a row of a row group.
func (t *boundFile) seekToRow(group int, row int64) error {
	if err := t.fileReader.prefetch(t.smallColumnRanges(group)); err != nil {
		return err
	}
	row -= t.firstRows[group]
	for _, c := range t.columns {
		first, err := t.openColumnPages(c, group, row)
		if err != nil {
			return err
		}
		skip := c.skipRows
		if c.flat != nil {
			skip = c.flat.skip
		} else if t.rows != nil && slices.ContainsFunc(t.rows.vectorizedFields, func(f vectorizedField) bool { return f.column == c }) {
			skip = c.skipRowsByPage
		}
		if err := skip(row - first); err != nil {
			return err
		}
	}
	return nil
}

// openColumnPages opens a column at or before a row, and returns its first row. Both count from the start of the row group.
func (t *boundFile) openColumnPages(c *columnReader, group int, row int64) (first int64, err error) {
	defer t.fileReader.recoverCorruption(&err)
	chunk := &t.Metadata().RowGroups[group].Columns[c.leafIndex]
	stored := chunkByteRange(chunk)
	checker := &pageChecker{columnReader: c, codec: chunk.MetaData.Codec, uncheckedOffset: stored.from, chunkEndOffset: stored.to}
	if row > 0 {
		checker.omitted, first = t.pagesBefore(group, c.leafIndex, row)
		checker.chunkEndOffset -= checker.omitted.to - checker.omitted.from
	}

	pages := t.RowGroups()[group].ColumnChunks()[c.leafIndex].(*parquet.FileColumnChunk)
	if c.flat == nil {
		c.beginRowGroup(pages.PagesFrom(checker))
		return first, nil
	}
	size := checker.chunkEndOffset - stored.from
	c.flat.beginChunk(io.NewSectionReader(checker, stored.from, size), int(min(size, int64(t.plan.readBytes))), checker.codec, pages.Type())
	return first, nil
}

// smallColumnRanges returns the byte ranges of a row group's small columns. Adjacent ranges are merged so that they take
// one read.
func (t *boundFile) smallColumnRanges(group int) (joined []byteRange) {
	var spans []byteRange
	for _, c := range t.columns {
		if s := chunkByteRange(&t.Metadata().RowGroups[group].Columns[c.leafIndex]); s.to-s.from < int64(t.plan.readBytes/2) {
			spans = append(spans, s)
		}
	}
	slices.SortFunc(spans, func(a, b byteRange) int { return cmp.Compare(a.from, b.from) })
	const gap = 4 << 10 // some writers put metadata between columns
	for _, s := range spans {
		if n := len(joined); n > 0 && s.from-joined[n-1].to <= gap {
			joined[n-1].to = max(joined[n-1].to, s.to)
		} else {
			joined = append(joined, s)
		}
	}
	return joined
}

func (t *boundFile) finishRowGroup() error {
	for _, c := range t.columns {
		if err := c.checkFullyConsumed(); err != nil {
			return err
		}
	}
	return nil
}

// A splitDecoder reads the rows of one split. It is not generic, so it is compiled only once.
type splitDecoder struct {
	*boundFile
	in *filesource.Input
	// nextRow is the next row to read, and rowGroupEnd the end of the open row group. They are equal if no group is open.
	nextRow, rowGroupEnd int64
	// wantedEnd is the end of the rows of the open row group that may match the restrictions.
	wantedEnd int64
}

func newDecoder(p *readPlan, in *filesource.Input) (d *splitDecoder, err error) {
	d = &splitDecoder{in: in}
	if d.boundFile, err = p.openAndBindFile(in.File.Path, in.RawFile(), in.File.Size); err != nil {
		return nil, d.wrapError(err)
	}
	return d, d.findFirstRow()
}

// findFirstRow continues at the position of the split.
func (d *splitDecoder) findFirstRow() error {
	in := d.in
	row, known := in.NextRowIndex()
	if !known {
		row = d.firstRows[sort.Search(len(d.firstRows)-1, func(g int) bool { return d.nominalOffsetOfRow(d.firstRows[g]) >= in.Offset() })]
	}
	if row > d.rowCount() {
		return d.wrapError(fmt.Errorf("file has %s, but the checkpoint records that %d rows were already read from it; restore the original file, or rename the new file", plural.Format(d.rowCount(), "row"), row))
	}
	d.nextRow, d.wantedEnd, d.rowGroupEnd = row, row, row
	return nil
}

// wrapError adds the file name to err. If the file has changed, it reports that as the cause instead.
func (d *splitDecoder) wrapError(err error) error {
	return cmp.Or(d.in.CheckUnchanged(), fmt.Errorf("%s: %w", d.in.File.Path, err))
}

// availableRows returns the number of rows left in the row group, up to the given maximum. It returns io.EOF at the end
// of the split.
func (d *splitDecoder) availableRows(limit int) (int, error) {
	for d.nextRow == d.wantedEnd {
		d.nextRow = d.rowGroupEnd
		group := sort.Search(len(d.firstRows), func(g int) bool { return d.firstRows[g] > d.nextRow }) - 1
		if d.nextRow == d.rowCount() || d.nominalOffsetOfRow(d.firstRows[group]) >= d.in.Stop() {
			d.in.ClaimUpTo(d.in.Stop())
			return 0, cmp.Or(d.fileReader.prefetch(nil), io.EOF) // recycles the buffers
		}
		d.in.ClaimUpTo(d.nominalOffsetOfRow(d.nextRow) + 1)
		if err := d.openRowGroup(group); err != nil {
			return 0, d.wrapError(err)
		}
		d.in.SetNextRowIndex(d.nextRow)
	}
	d.in.ClaimUpTo(d.nominalOffsetOfRow(d.nextRow) + 1)
	return int(min(int64(limit), d.wantedEnd-d.nextRow)), nil
}

// openRowGroup moves to the next wanted row of the row group that has nextRow, or to the end of that group.
func (d *splitDecoder) openRowGroup(group int) error {
	d.rowGroupEnd = d.firstRows[group+1]
	outside, err := d.isOutsideTimeRange(group)
	if err != nil {
		return err
	}
	from, to := d.wantedRows(group)
	d.nextRow = max(d.nextRow, d.firstRows[group]+from)
	d.wantedEnd = d.firstRows[group] + to
	if outside || d.nextRow >= d.wantedEnd {
		d.nextRow, d.wantedEnd = d.rowGroupEnd, d.rowGroupEnd
		return nil
	}
	return d.seekToRow(group, d.nextRow)
}

// read fills the destination structs, which must be zero, with as many rows as are available and fit. It returns the
// number of rows read, or io.EOF at the end of the split.
func (d *splitDecoder) read(to stridedRows) (n int, err error) {
	if to.len, err = d.availableRows(to.len); err != nil {
		return 0, err
	}
	return d.advance(d.rows.read(to))
}

// advance records the result of reading n rows, and returns the result for the caller.
func (d *splitDecoder) advance(n int, err error) (int, error) {
	if err == nil && d.nextRow+int64(n) == d.rowGroupEnd {
		if err = d.finishRowGroup(); err != nil {
			n-- // attribute the error to the row group's last row
		}
	}
	d.nextRow += int64(n)
	if d.in.SetNextRowIndex(d.nextRow); err != nil {
		err = d.wrapError(fmt.Errorf("row %d: %w", d.nextRow+1, err))
	}
	return n, err
}
