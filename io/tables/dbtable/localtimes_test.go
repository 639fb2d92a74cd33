package dbtable

import (
	"context"
	"testing"
	"time"

	"github.com/millrace/millrace/internal/sql/value"
	"github.com/millrace/millrace/io/internal/logtest"
	"github.com/millrace/millrace/io/tables/internal/service"
)

func TestAnAmbiguousLocalTimeWarnsOnce(t *testing.T) {
	berlin, err := time.LoadLocation("Europe/Berlin")
	if err != nil {
		t.Fatal(err)
	}
	log := logtest.Capture(t)
	for _, c := range []struct{ driver, columnType, utc, warning string }{
		{"mysql", "datetime", "2026-10-24 23:59:59", ""},
		{"mysql", "datetime", "2026-10-25 00:00:00", "occurs twice"},
		{"mysql", "timestamp", "2026-10-25 01:59:59", "occurs twice"},
		{"mysql", "datetime", "2026-10-25 02:00:00", ""},
		{"mysql", "datetime", "2026-03-29 00:30:00", ""},
		{"mysql", "datetime", "2026-03-29 01:30:00", ""},
		{"pgx", "timestamp without time zone", "2026-10-25 01:00:00", "occurs twice"},
		{"pgx", "timestamp(3) with time zone", "2026-10-25 01:00:00", ""},
		{"sqlite", "datetime", "2026-10-25 01:00:00", ""},
	} {
		clock := newLocalClock(t.Context(), berlin, "sales of "+c.utc, "at", func(context.Context) ([]service.ServerColumn, error) {
			return []service.ServerColumn{{Name: "At", Type: c.columnType}}, nil
		})
		for range 2 {
			parameter(value.TimestampTZ.Type(), c.utc, c.driver, clock)
		}
		log.Want(c.warning)
	}
}
