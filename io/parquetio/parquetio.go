// Package parquetio reads and writes Parquet files as rows of a Go struct.
//
// It is a connector. It finds, resumes, follows and commits files as package csvio does, with the same code.
// The library github.com/parquet-go/parquet-go encodes and decodes the pages; only programs that import this
// package link it. This package converts between columns and fields. That is worked out once per type and
// file. Only lists, maps and pointers to structs need reflection per row.
//
// Its invariants: a value reaches its field unchanged, or reading ends with an error that names the file, the
// column and the field; and [Read] reads what [Write] has written as the same values. There are three
// exceptions: times come in UTC, a time is written in its unit, and a decimal is read as the nearest float64.
//
// The page docs/parquet.md lists which columns fit which fields.
//
// # Structs
//
// Each exported field is a column. The column has the name of the field, or the name in the field's tag. If
// no column has exactly that name, case and blanks do not count:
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
// A field is a bool, a number, a string, bytes, a [time.Time], a [time.Duration], a model.Timestamp, a struct,
// a slice or a map. The fields of an embedded struct are columns, too. A null makes a pointer, a slice or a
// map nil, and is an error for other fields. The options of a tag are:
//
//   - optional: the column may be missing, and a null leaves the field zero.
//   - unit=s, ms, us or ns: what a column of plain integers counts, for a time or a duration. A time is written
//     in this unit; the default is us.
//   - date: a time is written as its day, in its own zone.
//   - scale=N: an integer counts units of 10^-N, and its column is a decimal.
package parquetio
