package plan

import "github.com/millrace/millrace/internal/sql/logical"

// Statistics and ColumnStatistics are the results of [Table.Measure].
type (
	Statistics       = logical.Statistics
	ColumnStatistics = logical.ColumnStatistics
)

// Statistics implements [logical.MeasuredTable].
func (t *Table) Statistics() *Statistics {
	if t.Measure == nil {
		return nil
	}
	return t.Measure()
}
