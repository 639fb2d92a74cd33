package sqltables_test

import (
	"io"
	"net/http"
	"net/http/httptest"
	"runtime"
	"strings"
	"sync"
	"testing"

	"github.com/millrace/millrace/internal/testutil/manual"
	"github.com/millrace/millrace/internal/testutil/sqljob"
)

// startHook starts an endpoint, and sets HOOK and TOKEN. The function returns the bodies that were posted with the token.
func startHook(t *testing.T) func() string {
	var mu sync.Mutex
	var posted []string
	server := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		mu.Lock()
		defer mu.Unlock()
		if r.Header.Get("Authorization") == "Bearer "+secret {
			posted = append(posted, string(body))
		}
	}))
	t.Cleanup(server.Close)
	t.Setenv("TOKEN", secret)
	t.Setenv("HOOK", server.URL+"/"+secret)
	return func() string {
		mu.Lock()
		defer mu.Unlock()
		return strings.Join(posted, "\n")
	}
}

func TestThePageOnHTTPRuns(t *testing.T) {
	posted := startHook(t)
	page := manual.Read(t, "connectors/http.md")
	script := manual.Replace(t, page.Block("sql", 0), "localhost:8081", "127.0.0.1:0")
	events := page.Find(`curl localhost:8081 -H "Authorization: Bearer \$TOKEN" -d '([^']*)'`)

	job := sqljob.Serve(t, script, t.TempDir())
	address := job.Address("accepting events")
	job.Await("202 Accepted", func() string {
		request, err := http.NewRequest(http.MethodPost, "http://"+address, strings.NewReader(events))
		sqljob.Must(t, err)
		request.Header.Set("Authorization", "Bearer "+secret)
		request.Header.Set("Content-Type", "application/x-www-form-urlencoded") // as curl -d does
		response, err := http.DefaultClient.Do(request)
		sqljob.Must(t, err)
		response.Body.Close()
		return response.Status
	})
	job.Await(strings.TrimSpace(page.Block("json", 0)), posted)
}

func TestEventsAreReceivedAndWindowsArePosted(t *testing.T) {
	posted := startHook(t)
	const tables = `
		CREATE TABLE "Page Views" (id int, at timestamp, WATERMARK FOR at AS at - INTERVAL '10' SECOND)
		WITH (connector = 'http', listen = '127.0.0.1:0', token = env('TOKEN'), id_field = 'id', on_error = 'skip');
		CREATE TABLE hook (minute timestamp, n bigint) WITH (connector = 'http', url = env('HOOK'), token = env('TOKEN'));`
	const insert = `INSERT INTO hook SELECT window_start, count(*) FROM TUMBLE("Page Views", at, INTERVAL '1' MINUTE) GROUP BY window_start`
	sqljob.Lacks(t, sqljob.Run(t, tables+"EXPLAIN "+insert)+sqljob.Run(t, tables+insert, "-explain"), secret)
	sqljob.Start(t, tables+`SET allow_unbounded_state = true; INSERT INTO hook SELECT at, count(*) FROM "Page Views" GROUP BY at`).Fails("the result is updating", "MATERIALIZED VIEW")
	sqljob.Lacks(t, sqljob.Start(t, strings.Replace(tables, "env('TOKEN')", "'"+secret+"'", 1)+insert).Fails("is a secret").Output(), secret)

	post := func(job *sqljob.Job, token, body, status string) {
		address := job.Address("accepting events")
		job.Await(status, func() string {
			response, err := http.Post("http://user:"+token+"@"+address, "application/json", strings.NewReader(body))
			sqljob.Must(t, err)
			response.Body.Close()
			return response.Status[:3]
		})
	}
	dir := t.TempDir()
	job := sqljob.Serve(t, tables+insert, dir)
	post(job, "wrong", `{"id": 0, "at": "2026-01-01 12:00:00"}`, "401")
	post(job, secret, `[{"id": 1, "at": "2026-01-01 12:00:00"}, {"id": 2, "at": "noon"}, {"id": 3, "at": "2026-01-01 12:01:05"}]`, "202")
	job.StopAndCheckSecret(secret, dir)

	// A new column does not affect the stored messages or the open window.
	job = sqljob.Serve(t, strings.Replace(tables, "id int,", "path text, id int,", 1)+insert, dir)
	post(job, secret, `[{"id": 1, "at": "2026-01-01 12:00:00"}, {"id": 4, "at": "2026-01-01 12:00:59"}, {"id": 5, "at": "2026-01-01 12:01:30"}]`, "202")
	job.Await(`{"minute":"2026-01-01T12:00:00","n":2}`, posted)
}

