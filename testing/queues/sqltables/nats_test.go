// Package sqltables_test tests the SQL connector 'nats' through the command line.
package sqltables_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats-server/v2/server"
	"github.com/nats-io/nats.go"

	"github.com/millrace/millrace/internal/testutil/manual"
	"github.com/millrace/millrace/internal/testutil/sqljob"
	"github.com/millrace/millrace/io/tables/natstable"
	"github.com/millrace/millrace/streamsql/sqlcommand"
)

func TestMain(m *testing.M) { sqljob.Main(m, func() { sqlcommand.Main(natstable.Connector()) }) }

const secret = "hunter2hunter2"

// startServer starts a server with the stream S, and sets NATS to its URL.
func startServer(t *testing.T) (s *server.Server, publish func(subject, data string)) {
	s, err := server.NewServer(&server.Options{Host: "127.0.0.1", Port: -1, NoSigs: true, JetStream: true, StoreDir: t.TempDir(), Username: "u", Password: secret})
	sqljob.Must(t, err)
	s.Start()
	t.Cleanup(s.Shutdown)
	if !s.ReadyForConnections(time.Minute) {
		t.Fatal("the server has not started")
	}
	url := fmt.Sprintf("nats://u:%s@%v", secret, s.Addr())
	t.Setenv("NATS", url)
	conn, err := nats.Connect(url)
	sqljob.Must(t, err)
	t.Cleanup(conn.Close)
	js, err := conn.JetStream()
	sqljob.Must(t, err)
	_, err = js.AddStream(&nats.StreamConfig{Name: "S", Subjects: []string{"s.>"}})
	sqljob.Must(t, err)
	return s, func(subject, data string) {
		_, err := js.Publish(subject, []byte(data))
		sqljob.Must(t, err)
	}
}

func TestThePageOnNATSRuns(t *testing.T) {
	_, publish := startServer(t)
	publish("s.in.a", `{"n": 1}`)
	publish("s.in.a", `{"n": 2}`)

	page := manual.Read(t, "connectors/nats.md")
	query := page.Find(`\$ millrace sql -format csv "([^"]*)"`)
	_, result, _ := strings.Cut(page.Block("console", 0), query+"\"\n")

	job := sqljob.Serve(t, page.Block("sql", 0), t.TempDir())
	job.Await(result, func() string { return sqljob.Run(t, query) })
	job.Stop()
}

func TestNATSTables(t *testing.T) {
	s, publish := startServer(t)
	table := func(name, options string) string {
		return fmt.Sprintf("CREATE TABLE %s (n int) WITH (connector = 'nats', url = env('NATS'), stream = 'S', %s);", name, options)
	}
	tables, dir := table("t", "subject = 's.in.*'")+table("o", "subject = 's.out'"), t.TempDir()
	script := tables + "INSERT INTO o SELECT 10 * n FROM t; CREATE MATERIALIZED VIEW total AS SELECT sum(n) FROM t"
	sqljob.Lacks(t, sqljob.Run(t, script, "-explain"), secret)
	sqljob.Start(t, tables+"INSERT INTO o SELECT sum(n) FROM t").Fails("the result is updating", "PRIMARY KEY")
	for i, sum := range []int{1, 3} {
		publish("s.in.a", fmt.Sprintf(`{"n": %d}`, i+1))
		job := sqljob.Serve(t, script, dir)
		job.AwaitRow("total", fmt.Sprintf(`{"sum":%d}`, sum))
		job.StopAndCheckSecret(secret, dir)
	}
	read := table("o", "subject = 's.out', to_end = true") + "SELECT * FROM o ORDER BY n"
	sqljob.Equal(t, sqljob.Run(t, read), "n\n10\n20\n")
	publish("s.out", `{"n": true}`)
	sqljob.Start(t, read).Fails("table o: subject s.out, sequence 5: column n")
	for _, password := range []string{secret + "x", secret + "%zz", secret + "/#"} {
		t.Setenv("NATS", fmt.Sprintf("nats://u:%s@%v", password, s.Addr()))
		sqljob.Lacks(t, sqljob.Start(t, read).Fails("connecting").Output(), secret)
	}
}

func TestNATSWithTLSAndAnIdleSubject(t *testing.T) {
	config, ca, cert := sqljob.TLS(t)
	s, err := server.NewServer(&server.Options{Host: "127.0.0.1", Port: -1, NoSigs: true, JetStream: true, StoreDir: t.TempDir(), TLSConfig: config, TLSVerify: true, TLSTimeout: 30})
	sqljob.Must(t, err)
	s.Start()
	defer s.Shutdown()
	if !s.ReadyForConnections(time.Minute) {
		t.Fatal("the server has not started")
	}
	t.Setenv("NATS", fmt.Sprint("nats://", s.Addr()))
	conn, err := nats.Connect(fmt.Sprint(s.Addr()), nats.Secure(config))
	sqljob.Must(t, err)
	defer conn.Close()
	js, err := conn.JetStream()
	sqljob.Must(t, err)
	_, err = js.AddStream(&nats.StreamConfig{Name: "S", Subjects: []string{"s.>"}})
	sqljob.Must(t, err)
	table := func(name, options string) string {
		return fmt.Sprintf(`CREATE TABLE %s (at timestamp, WATERMARK FOR at AS at)
			WITH (connector = 'nats', url = env('NATS'), stream = 'S', subject = 's.%[1]s', tls_ca = '%s', tls_cert = '%s'%s);`, name, ca, cert, options)
	}
	for _, at := range []string{"12:00:00", "12:01:30"} {
		sqljob.Run(t, table("busy", "")+"INSERT INTO busy VALUES ('2026-01-01 "+at+"'::timestamp)")
	}
	const query = "WITH v AS (SELECT * FROM busy UNION ALL SELECT * FROM idle) SELECT count(*) FROM TUMBLE(v, at, INTERVAL '1' MINUTE) GROUP BY window_start"
	script := table("busy", "") + table("idle", ", idle_timeout = '200 ms'") + query
	sqljob.Start(t, script, "-format", "json").AwaitOutput(`{"count":1}`)
	sqljob.Start(t, strings.ReplaceAll(script, ca, "system")).Fails("unknown authority")
}
