package dbtable

import (
	"slices"
	"testing"
	"time"

	"github.com/millrace/millrace/internal/sql/script"
	"github.com/millrace/millrace/internal/sql/value"
)

func TestCellsKeepTheirTextsWhereverTheSharedAllocationEnds(t *testing.T) {
	kinds := []value.Kind{value.Timestamp, value.BigInt, value.Text, value.Numeric, value.Bool}
	want := []cell{{"at", "2024-03-01 00:00:01.5"}, {"id", "-9007199254740993"}, {"shop", "north"}, {"price", "12.50"}, {"paid", "true"}}
	var table script.Table
	var values []value.Value
	for i, c := range want {
		v, err := value.Parse(kinds[i].Type(), c.Text, time.UTC)
		if err != nil {
			t.Fatal(err)
		}
		values = append(values, v)
		table.Columns = append(table.Columns, value.Field{Name: c.Column, Type: kinds[i].Type()})
	}

	for textBytes := range usualTextBytes(&table) {
		if got := cellsOf(&table, value.RowOf(kinds, values...), textBytes); !slices.Equal(got, want) {
			t.Errorf("with %d shared bytes, got %v, want %v", textBytes, got, want)
		}
	}
}
