package tablerows

import (
	"reflect"
	"testing"

	"github.com/millrace/millrace/internal/state/binding"
	"github.com/millrace/millrace/model/coder"
	"github.com/millrace/millrace/model/state"
)

func TestRowsInElementsFollowTheirType(t *testing.T) {
	cellFor := func(row any) *binding.Declaration {
		by, err := coder.ForType(reflect.TypeOf(row))
		if err != nil {
			t.Fatal(err)
		}
		cell := state.NewValue[[]rowChange]("waiting")
		DeclareEncodedRows(cell, by, by)
		return binding.DeclarationOf(cell)
	}
	recode, err := cellFor(struct{ B, A uint8 }{}).EmbeddedValueMigrator(cellFor(struct{ A, B uint8 }{}).Types)
	if err != nil {
		t.Fatal(err)
	}
	elements := func(a, b byte) []any {
		row := func() writtenRow { return writtenRow{Some: true, Row: []byte{a, b}} }
		return []any{
			&rowChange{Side: 1, Old: []writtenRow{row()}, New: []writtenRow{row()}},
			&checkedRow{encoded: row()},
			&[][]byte{row().Row, row().Row},
			&loggedChange{Kind: Insert, New: row()},
			&loggedChange{Kind: Delete, Old: row()},
		}
	}
	for i, e := range elements(1, 2) {
		if err := recode(e); err != nil || !reflect.DeepEqual(e, elements(2, 1)[i]) {
			t.Errorf("got %v: %v", e, err)
		}
	}
}
