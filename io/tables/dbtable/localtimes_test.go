package dbtable

import (
	"context"
	"testing"
	"time"

	"github.com/millrace/millrace/io/tables/internal/service"
)

func TestAnAmbiguousLocalTimeIsRejected(t *testing.T) {
	berlin, err := time.LoadLocation("Europe/Berlin")
	if err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		columnType, utc string
		isRejected      bool
	}{
		{"datetime", "2026-10-24 23:59:59", false},
		{"datetime", "2026-10-25 00:00:00", true},
		{"timestamp", "2026-10-25 01:59:59", true},
		{"datetime", "2026-10-25 02:00:00", false},
		{"datetime", "2026-03-29 00:30:00", false},
		{"datetime", "2026-03-29 01:30:00", false},
		{"timestamp without time zone", "2026-10-25 01:00:00", true},
		{"timestamp(3) with time zone", "2026-10-25 01:00:00", false},
	} {
		column := localTimeColumn{table: "sales", name: "at", zone: berlin, listColumns: func(context.Context) ([]service.ServerColumn, error) {
			return []service.ServerColumn{{Name: "At", Type: c.columnType}}, nil
		}}
		if err := column.check(t.Context(), []cell{{"at", c.utc}}); (err != nil) != c.isRejected {
			t.Errorf("%s in a %s: got the error %v", c.utc, c.columnType, err)
		}
	}
}
