package parquetio

import (
	"bytes"
	"encoding/binary"
	"io"
	"math"
	"slices"

	"github.com/parquet-go/parquet-go"
	"github.com/parquet-go/parquet-go/compress"
	"github.com/parquet-go/parquet-go/format"
)

// maxDictionaryBytes is the dictionary size at which a text column stops using dictionary encoding.
const maxDictionaryBytes = 1 << 20

// A fileWriter writes encoded rows (see encode.go) to one Parquet file. It buffers one row group in memory.
type fileWriter struct {
	parquetWriter *parquet.GenericWriter[any]
	out           *switchableWriter // receives the Parquet writer's output
	layout        *outputLayout
	leaves        []leafColumn
	// partitionColumns has one element per leaf column. An element is nil unless the file is in a partition directory named
	// after that column.
	partitionColumns []*partitionColumn
	values           [][]parquet.Value // per-column buffers, used during a Write
	lacksBounds      []bool            // by leaf column
	// rowGroupStartOffset is the file size at the start of the current row group, and maxRowGroupBytes is its size limit.
	rowGroupStartOffset, maxRowGroupBytes int64
}

func newFileWriter(to io.Writer, l *outputLayout, codec compress.Codec, groupBytes int64) *fileWriter {
	out := &switchableWriter{to}
	// Version 1 pages are supported by every reader.
	options := []parquet.WriterOption{l.schema, parquet.Compression(codec), parquet.DataPageVersion(1), parquet.DictionaryMaxBytes(maxDictionaryBytes)}

	// The column index has the bounds of pages. In a page header, they could not be corrected once a NaN appears, and a long
	// text would exceed the header size that Arrow accepts.
	options = append(options, parquet.DataPageStatistics(false))
	w := parquet.NewGenericWriter[any](out, options...)
	return &fileWriter{
		parquetWriter: w, out: out, layout: l, leaves: l.leaves, maxRowGroupBytes: groupBytes,
		partitionColumns: make([]*partitionColumn, len(l.leaves)), values: make([][]parquet.Value, len(l.leaves)),
		lacksBounds: make([]bool, len(l.leaves)),
	}
}

func (b *fileWriter) Write(cells []byte) (int, error) {
	for rest := cells; len(rest) > 0; {
		column, n := binary.Uvarint(rest)
		if c := b.partitionColumns[column]; c != nil && !bytes.HasPrefix(rest, c.encodedValue) { // a prefix match means equality, because no encoded value is a prefix of another
			c.encodedValue = nil
		}
		rep, def := rest[n], rest[n+1]
		var v parquet.Value
		if rest = rest[n+2:]; def == b.leaves[column].definitionLevel {
			v, rest = decodeColumnValue(b.leaves[column].kind, rest)
			if preventsBounds(v) {
				b.lacksBounds[column] = true
			}
		}
		b.values[column] = append(b.values[column], v.Level(int(rep), int(def), int(column)))
	}
	for i, column := range b.parquetWriter.ColumnWriters() {
		if _, err := column.WriteRowValues(b.values[i]); err != nil {
			return 0, err
		}
		clear(b.values[i])
		b.values[i] = b.values[i][:0]
	}
	if b.Size()-b.rowGroupStartOffset >= b.maxRowGroupBytes {
		if err := b.parquetWriter.Flush(); err != nil {
			return 0, err
		}
		b.rowGroupStartOffset = b.Size()
	}
	return len(cells), nil
}

func decodeColumnValue(kind parquet.Kind, b []byte) (v parquet.Value, rest []byte) {
	if kind == parquet.ByteArray || kind == parquet.FixedLenByteArray {
		length, n := binary.Uvarint(b)
		if b = b[n:]; kind == parquet.ByteArray {
			return parquet.ByteArrayValue(b[:length]), b[length:]
		}
		return parquet.FixedLenByteArrayValue(b[:length]), b[length:]
	}
	switch bits := binary.LittleEndian.Uint64(b); kind {
	case parquet.Boolean:
		v = parquet.BooleanValue(bits != 0)
	case parquet.Int32:
		v = parquet.Int32Value(int32(bits))
	case parquet.Float:
		v = parquet.FloatValue(math.Float32frombits(uint32(bits)))
	case parquet.Double:
		v = parquet.DoubleValue(math.Float64frombits(bits))
	default:
		v = parquet.Int64Value(int64(bits))
	}
	return v, b[8:]
}

// maxBoundBytes is the length of the longest value that the footer may have as a bound, as in the Java library.
const maxBoundBytes = 4096

// preventsBounds reports whether the column of a value must not have a minimum and a maximum. They would exclude NaN, so readers
// would skip the rows that have it. Long ones could make the footer too large to read.
func preventsBounds(v parquet.Value) bool {
	switch v.Kind() {
	case parquet.ByteArray:
		return len(v.ByteArray()) > maxBoundBytes
	case parquet.Float:
		return math.IsNaN(float64(v.Float()))
	case parquet.Double:
		return math.IsNaN(v.Double())
	}
	return false
}

func (b *fileWriter) Size() int64 { return b.parquetWriter.Size() }

func (b *fileWriter) End() error {
	redundant, err := b.redundantColumns()
	if err != nil {
		return err
	}
	if len(redundant) == 0 && !slices.Contains(b.lacksBounds, true) {
		return b.parquetWriter.Close()
	}
	return b.closeWithFooter(func(m *format.FileMetaData) {
		for leaf, lacksBounds := range b.lacksBounds {
			if lacksBounds {
				removeBounds(m, leaf)
			}
		}
		for _, leaf := range redundant {
			removeColumn(m, leaf)
		}
	})
}

// removeBounds removes the minimums and maximums of a column.
func removeBounds(m *format.FileMetaData, leaf int) {
	for i := range m.RowGroups {
		chunk := &m.RowGroups[i].Columns[leaf]
		chunk.MetaData.Statistics = format.Statistics{NullCount: chunk.MetaData.Statistics.NullCount}
		chunk.ColumnIndexOffset = 0
		chunk.ColumnIndexLength = 0
	}
}
