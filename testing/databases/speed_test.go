package databases_test

import (
	"flag"
	"fmt"
	"testing"
	"time"

	"github.com/millrace/millrace/io/sqlio"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/runners/direct"
	"github.com/millrace/millrace/transforms"
)

var speedRows = flag.Int("rows", 0, "number of rows for TestReadSpeed, rounded up to a power of two")

// TestReadSpeed prints the throughput of Read relative to a single query. If the pagination query does not use the
// index, the ratio falls as the number of rows grows.
func TestReadSpeed(t *testing.T) {
	if *speedRows == 0 {
		t.Skip("enable with: -rows=1000000")
	}
	everyDialect(t, func(t *testing.T, db testDatabase) {
		db.exec(t, "CREATE TABLE events (id BIGINT PRIMARY KEY, batch BIGINT NOT NULL)", "INSERT INTO events VALUES (0, 0)")
		n := 1
		for ; n < *speedRows; n *= 2 {
			db.exec(t, fmt.Sprintf("INSERT INTO events SELECT id + %d, batch + %d FROM events", n, n/8))
		}
		db.exec(t, "CREATE INDEX by_batch ON events (batch, id)", db.pick("ANALYZE", "ANALYZE events", "ANALYZE TABLE events"))
		type event struct{ ID, Batch int64 }

		start := time.Now()
		rows, err := db.Query("SELECT id, batch FROM events")
		check(t, err)
		for e := new(event); rows.Next(); {
			if err := rows.Scan(&e.ID, &e.Batch); err != nil {
				t.Fatal(err)
			}
		}
		check(t, rows.Err())
		plain := time.Since(start)

		for _, key := range [][]string{{"id"}, {"batch", "id"}} {
			p, start := new(model.Pipeline), time.Now()
			transforms.ForEach(sqlio.Read[event](p, db.DB, sqlio.ReadOptions{Table: "events", Key: key}), func(event) {})
			check(t, direct.Run(t.Context(), p))
			took := time.Since(start)
			t.Logf("key %v: %.0f rows/s, %.2f of a single query", key, float64(n)/took.Seconds(), plain.Seconds()/took.Seconds())
		}
	})
}
