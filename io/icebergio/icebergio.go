// Package icebergio writes Apache Iceberg tables. It appends a stream to a table, or mirrors a changing result by key
// with equality delete files. See docs/connectors/iceberg.md.
//
// The package is a separate module, because github.com/apache/iceberg-go has hundreds of dependencies.
//
// Invariant: the catalog commit that adds a writer's output also records that output in the table's properties. A
// repeated commit therefore adds nothing, even after compaction or the expiration of snapshots.
package icebergio

import (
	"reflect"
	"time"
	"unsafe"

	"github.com/apache/iceberg-go/catalog"

	"github.com/millrace/millrace/io/icebergio/internal/tablesink"
	"github.com/millrace/millrace/io/mirrorsink"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/sink"
	"github.com/millrace/millrace/transforms"
)

// WriteOptions select the table and configure the sink.
type WriteOptions struct {
	// Catalog is any catalog of iceberg-go, such as a REST or SQL catalog. The caller owns it.
	Catalog catalog.Catalog
	// Table is the table's namespace and name, separated by dots: "shop.orders". The sink creates both if necessary.
	Table string
	// Key lists the top-level columns that identify a row. If Key is set, a row replaces the earlier row with the same
	// key, and a retraction deletes the key. Otherwise rows are appended.
	//
	// To find the old rows, a commit reads the key columns of the files whose bounds for the first key column include a
	// changed key. Each process reads a file once, and keeps 16 bytes per row in memory, up to 256 MiB. The first commit
	// after a restart or a compaction is therefore slower. Replaced and deleted rows count until a compaction.
	//
	// Beyond that limit, a commit to a table that is unpartitioned, or partitioned only by key columns, reads no files,
	// and writes a delete for every changed key, including new keys. A commit to any other table reads the remaining files
	// again. After the partition spec changes to use a column outside the key, each commit reads the older files that have
	// a changed key, until a compaction.
	Key []string
	// PartitionBy lists the partition fields of a new table: "region", "year(at)", "month(at)", "day(at)", "hour(at)",
	// "bucket(16, id)" or "truncate(4, name)". An existing table keeps its partition spec.
	PartitionBy []string
	// Properties are the properties of a new table, such as "write.parquet.compression-codec".
	Properties map[string]string
	// AddColumns adds an optional column for each field that an existing table lacks. Otherwise such a field is an error.
	// Both also apply to a column that is dropped while the job runs.
	AddColumns bool
	// CommitInterval is the time for which the rows of successive checkpoints are collected into one snapshot. They
	// are added earlier if they exceed 256 MiB, and when the job ends or stops. 0 means a snapshot for each checkpoint.
	//
	// A checkpoint stages its rows in .staged files in the table's data directory, and the snapshot has one file per
	// partition. After a crash, the restarted job adds the staged rows.
	CommitInterval time.Duration
}

// Write writes the rows to an Iceberg table; see [Sink].
func Write[T any](c model.PCollection[T], opts WriteOptions, transformOpts ...model.Option) {
	transforms.Write(c, Sink[T](opts), transformOpts...)
}

// Sink returns a sink that writes each row exactly once to an Iceberg table. T is a struct with a field for each
// column. The tag iceberg:"name,option" names a column, and iceberg:"-" omits a field. The options are:
//
//   - id=N: the field ID of the column in an existing table, which is then not matched by name
//   - date: a date instead of a timestamptz
//   - scale=N: a decimal(18, N) whose unscaled value is the int64
//   - uuid: a uuid instead of a fixed[16]
//
// Pointers, slices and maps are optional columns, and nil is NULL. A value that its column cannot represent fails
// the job.
//
// With Key or CommitInterval, one goroutine writes the Parquet files during the commit. Otherwise all tasks write them
// in parallel, which is faster for a backfill. A writer has one open file, and the rows of other partitions wait in
// TMPDIR.
//
// Files have no bounds for uuid columns, which the Java library misreads, or for float and double columns, because
// bounds make readers skip NaN.
//
// Maintenance can remove a column's former names from the metadata. A job therefore records at startup which column
// each field matched, in a table property.
//
// On the direct runner, the summary field millrace.watermark of a snapshot is in RFC 3339. The end of the input is
// 9999-12-31T23:59:59Z. The watermark alone causes no snapshot.
//
// Each commit is recorded in the table's properties. Records older than seven days are removed once there are more
// than 100, and a checkpoint that needs a removed record fails the job.
//
// A table that is created with a copy of another table's "millrace." properties ignores them.
func Sink[T any](opts WriteOptions) sink.Sink[T] {
	row, err := rowTypeOf(reflect.TypeFor[T](), opts.Key)
	return tablesink.New(tablesink.Options(opts), tablesink.Format[T]{
		Columns: row.schema, Err: err,
		AppendRow:    func(dst []byte, v *T) ([]byte, error) { return row.encode(dst, unsafe.Pointer(v)) },
		AppendKey:    func(dst []byte, v *T) ([]byte, error) { return row.encodeKey(dst, unsafe.Pointer(v)) },
		DescribeRows: func(d mirrorsink.Declaration) mirrorsink.Declaration { return mirrorsink.WithFields[T](d, row.fields) },
	})
}
