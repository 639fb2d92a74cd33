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
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// start runs the example, and returns a function that posts events to it.
func start(t *testing.T, db string) (job runners.Job, post func(key, events string)) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	must(t, err)
	l.Close()
	var p model.Pipeline
	must(t, build(&p, l.Addr().String(), db))
	job = direct.Runner{Checkpoints: direct.Checkpoints{Dir: t.TempDir()}, Logger: slog.New(slog.DiscardHandler)}.Start(t.Context(), &p)
	t.Cleanup(func() { <-job.Done() })
	_, err = job.Checkpoint(t.Context(), "") // waits until the job is running
	must(t, err)
	return job, func(key, events string) {
		r, _ := http.NewRequest("POST", "http://"+l.Addr().String(), strings.NewReader(events))
		r.Header.Set("Idempotency-Key", key)
		response, err := http.DefaultClient.Do(r)
		must(t, err)
		if response.Body.Close(); response.StatusCode != http.StatusAccepted {
			t.Fatal(response.Status)
		}
	}
}

func drain(t *testing.T, job runners.Job) {
	_, err := job.StopWithSavepoint(t.Context(), "", true)
	must(t, err)
}

func TestTheDefaultPublishesItsInvoices(t *testing.T) {
	job, post := start(t, "")
	const events = `[{"customer":"ada","product":"api","units":40}, {"customer":"ada","product":"storage","units":1},
		{"customer":"ada","product":"unknown","units":1}, {"units":"many"}]`
	post("1", events)
	post("1", events)
	for _, f := range job.Report().Findings {
		if f.Kind == runners.ServerUnavailable {
			t.Errorf("the job has the outage %+v", f)
		}
	}
	drain(t, job)
	report, _ := job.Wait()
	if len(report.DataWarnings) > 0 {
		t.Errorf("the job has the data warnings %+v", report.DataWarnings)
	}
	answer, err := job.(runners.Querier).Query(t.Context(), runners.Query{Table: "invoices", Key: "ada"})
	if err != nil || len(answer.Rows) != 1 || fmt.Sprint(answer.Rows[0].Value) != "95" {
		t.Errorf("got %+v, %v; want 95 cents", answer, err)
	}
}

func TestUsageIsBilledAtThePriceOfItsTime(t *testing.T) {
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
	address.Path = "metering_" + strings.ToLower(rand.Text())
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

	job, post := start(t, address.String())
	for streaming, end := false, time.Now().Add(time.Minute); !streaming && time.Now().Before(end); time.Sleep(10 * time.Millisecond) {
		must(t, db.QueryRow("SELECT count(*) > 0 FROM pg_replication_slots WHERE active").Scan(&streaming))
	}
	before := time.Now().Format(time.RFC3339Nano)
	exec(db, "UPDATE prices SET cents = 300 WHERE product = 'api'")
	post("1", `{"customer":"ada","product":"api","units":1} {"customer":"ada","product":"api","units":10,"at":"`+before+`"}`)
	drain(t, job)
	var cents int64
	if err := db.QueryRow("SELECT sum(cents) FROM invoices WHERE customer = 'ada'").Scan(&cents); err != nil || cents != 320 {
		t.Errorf("got %d cents, %v; want 320", cents, err)
	}
}
