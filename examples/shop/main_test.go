package main

import (
	"crypto/rand"
	"database/sql"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"net/url"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/runners"
	"github.com/millrace/millrace/runners/direct"
	"github.com/millrace/millrace/testing/streamtest"
	"github.com/millrace/millrace/transforms"
)

const second, minute = time.Second, time.Minute

var at = streamtest.At

func TestClicks(t *testing.T) {
	var p model.Pipeline
	clicks := streamtest.NewStream[Click](&p).
		Add(at(0), Click{"web", "ada", "tea"}, Click{"web", "bob", "jam"}, Click{"web", "bob", "tea"}).
		Watermark(at(10*second)).
		Add(at(5*second), Click{"web", "ada", "ham"}). // misses the first ranking
		Watermark(at(40*minute)).
		Add(at(41*minute), Click{"web", "ada", "tea"}).
		End()
	visits, top, alerts := streamtest.Capture(sessions(clicks)), streamtest.Capture(topTen(clicks)), streamtest.Capture(silences(clicks))
	streamtest.Run(t, &p, streamtest.CheckContracts(), streamtest.CheckVariations())

	visits.Want(t, Count{Key: "ada", Value: 2}, Count{Key: "bob", Value: 2}, Count{Key: "ada", Value: 1})
	tea, ham, jam := Count{Key: "tea", Value: 2}, Count{Key: "ham", Value: 1}, Count{Key: "jam", Value: 1}
	top.WantInWindow(t, model.Window{Start: at(-50 * second), End: at(10 * second)}, []Count{tea, jam})
	top.WantInWindow(t, model.Window{Start: at(-40 * second), End: at(20 * second)}, []Count{tea, ham, jam})
	top.WantDropped(t, 1)
	alerts.Want(t,
		model.KVOf("web", transforms.Silence{Since: at(5 * second), Until: at(5*minute + 5*second)}),
		model.KVOf("web", transforms.Silence{Since: at(5 * second), Until: at(41 * minute), Resumed: true}))
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func TestTheDefaultNeedsNoServer(t *testing.T) {
	var p model.Pipeline
	must(t, build(&p, "", ""))
	report, err := direct.Runner{}.Run(t.Context(), &p)
	must(t, err)
	if len(report.DataWarnings) > 0 {
		t.Errorf("the job has the data warnings %+v", report.DataWarnings)
	}
	if report.Dropped() != 0 || report.Grouping("revenue").OnTime != 2 || report.Grouping("silences").OnTime != 3 {
		t.Errorf("got %+v; want two orders, three clicks and no drops", report.Groupings)
	}
}

func TestHTTPAndPostgreSQL(t *testing.T) {
	address, err := url.Parse(os.Getenv("MILLRACE_POSTGRES"))
	if err != nil || address.Host == "" {
		t.Skip(`needs PostgreSQL: eval "$(go run ./testing/services/postgres up)"`)
	}
	exec := func(db *sql.DB, statement string) {
		_, err := db.Exec(statement)
		must(t, err)
	}
	admin, err := sql.Open("pgx", address.String())
	must(t, err)
	address.Path = "shop_" + strings.ToLower(rand.Text())
	exec(admin, "CREATE DATABASE "+address.Path)
	t.Cleanup(func() {
		// The server may not have noticed the end of the job yet, and an active slot prevents the drop.
		exec(admin, "SELECT pg_terminate_backend(active_pid, 60000) FROM pg_replication_slots WHERE database = '"+address.Path+"'")
		exec(admin, "DROP DATABASE "+address.Path+" WITH (FORCE)") // also drops the replication slot
		admin.Close()
	})
	db, err := sql.Open("pgx", address.String())
	must(t, err)
	defer db.Close()
	schema, err := os.ReadFile("schema.sql")
	must(t, err)
	exec(db, string(schema))
	exec(db, `INSERT INTO orders VALUES (1, 'food', 500, 0, '2020-01-01 12:01Z'), (2, 'food', 300, 0, '2020-01-01 12:04Z'), (3, 'toys', 900, 0, '2020-01-01 12:04Z')`)

	l, err := net.Listen("tcp", "127.0.0.1:0")
	must(t, err)
	l.Close()
	var p model.Pipeline
	must(t, build(&p, l.Addr().String(), address.String()))
	job := direct.Runner{Checkpoints: direct.Checkpoints{Dir: t.TempDir()}, Logger: slog.New(slog.DiscardHandler)}.Start(t.Context(), &p)
	t.Cleanup(func() { <-job.Done() })
	await := func(want string, read func() string) {
		t.Helper()
		for end := time.Now().Add(minute); read() != want; time.Sleep(50 * time.Millisecond) {
			_, err := job.Checkpoint(t.Context(), "")
			must(t, err)
			if time.Now().After(end) {
				t.Fatalf("got %q, want %q", read(), want)
			}
		}
	}
	mirrored := func() (rows string) {
		must(t, db.QueryRow(`SELECT coalesce(string_agg(category || ' ' || cents, ', ' ORDER BY category), '') FROM revenue WHERE bucket = '2020-01-01 12:00Z'`).Scan(&rows))
		return rows
	}
	await("food 800, toys 900", mirrored)
	exec(db, "UPDATE orders SET refunded = 200 WHERE id = 1; DELETE FROM orders WHERE id = 3")
	await("food 600", mirrored)

	request, err := http.NewRequest(http.MethodPost, "http://"+l.Addr().String(), strings.NewReader(`{"site": "web", "user": "ada", "product": "tea"}`))
	must(t, err)
	request.Header.Set("Idempotency-Key", "1")
	response, err := http.DefaultClient.Do(request)
	must(t, err)
	response.Body.Close()
	await("[tea: 1]", func() string {
		answer, err := job.(runners.Querier).Query(t.Context(), runners.Query{Table: "top", Key: "all"})
		if err != nil || len(answer.Rows) != 1 {
			return fmt.Sprint(answer, err)
		}
		return fmt.Sprint(answer.Rows[0].Value)
	})
}
