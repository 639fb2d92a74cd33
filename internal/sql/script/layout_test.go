package script

import (
	"encoding/json"
	"slices"
	"testing"
	"time"

	"github.com/millrace/millrace/internal/resolved"
)

func TestStoredLayoutsKeepTheSignatureOfTheirTable(t *testing.T) {
	const signature = "ff266c576f"
	const columns = `"columns":[{"name":"tax","type":"integer"},{"name":"id","type":"integer","inKey":true}]`
	for _, sample := range []string{
		`{` + columns + `,"stored":["id"]}`,
		`{` + columns + `,"stored":["id","tax"],"widened":{"stored":[{"name":"id","type":"integer"},{"name":"tax","type":"integer"}],
			"firstColumns":[{"name":"tax","type":"integer"},{"name":"id","type":"integer"}],"firstWidth":1}}`,
	} {
		var saved resolved.Schema
		if err := json.Unmarshal([]byte(sample), &saved); err != nil {
			t.Fatal(err)
		}
		table := &declaredTable{Table: &Table{Zone: time.UTC}}
		table.setSchema(saved.Columns)
		l := table.savedLayout(saved)
		if got := l.signature(table.Table); got != signature || !slices.Equal(fieldNames(l.stored), saved.Stored) {
			t.Errorf("signature %s and columns %v for %s", got, l.stored, sample)
		}
	}
}
