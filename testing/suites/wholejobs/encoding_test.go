package wholejobs

import (
	"database/sql"
	"database/sql/driver"
	"errors"
	"math"
	"strings"
	"testing"

	"github.com/millrace/millrace/io/clickhouseio"
	"github.com/millrace/millrace/io/csvio"
	"github.com/millrace/millrace/io/folders"
	"github.com/millrace/millrace/io/httpio"
	"github.com/millrace/millrace/io/jsonio"
	"github.com/millrace/millrace/io/kafkaio"
	"github.com/millrace/millrace/io/message"
	"github.com/millrace/millrace/io/natsio"
	"github.com/millrace/millrace/io/sqlio"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/sink"
	"github.com/millrace/millrace/testing/streamtest"
	"github.com/millrace/millrace/transforms"
)

// A rate is a number that a database does not take if it is NaN.
type rate float64

func (r rate) Value() (driver.Value, error) {
	if math.IsNaN(float64(r)) {
		return nil, errors.New("the rate is NaN")
	}
	return float64(r), nil
}

type quote struct {
	Name    string
	Rate    rate
	cents   int64
	scratch int `db:"-" json:"-" csv:"-"`
}

// writeRow runs a job that writes one row, and expects it in the replaced sink.
func writeRow[T any](t testing.TB, row T, write func(model.PCollection[T])) {
	build := func(p *model.Pipeline) error {
		write(transforms.Create(p, row))
		return nil
	}
	streamtest.RunJob(t, build, func(job *streamtest.Job) {
		out := streamtest.ReplaceSink[T](job, "out")
		job.End()
		out.Want(t, row)
	})
}

func to[T any](s sink.Sink[T]) func(model.PCollection[T]) {
	return func(c model.PCollection[T]) { transforms.Write(c, s, model.Name("out")) }
}

func TestAReplacedSinkEncodesItsRows(t *testing.T) {
	db, err := sql.Open("pgx", "postgres://localhost:1")
	if err != nil {
		t.Fatal(err)
	}
	defer db.Close()
	byName := folders.By[quote]{{Name: "name", Key: func(q quote) string { return q.Name }}}

	for name, write := range map[string]func(model.PCollection[quote]){
		"database":   to(sqlio.Sink(db, "quotes", sqlio.Upsert[quote]("quotes", "name"), sqlio.WriteOptions{})),
		"ClickHouse": to(clickhouseio.Sink[quote](clickhouseio.Options{URL: "http://localhost:1", Table: "quotes"})),
		"HTTP":       to(httpio.Sink(httpio.SinkOptions[quote]{Name: "quotes", URL: "http://localhost:1"})),
		"NATS":       to(natsio.Sink(natsio.SinkOptions[quote]{Server: natsio.Server{URL: "nats://localhost:1"}, Subject: func(quote) string { return "quotes" }})),
		"files":      to(jsonio.Sink[quote]("quotes", jsonio.WriteOptions{})),
		"folders":    to(jsonio.SinkBy("quotes", byName, jsonio.WriteOptions{})),
	} {
		t.Run(name, func(t *testing.T) {
			writeRow(t, quote{Name: "a", Rate: 1, scratch: 1}, write)
			wantFailure(t, func(t testing.TB) { writeRow(t, quote{Name: "a", Rate: rate(math.NaN())}, write) }, "the job failed", "NaN")
			wantFailure(t, func(t testing.TB) { writeRow(t, quote{Name: "a", cents: 5}, write) }, "the field cents of wholejobs.quote is unexported", `:"-"`)
		})
	}

	toCSV := to(csvio.Sink[quote]("quotes", csvio.WriteOptions{}))
	wantFailure(t, func(t testing.TB) { writeRow(t, quote{cents: 5}, toCSV) }, `csv:"-"`)
}

