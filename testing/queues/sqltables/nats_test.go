// Package sqltables_test tests the SQL connector 'nats' through the command line.
package sqltables_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/nats-io/nats-server/v2/server"
	"github.com/nats-io/nats.go"

	"github.com/millrace/millrace/internal/testutil/sqljob"
	"github.com/millrace/millrace/io/tables/natstable"
	"github.com/millrace/millrace/streamsql/sqlcommand"
)

func TestMain(m *testing.M) { sqljob.Main(m, func() { sqlcommand.Main(natstable.Connector()) }) }

func TestNATSTables(t *testing.T) {
	const secret = "hunter2hunter2"
	s, err := server.NewServer(&server.Options{Host: "127.0.0.1", Port: -1, NoSigs: true, JetStream: true, StoreDir: t.TempDir(), Username: "u", Password: secret})
	sqljob.Must(t, err)
	s.Start()
	defer s.Shutdown()
	if !s.ReadyForConnections(time.Minute) {
		t.Fatal("the server has not started")
	}
	url := fmt.Sprintf("nats://u:%s@%v", secret, s.Addr())
	t.Setenv("NATS", url)
	conn, err := nats.Connect(url)
	sqljob.Must(t, err)
	defer conn.Close()
	js, err := conn.JetStream()
	sqljob.Must(t, err)
	_, err = js.AddStream(&nats.StreamConfig{Name: "S", Subjects: []string{"s.>"}})
	sqljob.Must(t, err)
	publish := func(subject, data string) {
		_, err := js.Publish(subject, []byte(data))
		sqljob.Must(t, err)
	}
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
