// Package records defines how the file formats expose rows whose columns are known only at run time. Packages csvio,
// jsonio and parquetio implement it, and the file connector of SQL uses it. It has no logic, and is independent of SQL.
package records

import (
	"context"

	"github.com/millrace/millrace/io/internal/filesource"
)

// An Input is a set of files, with the function that opens a reader of type R for a split.
type Input[R any] struct {
	*filesource.Files
	Open func(context.Context, *filesource.Input) (R, error)
}

// CSV reads the records of a split.
type CSV interface {
	// Header returns the names of the columns, or nil if the file is empty.
	Header() []string
	// Select limits the cells that Next sets.
	Select(columns []int)
	// CheckPeriods makes Next fail if one of the given selected columns has a number such as 1.200, and the file does
	// not show that its period is a decimal point.
	CheckPeriods(columns []int)
	// Next returns a cell for each column, or io.EOF. A null is nil. The cells are valid until the next call, which
	// continues after a malformed record.
	Next() ([][]byte, error)
	// Locate adds the position of a cell of the current record to an error. Column -1 is the whole record.
	Locate(column int, err error) error
}

// JSON passes the next row of a split to a consumer, and adds the row's position to its error. It returns io.EOF at the
// end.
type JSON func(JSONConsumer) error

// A JSONConsumer receives a row, which is UTF-8 but may not be JSON, and must not be retained. The field is the one that
// caused the error, or "".
type JSONConsumer func(row []byte) (field string, err error)

// Parquet reads the rows of a split.
type Parquet interface {
	// Columns returns the columns of the file, or nil for an auxiliary file, which has no rows.
	Columns() []Column
	// Select chooses the columns to read. It must be called once, before Read.
	Select(columns []int) error
	// Restrict lets Read skip rows. The test reports whether some rows are wanted, given their statistics for a column.
	Restrict(column int, mayMatch func(Statistics) bool)
	// Read returns up to the given number of consecutive rows, as a vector for each selected column, and the number of
	// rows. They are valid also if there is an error. The next call reuses the list, but not the content of its vectors.
	Read(rows int) ([]Vector, int, error)
}

// A Column describes a column of a Parquet file.
type Column struct {
	Name             string
	Kind             Kind
	Precision, Scale int // of a Decimal; the precision only for writing
	// Fields has the fields of a Struct, or the element of a List.
	Fields []Column
}

// A Kind is the type of a column.
type Kind uint8

// The kinds, with the field of [Cell] that holds their values.
const (
	Null        Kind = iota // no values
	Bool                    // N is 0 or 1
	Int32                   // N
	Int64                   // N
	Decimal                 // N / 10^Scale
	Float                   // N has the bits of a float64
	Double                  // N has the bits of a float64
	Date                    // N is in microseconds since 1970
	Timestamp               // N is in microseconds since 1970, without a time zone
	TimestampTZ             // N is in microseconds since 1970
	TimeOfDay               // N is in nanoseconds
	BigDecimal              // S
	Text                    // S
	JSONText                // S is JSON; a map is an object
	List                    // S is JSON
	Struct                  // S is JSON
)

// A Cell is a value of a [Column].
type Cell struct {
	N    int64
	S    string
	Null bool
}

// A Vector has the values of a [Column] in consecutive rows. Words has [Cell.N], or else Texts has [Cell.S]. A vector of
// the kind BigDecimal may have Words, which are then like those of a Decimal.
type Vector struct {
	Words []int64
	Texts []string
	// Nulls marks the null rows, whose entries are 0 or "". It is nil if there are none.
	Nulls []bool
}

// Statistics describe the values of a [Column] in some rows.
type Statistics struct {
	// Min and Max are bounds of the values, or null if unknown. They need not occur. A BigDecimal is like a Decimal. A
	// floating-point column has no Max, because it may have NaN, which statistics omit.
	Min, Max Cell
	// HasNoNulls and HasOnlyNulls are false if unknown.
	HasNoNulls, HasOnlyNulls bool
}