func TestAKafkaSinkNeedsATopic(t *testing.T) {
	write := to(kafkaio.Sink(kafkaio.WriteOptions{Cluster: noCluster}))
	writeRow(t, kafkaio.Record{Topic: "out"}, write)
	wantFailure(t, func(t testing.TB) { writeRow(t, kafkaio.Record{}, write) }, "neither the record nor WriteOptions has a Topic")
	wantFailure(t, func(t testing.TB) { writeRow(t, kafkaio.Record{Topic: "a b"}, write) }, "invalid topic name")
}

func TestDeadLettersOfAReplacedSinkNeedNoServer(t *testing.T) {
	large := kafkaio.Record{Value: []byte(strings.Repeat("x", 1000))}
	writeRow(t, large, func(c model.PCollection[kafkaio.Record]) {
		var bad transforms.DeadLetters[kafkaio.Record]
		kafkaio.Write(c, kafkaio.WriteOptions{Cluster: noCluster, Topic: "out"}, bad.To(), model.Name("out"))
		transforms.Print(bad.Collection())
	})
	writeRow(t, quote{Name: "a"}, func(c model.PCollection[quote]) {
		var bad transforms.DeadLetters[quote]
		message.Write(c, clickhouseio.Sink[quote](clickhouseio.Options{URL: "http://localhost:1", Table: "quotes"}), bad.To(), model.Name("out"))
		transforms.Print(bad.Collection())
	})
}

func TestJSONRowsAreComparedAsValues(t *testing.T) {
	wantRow := func(t testing.TB, connector, want string) {
		const columns = `(id bigint, at timestamptz, price numeric)`
		build := sqlJob(t, `CREATE TABLE sales `+columns+topic+`CREATE TABLE copies `+columns+connector+`INSERT INTO copies SELECT * FROM sales`)
		streamtest.RunJob(t, build, func(job *streamtest.Job) {
			copies := streamtest.ReplaceSink[string](job, "copies")
			streamtest.ReplaceSource[string](job, "sales").Add(`{"id": 9007199254740993, "at": "2025-01-01T01:00:00Z", "price": 1.50}`)
			job.Checkpoint()
			copies.Want(t, want)
		})
	}
	for _, connector := range []string{topic, database} {
		wantRow(t, connector, `{"price": 1.5, "at": "2025-01-01T01:00:00Z", "id": 9007199254740993}`)
		wantRow(t, connector, `{"id": 9007199254740993, "at": "2025-01-01T01:00:00+00:00", "price": 1.50}`)
	}
	for _, other := range []string{
		`{"id": 9007199254740992, "at": "2025-01-01T01:00:00Z", "price": 1.5}`,
		`{"id": 9007199254740993, "at": "2025-01-01T01:00:00+01:00", "price": 1.5}`,
		`{"id": "9007199254740993", "at": "2025-01-01T01:00:00Z", "price": 1.5}`,
	} {
		wantFailure(t, func(t testing.TB) { wantRow(t, database, other) }, "does not have the expected rows")
	}

	copyTopic(t, kafkaio.WriteOptions{}, func(job *streamtest.Job, in *streamtest.RawSource, out *streamtest.Sink[kafkaio.Record]) {
		in.Send(0, `{"a": 1, "b": 2}`)
		job.Checkpoint()
		out.Want(t, kafkaio.Record{Topic: "in", Value: []byte(`{"b":2,"a":1}`)})
	})
}

func TestARejectedRequestIsOmitted(t *testing.T) {
	rejected := 0
	options := httpio.SinkOptions[quote]{Name: "quotes", URL: "http://localhost:1", OnReject: func(quote, error) error { rejected++; return nil }}
	build := func(p *model.Pipeline) error {
		to(httpio.Sink(options))(transforms.Create(p, quote{Name: "a"}, quote{Rate: rate(math.Inf(1))}))
		return nil
	}
	streamtest.RunJob(t, build, func(job *streamtest.Job) {
		out := streamtest.ReplaceSink[quote](job, "out")
		job.End()
		out.Want(t, quote{Name: "a"})
	}, streamtest.SkipChecks("the test counts the calls of OnReject"))
	if rejected != 1 {
		t.Errorf("OnReject had %d calls, want 1", rejected)
	}
}
