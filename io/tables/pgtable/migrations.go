package pgtable

import (
	"context"
	"database/sql"
	"fmt"
	"slices"

	"github.com/millrace/millrace/internal/sql/script"
	"github.com/millrace/millrace/io/pgio"
	"github.com/millrace/millrace/io/tables/internal/service"
	"github.com/millrace/millrace/transforms"
)

// checkSchema returns an error if a migration has changed a column that a query uses. That is not a bad row, so it is never
// skipped or quarantined, which would empty the table.
func checkSchema(t *script.Table, texts []sql.NullString) error {
	for i, text := range texts {
		if t.Used[i] && pgio.IsDropped(text) {
			err := fmt.Errorf("table %s: column %s was dropped or renamed; change the queries that use it, and start the job again", t.Name, t.Columns[i].Name)
			return transforms.NoDeadLetter(transforms.Permanent(err))
		}
	}
	return service.CheckNumbers(t, texts, t.Inferred)
}

// schemaCheck returns checkSchema for t.
func schemaCheck(t *script.Table) func([]sql.NullString) error {
	return func(texts []sql.NullString) error { return checkSchema(t, texts) }
}

// typeCheck returns [pgio.TextColumns.CheckTypes] for t. A declared type may differ from the server's on purpose, so it is
// checked only when that changes.
func typeCheck(t *script.Table) func(context.Context, []string) error {
	url := t.Required("url")
	table := t.Text("table", t.Name)
	return func(ctx context.Context, changed []string) error {
		if !t.Inferred && changed == nil {
			return nil
		}
		columns, err := serverColumns(ctx, url, table)
		if err != nil {
			return err
		}
		columns = slices.DeleteFunc(columns, func(c service.ServerColumn) bool { return !t.Inferred && !slices.Contains(changed, c.Name) })
		return service.CheckReadTypes(t, service.ServerFields(columns, service.PostgresType))
	}
}
