package databases_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/millrace/millrace/internal/testutil/thorough"
	"github.com/millrace/millrace/io/sqlio"
	"github.com/millrace/millrace/model"
)

// scannedBytes counts the bytes of every countedText.
var scannedBytes int

type countedText struct{ Len int }

func (c *countedText) Scan(value any) error {
	c.Len = len(fmt.Sprintf("%s", value))
	scannedBytes += c.Len
	return nil
}

func TestAPageOfLongRowsEndsEarly(t *testing.T) {
	thorough.SkipUnlessFull(t, "it needs a large table")
	type document struct {
		ID   int
		Body countedText
	}
	const rows, longRows = 200, 40
	everyDialect(t, func(t *testing.T, db testDatabase) {
		db.exec(t, "CREATE TABLE documents (id INT PRIMARY KEY, body "+db.pick("TEXT", "TEXT", "MEDIUMTEXT")+")")
		for id := range rows {
			body := "short"
			if id < longRows {
				body = strings.Repeat("x", 1<<20)
			}
			db.exec(t, fmt.Sprintf("INSERT INTO documents VALUES (%d, '%s')", id, body))
		}
		src := sqlio.Source[document](db.DB, sqlio.ReadOptions{Table: "documents", Key: []string{"id"}})
		splits, err := src.Splits(t.Context(), 1)
		check(t, err)
		r, err := src.Open(t.Context(), splits[0])
		check(t, err)
		defer r.Close()

		next := 0
		for done := false; !done; {
			scannedBytes = 0
			status, err := r.Read(t.Context(), rows, func(d *document, _ model.Timestamp) {
				if d.ID != next {
					t.Fatalf("got row %d, want %d", d.ID, next)
				}
				next++
			})
			check(t, err)
			if scannedBytes > 25<<20 { // the first call reads a page before it begins the snapshot, and half a page in it
				t.Errorf("one call has scanned %d MiB", scannedBytes>>20)
			}
			done = status.Done
		}
		if next != rows {
			t.Errorf("got %d rows, want %d", next, rows)
		}
	})
}
