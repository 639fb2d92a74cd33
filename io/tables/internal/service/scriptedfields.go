package service

import (
	"encoding/json"
	"slices"
	"strings"

	"github.com/millrace/millrace/internal/scripted"
	"github.com/millrace/millrace/internal/sql/script"
	"github.com/millrace/millrace/internal/sql/value"
	"github.com/millrace/millrace/internal/util/columnname"
)

// scriptedFields returns the columns that take the keys of a test's raw records.
func scriptedFields(t *script.Table) (fields []scripted.Field) {
	if strings.HasPrefix(strings.ToLower(t.Text("format", "")), "debezium") { // the decoder requires every column
		return nil
	}
	isLenient := LenientColumns(t)
	for i, c := range t.Columns {
		fits := func(member json.RawMessage) bool {
			_, err := value.FromJSON(c.Type, string(member), t.Zone)
			return err == nil && (c.Type.Kind != value.Text || member[0] == '"')
		}
		fields = append(fields, scripted.Field{
			Name:     c.Name,
			Takes:    func(key string) bool { return columnname.Similar(key, c.Name) },
			Fits:     fits,
			IsExempt: !t.Used[i] || isLenient[i] || t.IsMetadata(i) || slices.Contains(t.Key, i), // a record's key may have the column
		})
	}
	return fields
}
