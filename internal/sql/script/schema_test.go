package script

import (
	"fmt"
	"slices"
	"testing"
)

func TestStoredColumnsThatIgnoreCaseAreRead(t *testing.T) {
	stored := schema{{Name: "name", Type: "text"}, {Name: "email", Type: "citext"}, {Name: "aliases", Type: "citext[]"}}
	table := &declaredTable{Table: new(Table)}
	table.setSchema(stored)
	if got := schemaOf(table.Table); !slices.Equal(got, stored) || fmt.Sprint(table.CaseInsensitive) != "[email aliases]" {
		t.Errorf("got %v, of which %v ignore case", got, table.CaseInsensitive)
	}
}
