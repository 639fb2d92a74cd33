package parquetio

import (
	"io"
	"math"
	"slices"

	"github.com/parquet-go/parquet-go"

	"github.com/millrace/millrace/io/compression"
	"github.com/millrace/millrace/io/internal/filesink"
	"github.com/millrace/millrace/io/internal/records"
)

// WriteRecords makes out write Parquet files with the given flat columns, for the file connector of SQL. It returns the
// function that encodes a cell; a row is the cells of all columns. A BigDecimal gets the precision and the scale that
// the values of its file need. Programs use [Sink].
//
// Not for users.
func WriteRecords(out *filesink.Files, columns []records.Column, opts WriteOptions) func(dst []byte, column int, c records.Cell) []byte {
	first := 0
	if opts.ChangeColumn != "" {
		first = 1
		out.Inserted = encodeChangeKind("insert")
		out.Deleted = encodeChangeKind("delete")
	}
	out.Options.Compression = compression.None
	out.Begin = func(to io.Writer) (filesink.Body, error) {
		if slices.ContainsFunc(columns, func(c records.Column) bool { return c.Kind == records.BigDecimal }) {
			return newDecimalFitter(to, columns, opts)
		}
		return newRecordWriter(to, columns, opts), nil
	}
	return func(dst []byte, column int, c records.Cell) []byte {
		if c.Null {
			return appendValueHeader(dst, first+column, 0, 0)
		}
		dst = appendValueHeader(dst, first+column, 0, 1)
		switch columns[column].Kind {
		case records.Text, records.JSONText, records.BigDecimal:
			return appendByteString(dst, c.S)
		case records.Float:
			c.N = int64(math.Float32bits(float32(math.Float64frombits(uint64(c.N)))))
		case records.Date:
			c.N /= secondsPerDay * 1e6
		}
		return appendNumber(dst, c.N)
	}
}

func newRecordWriter(to io.Writer, columns []records.Column, opts WriteOptions) *fileWriter {
	return newFileWriter(to, recordLayout(columns, opts.ChangeColumn), codecs[opts.Compression], defaultRowGroupBytes)
}

func recordLayout(columns []records.Column, changeColumn string) *outputLayout {
	l := new(outputLayout)
	root := orderedGroup{Group: parquet.Group{}}
	if changeColumn != "" {
		root.add(changeColumn, stringColumnNode())
		l.leaves = append(l.leaves, leafColumn{kind: parquet.ByteArray})
	}
	for _, c := range columns {
		n := recordNode(c)
		root.add(c.Name, parquet.Optional(n))
		l.leaves = append(l.leaves, leafColumn{n.Type().Kind(), 1})
	}
	l.schema = parquet.NewSchema("schema", root)
	return l
}

// The precisions of the decimals that are stored in 32, 64 and 128 bits. Most readers support no larger one.
const decimal32Digits, decimal64Digits, decimal128Digits = 9, 18, 38

func recordNode(c records.Column) parquet.Node {
	switch {
	case c.Kind == records.Decimal && c.Precision <= decimal32Digits:
		return parquet.Decimal(c.Scale, c.Precision, parquet.Int32Type)
	case c.Kind == records.Decimal && c.Precision <= decimal64Digits:
		return parquet.Decimal(c.Scale, c.Precision, parquet.Int64Type)
	case c.Kind == records.Decimal:
		return parquet.Decimal(c.Scale, c.Precision, parquet.FixedLenByteArrayType(16))
	}
	return map[records.Kind]parquet.Node{
		records.Bool: parquet.Leaf(parquet.BooleanType), records.Int32: parquet.Int(32), records.Int64: parquet.Int(64),
		records.Float: parquet.Leaf(parquet.FloatType), records.Double: parquet.Leaf(parquet.DoubleType), records.Date: parquet.Date(),
		records.Timestamp: parquet.TimestampAdjusted(parquet.Microsecond, false), records.TimestampTZ: parquet.Timestamp(parquet.Microsecond),
		records.Text: stringColumnNode(), records.BigDecimal: stringColumnNode(), records.JSONText: parquet.JSON(),
	}[c.Kind]
}
