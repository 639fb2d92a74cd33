package partition

import (
	"iter"
	"unsafe"

	"github.com/millrace/millrace/internal/sql/aggregate"
	"github.com/millrace/millrace/internal/sql/spill"
	"github.com/millrace/millrace/internal/sql/value"
)

// This file handles the large partitions of a job whose rows are in the runner's state. Such a job may run forever, and the
// space in a temporary file is not reused, so each partition has files of its own.

// maxBudget is small because each task has such a budget, in addition to that of the state.
const maxBudget = 16 << 20

// A Budget is the bytes of memory for sorting and evaluating one partition.
type Budget int64

// BudgetWithin returns the budget of a partition in a script with the given memory.
func BudgetWithin(m *spill.Memory) Budget { return Budget(min(m.Budget(), maxBudget)) }

// MaxBytes returns the total [Size] of the rows above which a partition is large.
func (b Budget) MaxBytes() int64 { return int64(b) / 4 }

// Size returns the bytes that a row takes in a slice.
func Size(row value.Row) int64 { return int64(len(row)) + int64(unsafe.Sizeof(row)) }

// Collect returns the rows of a partition, unless it is large.
func (b Budget) Collect(rows iter.Seq[value.Row]) (all []value.Row, fits bool) {
	// A range loop would allocate each of its variables, which matters for partitions of a few rows.
	c := collector{bytesLeft: b.MaxBytes()}
	rows(c.add)
	if c.bytesLeft < 0 {
		return nil, false
	}
	return c.rows, true
}

type collector struct {
	rows      []value.Row
	bytesLeft int64
}

func (c *collector) add(row value.Row) (fits bool) {
	c.rows = append(c.rows, row)
	c.bytesLeft -= Size(row)
	return c.bytesLeft >= 0
}

// SortAndEvaluate sorts the rows of a partition externally, and emits each with its results.
func SortAndEvaluate(e *aggregate.Evaluator, b Budget, rows iter.Seq[value.Row], emit func(row, results value.Row)) {
	memory := spill.NewSoftMemory(int64(b))
	defer memory.Close()

	sorter := spill.NewSorter(memory, 1, 0)
	writer := sorter.NewWriter()
	var key []byte
	for row := range rows {
		key = e.AppendSortKey(key[:0], row)
		writer.Add(key, 0, string(row))
	}

	stream := NewStream(e, memory, emit)
	for record := range sorter.Sorted(0) {
		stream.Add(value.Row(record.Row()))
	}
	stream.EndPartition()
}

// A Spool holds the unsorted rows of a large partition while its window fires.
type Spool struct {
	memory *spill.Memory
	rows   *spill.Rows
}

// NewSpool returns an empty spool.
func NewSpool() *Spool {
	// The partition is known to be large, so none of its rows need stay in memory.
	memory := spill.NewSoftMemory(1)
	return &Spool{memory: memory, rows: spill.NewRows(memory, 1)}
}

// Add copies a row. It must not follow All.
func (s *Spool) Add(row value.Row) { s.rows.Add(string(row)) }

// All returns the rows in the order in which they were added.
func (s *Spool) All() iter.Seq[value.Row] {
	return func(yield func(value.Row) bool) {
		for i := range s.rows.Len() {
			if !yield(value.Row(s.rows.At(i))) {
				return
			}
		}
	}
}

// Close removes the temporary file.
func (s *Spool) Close() {
	_ = s.memory.Close() // the rows are no longer needed
}
