package pgtable

import (
	"database/sql"
	"fmt"
	"strings"

	"github.com/millrace/millrace/internal/sql/script"
	"github.com/millrace/millrace/internal/sql/value"
	"github.com/millrace/millrace/io/pgio"
	"github.com/millrace/millrace/transforms"
)

// A table without a column list has the server's columns as of the job's start. A value that contradicts them shows a
// migration, not a bad row, so it is never skipped or quarantined. That would empty the table.

// checkSchema returns an error if a migration has changed a column that a query uses.
func checkSchema(t *script.Table, texts []sql.NullString) error {
	if !t.Inferred {
		return nil
	}
	for i := range t.Columns {
		c := &t.Columns[i]
		var err error
		switch {
		case !t.Used[i]:
		case pgio.IsDropped(texts[i]):
			err = fmt.Errorf("table %s: column %s was dropped or renamed; change the queries that use it, and start the job again", t.Name, c.Name)
		case texts[i].Valid && exceedsType(c.Type, texts[i].String):
			err = fmt.Errorf("table %s: column %s has the value %.50s, so its type is no longer %v; start the job again, so that it takes the current types from the server",
				t.Name, c.Name, texts[i].String, c.Type)
		}
		if err != nil {
			return transforms.NoDeadLetter(transforms.Permanent(err))
		}
	}
	return nil
}

// exceedsType reports whether PostgreSQL's text of a value does not fit an exact numeric type.
func exceedsType(t value.Type, text string) bool {
	if !t.Kind.IsInteger() && (t.Kind != value.Numeric || t.Precision == 0 || text == "NaN") {
		return false
	}
	whole, fraction, _ := strings.Cut(text, ".")
	if len(strings.TrimRight(fraction, "0")) > t.Scale {
		return true
	}
	if t.Kind == value.Numeric {
		return len(strings.TrimLeft(whole, "-0")) > t.Precision-t.Scale
	}
	_, err := value.ParseInput(t, whole, nil)
	return err != nil
}
