package sqlio

import (
	"slices"

	"github.com/millrace/millrace/internal/sinkcontract/mirror"
)

// This file lets the state directory omit the other columns from its record of a mirror's rows.

// formatKey shows the key columns of a mirror's row.
func (d *database) formatKey(row any) string {
	reader, _ := d.upserter.keyReader() // the mirror has checked it
	isKey := func(field int) bool { return slices.Contains(reader.keyFieldIndexes, field) }
	return string(reader.jsonOf(d.tableRowOf(row), isKey))
}

func mirroredFields(keys *upsertPlan) []mirror.Field {
	fields := make([]mirror.Field, len(keys.fields))
	for i, f := range keys.fields {
		fields[i] = mirror.Field{Column: f.column, Index: f.index, IsKey: slices.Contains(keys.keyFieldIndexes, i)}
	}
	return fields
}
