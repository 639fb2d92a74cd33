package parquetio

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"reflect"
	"unsafe"

	"github.com/parquet-go/parquet-go"
	"github.com/parquet-go/parquet-go/compress"

	"github.com/millrace/millrace/io/compression"
	"github.com/millrace/millrace/io/folders"
	"github.com/millrace/millrace/io/internal/filesink"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/sink"
	"github.com/millrace/millrace/transforms"
)

// A Codec compresses the pages of a file.
type Codec int

// Snappy is the default, as it is in most other programs. Zstd makes smaller files.
const (
	Snappy Codec = iota
	Zstd
	Gzip
	Uncompressed
)

var codecs = map[Codec]compress.Codec{Snappy: &parquet.Snappy, Zstd: &parquet.Zstd, Gzip: &parquet.Gzip, Uncompressed: &parquet.Uncompressed}

// WriteOptions configure the output files.
type WriteOptions struct {
	// Suffix is appended to file names. "" means ".parquet".
	Suffix string
	// Shards is the number of files written in parallel. With 0, the runner chooses.
	Shards int
	// Compression is the page compression codec.
	Compression Codec
	// Overwrite replaces an earlier job's output at the first commit.
	Overwrite bool
	// MaxFileBytes is the approximate size at which the sink rolls to a new file. The last page of each column is
	// counted uncompressed, and the footer is not counted. 0 means no limit.
	MaxFileBytes int64
	// RowGroupBytes is the size at which a row group ends, measured as for MaxFileBytes. Each open file keeps its row
	// group in memory. 0 means 64 MiB, or 8 MiB for [SinkBy].
	RowGroupBytes int64
	// MaxOpenFiles limits the files that each writer of [SinkBy] has open. 0 means 32.
	MaxOpenFiles int
	// ChangeColumn, if set, names an extra first column that holds "insert" or "delete". The sink then accepts
	// retractions; see [github.com/millrace/millrace/io/csvio.Sink].
	ChangeColumn string
	// KeepPartitionColumns keeps a column in the files of [SinkBy] even if the partition directory's name already
	// contains the column's name and value. Each file is then self-contained, but pyarrow and pandas cannot open the
	// output directory.
	KeepPartitionColumns bool
}

const (
	defaultRowGroupBytes      = 64 << 20
	defaultRowGroupBytesByKey = 8 << 20
)

// Write writes the rows to files named after path; see [Sink].
func Write[T any](c model.PCollection[T], path string, opts WriteOptions, transformOpts ...model.Option) {
	transforms.Write(c, Sink[T](path, opts), transformOpts...)
}

// Sink returns a sink that writes each row exactly once to Parquet files. Each checkpoint closes the files and makes
// them visible. For file names, see [github.com/millrace/millrace/io/textio.Sink].
//
// Columns are in field order and have statistics, but a column with a NaN has no minimum or maximum in that file.
// Columns for pointers, slices and maps are nullable. A value that its column cannot represent fails the job: a string
// that is not UTF-8, a time outside its unit's range, a duration that is not a multiple of its unit, or a decimal of
// more than 18 digits.
//
// The bounds of a column with a NaN are omitted because readers would use them to skip the NaN in a filter.
func Sink[T any](path string, opts WriteOptions) sink.Sink[T] { return newSink[T](path, opts) }

// WriteBy writes rows to one directory per day, customer or other key; see [SinkBy].
func WriteBy[T any](c model.PCollection[T], path string, by folders.By[T], opts WriteOptions, transformOpts ...model.Option) {
	filesink.WriteBy(c, SinkBy(path, by, opts), transformOpts)
}

// SinkBy returns a sink that writes each row to the directory that the by argument selects. The directories are
// inserted before the last path element: out/sales becomes out/day=2024-02-29/sales-00000-of-00004.parquet.
//
// The file format and guarantees match [Sink]. A directory gets new files at each checkpoint for which it has
// new rows, including late ones. Empty files are never written.
//
// As in Spark and Flink, a file omits a column that has the same name as a partition directory level, such as day in
// day=2024-02-29. [Source] and other readers take the column's value from the directory name. If a row's value differs
// from the directory's, the job fails, unless KeepPartitionColumns is set.
func SinkBy[T any](path string, by folders.By[T], opts WriteOptions) sink.Sink[T] {
	opts.RowGroupBytes = cmp.Or(opts.RowGroupBytes, defaultRowGroupBytesByKey)
	return newSink[T](path, opts).By(by)
}

func newSink[T any](path string, opts WriteOptions) *filesink.Sink[T] {
	out, encode := planOutput(reflect.TypeFor[T](), path, opts)
	encoder := func(dst []byte, row *T) ([]byte, error) { return encode(dst, unsafe.Pointer(row), 0) }
	return filesink.New(out, func() filesink.Encoder[T] { return encoder })
}

// planOutput returns the output file configuration and the row encoder.
func planOutput(row reflect.Type, path string, o WriteOptions) (*filesink.Files, fieldEncoder) {
	out := &filesink.Files{
		Name: "parquetio", FieldTag: "parquet", Path: path, Format: "Parquet",
		Options: filesink.Options{
			Suffix: cmp.Or(o.Suffix, ".parquet"), Shards: o.Shards, Compression: compression.None,
			Overwrite: o.Overwrite, MaxFileBytes: o.MaxFileBytes, MaxOpenFiles: o.MaxOpenFiles,
		},
	}
	if codecs[o.Compression] == nil {
		out.Err = fmt.Errorf("Compression is %d; use a Codec of package parquetio, such as parquetio.Zstd", o.Compression)
	}
	if o.RowGroupBytes < 0 {
		out.Err = errors.Join(out.Err, fmt.Errorf("RowGroupBytes is %d; it must be positive, or 0 for the default", o.RowGroupBytes))
	}
	if o.ChangeColumn != "" {
		out.Format += fmt.Sprintf(", changes in %q", o.ChangeColumn)
		out.Inserted, out.Deleted = encodeChangeKind(transforms.Insert.String()), encodeChangeKind(transforms.Delete.String())
	}
	l, err := outputLayoutOf(row, o.ChangeColumn)
	if out.Err = errors.Join(out.Err, err); out.Err != nil {
		return out, nil
	}
	l.keepPartitionColumns = o.KeepPartitionColumns
	out.Begin = func(to io.Writer) (filesink.Body, error) {
		return newFileWriter(to, l, codecs[o.Compression], cmp.Or(o.RowGroupBytes, defaultRowGroupBytes)), nil
	}
	return out, l.encode
}
