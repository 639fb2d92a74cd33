// Package parquetio reads and writes Parquet files as rows of a Go struct.
//
// It is a connector that shares package csvio's code for listing, resuming, following and committing files. Pages
// are encoded and decoded by github.com/parquet-go/parquet-go, which is linked only into programs that import this
// package. The conversion between columns and fields is planned once per type and file; only lists, maps and
// pointers to structs need per-row reflection.
//
// Invariants: a value is either stored in its field unchanged, or reading fails with an error that names the file,
// column and field; and values written by [Write] round-trip through [Read]. The exceptions are that times are read
// in UTC, times are truncated to their unit when written, and a decimal read into a float64 is rounded.
//
// docs/connectors/parquet.md lists the compatible column and field types.
//
// # Structs
//
// Each exported field maps to a column, named after the field or its tag. If no column has exactly that name,
// matching ignores case and whitespace:
//
//	type Order struct {
//		ID     string
//		Cents  int64     `parquet:"amount,scale=2"` // a decimal
//		Placed time.Time `parquet:"placed_at"`
//		Coupon *string   `parquet:"coupon,optional"`
//		Items  []Item
//		Notes  string `parquet:"-"` // no column
//	}
//
// A field may be a bool, a number, a string, bytes, a [time.Time], a [time.Duration], a model.Timestamp, a struct, a
// slice or a map. Fields of embedded structs are also columns. A null is read as nil into a pointer, slice or map,
// and is an error for other fields. The tag options are:
//
//   - optional: the column may be missing, and a null leaves the field zero.
//   - unit=s, ms, us or ns: the unit of a plain integer column read into a time or duration. Times are written in
//     this unit; the default is us.
//   - date: a time is written as its date in its own zone.
//   - scale=N: the integer field holds units of 10^-N, and its column is a decimal.
package parquetio
