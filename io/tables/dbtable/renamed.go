package dbtable

import (
	"fmt"
	"slices"

	"github.com/millrace/millrace/internal/sql/script"
	"github.com/millrace/millrace/internal/util/usercode"
	"github.com/millrace/millrace/internal/warncode"
	"github.com/millrace/millrace/io/tables/internal/service"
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

// renameHandler returns the function to call for such a row. It fails the commit if nothing would ever correct the row.
func renameHandler(t *script.Table, out script.Output) func(stored, missing string) {
	if out.Updating {
		ctx := service.LogContext(out.Rows.Pipeline())
		warnings := &service.Warnings{Table: t.Name}
		return func(stored, missing string) {
			warnings.Warn(ctx, warncode.ValueMissing, missing, "a row from before an edit has column "+stored+" instead, so this column is NULL until the row is rebuilt or changes",
				"nothing, if the result is computed from tables")
		}
	}
	return func(stored, missing string) {
		panic(usercode.Failure{Err: fmt.Errorf("a pending row has column %s, which table %s no longer writes, and would have NULL in column %s; "+
			"give the database's table a column %[1]s again, run the former script until it has written its rows, and stop it before the migration", stored, t.Name, missing)})
	}
}
