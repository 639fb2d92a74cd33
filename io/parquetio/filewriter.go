package parquetio

import (
	"bytes"
	"encoding/binary"
	"io"
	"math"

	"github.com/parquet-go/parquet-go"
	"github.com/parquet-go/parquet-go/compress"
)

// dictionaryBytes is the dictionary size at which a text column stops using dictionary encoding.
const dictionaryBytes = 1 << 20

// A fileWriter writes encoded rows (see encode.go) to one Parquet file. It buffers one row group in memory.
type fileWriter struct {
	to     *parquet.GenericWriter[any]
	out    *switchableWriter // receives the Parquet writer's output
	layout *outputLayout
	leaves []leafColumn
	// partitions has one element per leaf column. An element is nil unless the file is in a partition directory named
	// after that column.
	partitions []*partitionColumn
	values     [][]parquet.Value // per-column buffers, used during a Write
	// groupBegin is the file size at the start of the current row group, and groupBytes is its size limit.
	groupBegin, groupBytes int64
}

func newFileWriter(to io.Writer, l *outputLayout, codec compress.Codec, groupBytes int64) *fileWriter {
	out := &switchableWriter{to}
	// Version 1 pages are supported by every reader.
	w := parquet.NewGenericWriter[any](out, l.schema, parquet.Compression(codec), parquet.DataPageVersion(1), parquet.DictionaryMaxBytes(dictionaryBytes))
	return &fileWriter{
		to: w, out: out, layout: l, leaves: l.leaves, groupBytes: groupBytes,
		partitions: make([]*partitionColumn, len(l.leaves)), values: make([][]parquet.Value, len(l.leaves)),
	}
}

func (b *fileWriter) Write(cells []byte) (int, error) {
	for rest := cells; len(rest) > 0; {
		column, n := binary.Uvarint(rest)
		if c := b.partitions[column]; c != nil && !bytes.HasPrefix(rest, c.cell) { // a prefix match means equality, because no encoded value is a prefix of another
			c.cell = nil
		}
		rep, def := rest[n], rest[n+1]
		var v parquet.Value
		if rest = rest[n+2:]; def == b.leaves[column].def {
			v, rest = decodeColumnValue(b.leaves[column].kind, rest)
		}
		b.values[column] = append(b.values[column], v.Level(int(rep), int(def), int(column)))
	}
	for i, column := range b.to.ColumnWriters() {
		if _, err := column.WriteRowValues(b.values[i]); err != nil {
			return 0, err
		}
		clear(b.values[i])
		b.values[i] = b.values[i][:0]
	}
	if b.Size()-b.groupBegin >= b.groupBytes {
		if err := b.to.Flush(); err != nil {
			return 0, err
		}
		b.groupBegin = b.Size()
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

func (b *fileWriter) Size() int64 { return b.to.Size() }

func (b *fileWriter) End() error {
	if redundant := b.redundantColumns(); len(redundant) > 0 {
		return b.closeWithoutColumns(redundant)
	}
	return b.to.Close()
}
