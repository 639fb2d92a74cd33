package main

import (
	"database/sql"
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"testing"
	"time"

	_ "modernc.org/sqlite"

	"github.com/millrace/millrace/io/sqlio"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/runners/direct"
	"github.com/millrace/millrace/testing/streamtest"
	"github.com/millrace/millrace/transforms"
)

// Products are repeatedly inserted, updated and deleted. If two changes to a product were reordered, the final table
// would differ from the stock.
func TestTheTableFollowsTheStock(t *testing.T) {
	follow(t, inFile(t), keep)
}

func TestTheTableFollowsTheStockWithFewStatements(t *testing.T) {
	url := os.Getenv("MILLRACE_POSTGRES")
	if url == "" {
		t.Skip("enable with MILLRACE_POSTGRES=postgres://user@host/database")
	}
	db, err := sql.Open("pgx", url)
	if err != nil {
		t.Fatal(err)
	}
	defer db.Close()
	db.SetMaxOpenConns(1) // temporary tables are visible to only one connection
	if _, err := db.Exec(`SET search_path TO pg_temp`); err != nil {
		t.Fatal(err)
	}
	follow(t, db, keepMany)
}

func inFile(t *testing.T) *sql.DB {
	db, err := sql.Open("sqlite", "file:"+filepath.Join(t.TempDir(), "db"))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { db.Close() })
	return db
}

func follow(t *testing.T, db *sql.DB, keep sqlio.Apply[transforms.Change[model.KV[string, int]]]) {
	if _, err := db.Exec(`CREATE TABLE shortages (product TEXT PRIMARY KEY, pieces INT)`); err != nil {
		t.Fatal(err)
	}
	var stock []Stock
	want := map[string]int{}
	rng := rand.New(rand.NewPCG(1, 2))
	for i := range 20_000 {
		s := Stock{At: time.Unix(int64(i), 0), Product: fmt.Sprint("product ", rng.IntN(50)), Pieces: rng.IntN(20)}
		if stock = append(stock, s); s.Pieces < 10 {
			want[s.Product] = s.Pieces
		} else {
			delete(want, s.Product)
		}
	}

	var p model.Pipeline
	timed := transforms.WithTimestamps(transforms.Create(&p, stock...), func(s Stock) model.Timestamp { return model.TimestampOf(s.At) })
	sqlio.Write(transforms.Changes(Shortages(timed)), db, "shortages", keep, sqlio.WriteOptions{})
	run := direct.Runner{Parallelism: 4, SourceBatch: 16, Checkpoints: direct.Checkpoints{Dir: t.TempDir(), Every: time.Millisecond}}
	if _, err := run.Run(t.Context(), &p); err != nil {
		t.Fatal(err)
	}
	rows, err := db.Query(`SELECT product, pieces FROM shortages`)
	if err != nil {
		t.Fatal(err)
	}
	defer rows.Close()
	got := map[string]int{}
	for rows.Next() {
		var product string
		var pieces int
		if err := rows.Scan(&product, &pieces); err != nil {
			t.Fatal(err)
		}
		got[product] = pieces
	}
	if !maps.Equal(got, want) || len(want) == 0 {
		t.Errorf("the table has %v, want %v", got, want)
	}
}

// A late sale updates the total that was already written to the table.
func TestTotalsAreCorrected(t *testing.T) {
	db := inFile(t)
	if _, err := db.Exec(`CREATE TABLE totals (hour TIMESTAMP, product TEXT, sold INT, PRIMARY KEY (hour, product))`); err != nil {
		t.Fatal(err)
	}
	var p model.Pipeline
	at := func(minutes int) model.Timestamp {
		return model.TimestampOf(time.Date(2024, 2, 29, 12, minutes, 0, 0, time.UTC))
	}
	sold := streamtest.NewStream[string](&p).Add(at(1), "tea", "tea").Add(at(61), "tea").Watermark(at(62)).Add(at(2), "tea").End()
	sqlio.Write(Hourly(sold), db, "totals", keepTotals, sqlio.WriteOptions{})
	if _, err := (direct.Runner{}).Run(t.Context(), &p); err != nil {
		t.Fatal(err)
	}
	var first, second int
	if err := db.QueryRow(`SELECT (SELECT sold FROM totals ORDER BY hour LIMIT 1), (SELECT sold FROM totals ORDER BY hour DESC LIMIT 1)`).Scan(&first, &second); err != nil || first != 3 || second != 1 {
		t.Errorf("the totals are %d and %d, want 3 and 1: %v", first, second, err)
	}
}
