package wholejobs

import (
	"testing"
	"time"

	"github.com/millrace/millrace/io/tables/dbtable"
	"github.com/millrace/millrace/io/tables/filetable"
	"github.com/millrace/millrace/io/tables/httptable"
	"github.com/millrace/millrace/io/tables/kafkatable"
	"github.com/millrace/millrace/io/tables/pgtable"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/streamsql"
	"github.com/millrace/millrace/testing/streamtest"
)

const (
	topic    = ` WITH (connector = 'kafka', brokers = 'localhost:1', topic = 't');`
	database = ` WITH (connector = 'database', driver = 'pgx', url = env('SHOP_URL'));`
	captured = ` WITH (connector = 'postgres-cdc', url = env('SHOP_URL'));`
)

func sqlJob(t testing.TB, script string) func(*model.Pipeline) error {
	t.Setenv("SHOP_URL", "postgres://localhost:1")
	build := func(p *model.Pipeline) error {
		streamsql.Script(p, script, kafkatable.Connector(), dbtable.Connector(), pgtable.Connector(), filetable.Connector(), httptable.Connector())
		return nil
	}
	return build
}

func TestSQLWindowsOnEachConnector(t *testing.T) {
	for name, c := range map[string]struct{ from, to string }{
		"kafka to database": {topic, database},
		"http to kafka":     {` WITH (connector = 'http', listen = 'localhost:1');`, topic},
		"file to file":      {` WITH (connector = 'file', path = 'in.jsonl');`, ` WITH (connector = 'file', path = 'out.csv');`},
	} {
		script := `CREATE TABLE sales (shop text, hour timestamptz, cents bigint, WATERMARK FOR hour AS hour - interval '1 second')` + c.from + `
			CREATE TABLE totals (shop text, hour timestamptz, cents bigint)` + c.to + `
			INSERT INTO totals SELECT shop, window_start, sum(cents) FROM TUMBLE(sales, hour, interval '1 hour') GROUP BY shop, window_start, window_end;`

		t.Run(name, func(t *testing.T) {
			streamtest.RunJob(t, sqlJob(t, script), func(job *streamtest.Job) {
				totals := streamtest.ReplaceSink[Total](job, "totals")
				sales := streamtest.ReplaceSource[Total](job, "sales")
				sales.Add(Total{"north", hour(1), 5}, Total{"north", hour(1), 2}, Total{"south", hour(3), 1})
				job.Checkpoint()
				totals.Want(t, Total{"north", hour(1), 7})
			}, streamtest.CheckVariations())

			streamtest.RunJob(t, sqlJob(t, script), func(job *streamtest.Job) {
				totals := streamtest.ReplaceSink[Total](job, "totals")
				sales := streamtest.ReplaceRawSource(job, "sales", 1)
				sales.Send(0, `{"shop": "north", "hour": "2025-01-01T01:30:00Z", "cents": 5}`)
				job.End()
				totals.Want(t, Total{"north", hour(1), 5})
			}, streamtest.CheckVariations())
		})
	}
}

const shopTables = `CREATE TABLE sales (id int PRIMARY KEY, shop text, cents bigint, fee bigint)` + captured + `
	CREATE TABLE shops (shop text PRIMARY KEY, region text)` + captured + `
	CREATE TABLE totals (name text PRIMARY KEY, cents bigint)` + database

func TestEditsOfAQueryOnCapturedTables(t *testing.T) {
	version := func(query string) func(*model.Pipeline) error {
		return sqlJob(t, shopTables+"INSERT INTO totals "+query)
	}
	streamtest.RunJob(t, version("SELECT shop, sum(cents) FROM sales GROUP BY shop"), func(job *streamtest.Job) {
		sales := streamtest.ReplaceSource[string](job, "sales")
		totals := streamtest.ReplaceSink[string](job, "totals")
		sales.Add(`{"id": 1, "shop": "a", "cents": 5, "fee": 1}`, `{"id": 2, "shop": "a", "cents": 2, "fee": 1}`, `{"id": 3, "shop": "b", "cents": 1}`)
		job.Elapse(time.Minute)
		sales.Delete(`{"id": 3}`)
		job.Checkpoint()
		totals.Want(t, `{"name":"a","cents":7}`)

		job.Upgrade(version("SELECT shop, max(cents) FROM sales GROUP BY shop"))
		job.Checkpoint()
		totals.Want(t, `{"name":"a","cents":5}`)

		job.Upgrade(version("SELECT shop, sum(cents + fee) FROM sales GROUP BY shop"))
		job.Checkpoint()
		totals.Want(t, `{"name":"a","cents":9}`)

		shops := streamtest.ReplaceSource[string](job, "shops")
		job.Upgrade(version("SELECT region, sum(cents) FROM sales JOIN shops USING (shop) GROUP BY region"))
		shops.Add(`{"shop": "a", "region": "north"}`)
		job.Checkpoint()
		totals.Want(t, `{"name":"north","cents":7}`)
	}, streamtest.CheckVariations())
}

func TestSQLTakesNoColumnsFromAServer(t *testing.T) {
	build := sqlJob(t, "CREATE TABLE sales"+captured+"CREATE TABLE copies"+database+"INSERT INTO copies SELECT * FROM sales")
	script := func(job *streamtest.Job) {
		copies := streamtest.ReplaceSink[string](job, "copies")
		streamtest.ReplaceSource[string](job, "sales").Add(`{"id": 1, "cents": 5}`, `{"id": 1}`)
		job.Checkpoint()
		copies.Want(t, `{"id":1,"cents":null}`)
	}
	wantFailure(t, func(t testing.TB) { streamtest.RunJob(t, build, script) }, "table sales takes its columns from a server", "ServerColumns")

	columns := streamtest.ServerColumns("sales", "id int PRIMARY KEY, cents bigint")
	streamtest.RunJob(t, build, script, columns, streamtest.ServerColumns("copies", "id int, cents bigint, PRIMARY KEY (id)"))
}