func TestWithoutAStateDirectoryEventsMayOnlyBePrinted(t *testing.T) {
	const events = "CREATE TABLE events (n int) WITH (connector = 'http', listen = '127.0.0.1:0');"
	out := "CREATE TABLE out (n int) WITH (connector = 'file', format = 'csv', path = '" + t.TempDir() + "/out');"
	sqljob.Start(t, events+out+"INSERT INTO out SELECT n FROM events").Fails("a failure would lose messages", "set -state-dir")
	sqljob.Start(t, events+"SELECT n FROM events", "-log-level", "info").Address("accepting events")
}

func TestARejectedPostFailsOrIsSkipped(t *testing.T) {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { http.Error(w, "bad "+r.URL.Path, http.StatusBadRequest) }))
	defer server.Close()
	t.Setenv("HOOK", server.URL+"/"+secret)
	const script = "CREATE TABLE hook (n int) WITH (connector = 'http', url = env('HOOK')); INSERT INTO hook VALUES (1)"
	sqljob.Lacks(t, sqljob.Start(t, script).Fails("status 400", "on_error = 'skip'").Output(), secret)
	sqljob.Contains(t, sqljob.Run(t, strings.Replace(script, "url =", "on_error = 'skip', url =", 1)), "a row is skipped")
}

func TestHTTPWithTLS(t *testing.T) {
	if runtime.GOOS != "linux" {
		t.Skip("SSL_CERT_FILE has no effect on some systems")
	}
	_, ca, cert := sqljob.TLS(t)
	job := sqljob.Serve(t, "CREATE TABLE t (n int) WITH (connector = 'http', listen = '127.0.0.1:0', tls_cert = '"+cert+"'); CREATE MATERIALIZED VIEW v AS SELECT sum(n) FROM t", t.TempDir())
	t.Setenv("HOOK", "https://"+job.Address("accepting events"))
	t.Setenv("SSL_CERT_FILE", ca)
	const script = "CREATE TABLE hook (n int) WITH (connector = 'http', url = env('HOOK')); INSERT INTO hook VALUES (7)"
	sqljob.Start(t, strings.Replace(script, "url =", "tls_cert = '"+cert+"', url =", 1)).Fails("tls_cert has no effect without listen")
	sqljob.Run(t, script)
	job.AwaitRow("v", `{"sum":7}`)
}

func TestAnIdleHTTPTableDoesNotHoldTheWatermark(t *testing.T) {
	c := newCluster(t)
	c.produce(`{"at": "2026-01-01 12:00:00"}`, `{"at": "2026-01-01 12:01:30"}`)
	const columns = "at timestamp, WATERMARK FOR at AS at"
	sqljob.Serve(t, c.table("t", columns, "")+"CREATE TABLE idle ("+columns+`) WITH (connector = 'http', listen = '127.0.0.1:0', idle_timeout = '200 ms');
		WITH v AS (SELECT * FROM t UNION ALL SELECT * FROM idle) SELECT count(*) FROM TUMBLE(v, at, INTERVAL '1' MINUTE) GROUP BY window_start`,
		t.TempDir(), "-format", "json").AwaitOutput(`{"count":1}`)
}
