package dbtable

import (
	"fmt"
	"slices"

	"github.com/millrace/millrace/transforms"
)

// This file handles a pending row that has a column which the sink no longer writes, and lacks one that it does. A rename
// in the database causes that, because it fails a commit whose rows are already in a checkpoint.

// missingColumn returns the first of the names that has no cell, or "".
func missingColumn(names []string, cells []cell) string {
	for _, name := range names {
		if !slices.ContainsFunc(cells, func(c cell) bool { return c.Column == name }) {
			return name
		}
	}
	return ""
}

// checkRenamed rejects such a row. The sink writes the columns with the given names, whose indexes are in positions.
func checkRenamed(table string, names []string, positions map[string]int, cells []cell) error {
	// Most rows have all columns in order, which is cheaper to verify than to look each up.
	if slices.EqualFunc(names, cells, func(name string, c cell) bool { return c.Column == name }) {
		return nil
	}
	i := slices.IndexFunc(cells, func(c cell) bool {
		_, isWritten := positions[c.Column]
		return !isWritten
	})
	if i < 0 {
		return nil
	}
	missing := missingColumn(names, cells)
	if missing == "" {
		return nil
	}
	return transforms.Permanent(fmt.Errorf("a pending row has column %s, which table %s no longer writes, and would have NULL in column %s; "+
		"give the database's table a column %[1]s again, run the former script until it has written its rows, and stop it before the migration", cells[i].Column, table, missing))
}
