package logical

import (
	"slices"
	"strings"

	"github.com/millrace/millrace/internal/sql/expr"
	"github.com/millrace/millrace/internal/sql/value"
)

// This file counts the distinct values of join keys in samples of their tables.

// minSampleRows is the size below which a sample of a large table is not evidence.
const minSampleRows = 200

// A storedColumn is a column of a table that can be sampled. The zero value stands for any other column.
type storedColumn struct {
	table *Statistics
	name  string
}

// SampleKeys samples the stored columns that the conditions of a join equate. Later estimates use the results.
func SampleKeys(inputs []*Node, conditions []*expr.Expr) {
	var e Estimator
	for _, c := range conditions {
		if !isJoinKey(c, inputs) {
			continue
		}
		for _, operand := range c.Args {
			input := inputs[InputsOf(operand, inputs).First()]
			sampledDistinct(e.of(input).values(operand).stored)
		}
	}
}

// sampledDistinct returns the number of combinations of some columns, or 0 if they have no common sample.
func sampledDistinct(columns ...storedColumn) float64 {
	table := columns[0].table
	var names []string
	for _, c := range columns {
		if c.table == nil || c.table != table {
			return 0
		}
		names = append(names, c.name)
	}
	slices.Sort(names)
	names = slices.Compact(names)

	key := strings.Join(names, "\x00")
	if table.sampled == nil {
		table.sampled = map[string]float64{}
	}
	if _, ok := table.sampled[key]; !ok {
		table.sampled[key] = distinctIn(table.Sample(names), table.Rows)
	}
	return table.sampled[key]
}

// distinctIn estimates the distinct keys of a table from stretches of its rows. It returns 0 if there are too few.
//
// The result is the number of equally frequent keys for which a join of the table with itself would have as many pairs. A
// skewed key thus counts as few values, however many rare ones it has.
func distinctIn(parts [][]value.Row, tableRows float64) float64 {
	counts := map[value.Row]float64{}
	var rows, changes, pairsInRuns, otherPairs float64
	for _, part := range parts {
		run := 0.0 // the equal keys directly before the current one
		for i, key := range part {
			if i > 0 && key != part[i-1] {
				changes++
				run = 0
			}
			pairsInRuns += 2*run + 1
			otherPairs += 2 * (counts[key] - run)
			counts[key]++
			run++
			rows++
		}
	}
	if rows == 0 || rows < min(minSampleRows, tableRows/4) {
		return 0
	}

	// Adjacent rows are sampled together, and others independently.
	tableRows = max(tableRows, rows)
	scale := tableRows / rows
	pairs := pairsInRuns*scale + otherPairs*scale*scale

	// Runs that are longer than a part have more pairs than that, but each key needs a run.
	runs := changes*scale + float64(len(counts))
	return min(tableRows*tableRows/pairs, runs)
}
