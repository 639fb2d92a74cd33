// Package sqltables_test tests the SQL connectors 'database' and 'postgres-cdc' through the command line.
package sqltables_test

import (
	"crypto/hmac"
	"crypto/rand"
	"crypto/sha256"
	"database/sql"
	"encoding/base64"
	"fmt"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/go-sql-driver/mysql"
	_ "github.com/jackc/pgx/v5/stdlib"
	_ "modernc.org/sqlite"

	"github.com/millrace/millrace/internal/testutil/sqljob"
	"github.com/millrace/millrace/io/tables/dbtable"
	"github.com/millrace/millrace/io/tables/filetable"
	"github.com/millrace/millrace/io/tables/pgtable"
	"github.com/millrace/millrace/streamsql/sqlcommand"
)

func TestMain(m *testing.M) {
	sqljob.Main(m, func() { sqlcommand.Main(dbtable.Connector(), pgtable.Connector(), filetable.Connector()) })
}

// A database is private to one test. Its URL is in the variable DB.
type database struct {
	*sql.DB
	t                    testing.TB
	driver, name, secret string
}

func connect(t testing.TB, driver, dsn string) *database {
	db, err := sql.Open(driver, dsn)
	sqljob.Must(t, err)
	t.Cleanup(func() { db.Close() })
	t.Setenv("DB", dsn)
	return &database{DB: db, t: t, driver: driver, secret: dsn}
}

func newSQLite(t testing.TB) *database {
	return connect(t, "sqlite", "file:"+filepath.Join(t.TempDir(), "db")+"?_pragma=busy_timeout(30000)&_pragma=journal_mode(wal)&_txlock=immediate")
}

func newPostgres(t testing.TB) *database {
	if os.Getenv("MILLRACE_POSTGRES") == "" {
		t.Skip("enable with: eval $(go run ./testing/services/postgres up)")
	}
	u, err := url.Parse(os.Getenv("MILLRACE_POSTGRES"))
	sqljob.Must(t, err)
	server, name := connect(t, "pgx", u.String()), "sql_"+strings.ToLower(rand.Text())
	server.exec("CREATE DATABASE " + name)
	t.Cleanup(func() {
		for range 100 { // until the server has noticed that the job has ended
			if _, err := server.Exec("SELECT pg_drop_replication_slot(slot_name) FROM pg_replication_slots WHERE database = $1", name); err == nil {
				break
			}
			time.Sleep(50 * time.Millisecond)
		}
		server.exec("DROP DATABASE " + name + " WITH (FORCE)")
	})
	u.Path = name
	d := connect(t, "pgx", u.String())
	d.name = name
	d.secret, _ = u.User.Password()
	return d
}

// newQuickUser returns a PostgreSQL superuser whose random password is hashed only once. The default of 4096 iterations
// takes a quarter of a short job's CPU time.
func newQuickUser(t testing.TB) *url.Userinfo {
	sign := func(key []byte, text string) []byte {
		mac := hmac.New(sha256.New, key)
		mac.Write([]byte(text))
		return mac.Sum(nil)
	}
	d := newPostgres(t)
	password := rand.Text()
	salted := sign([]byte(password), d.name+"\x00\x00\x00\x01")
	storedKey := sha256.Sum256(sign(salted, "Client Key"))
	encode := base64.StdEncoding.EncodeToString
	d.exec(fmt.Sprintf("CREATE USER %s SUPERUSER PASSWORD 'SCRAM-SHA-256$1:%s$%s:%s'", d.name, encode([]byte(d.name)), encode(storedKey[:]), encode(sign(salted, "Server Key"))))
	t.Cleanup(func() { d.exec("DROP USER " + d.name) })
	return url.UserPassword(d.name, password)
}

// newMySQL returns a database of MySQL or MariaDB. The job has the driver's default settings, besides the given ones.
func newMySQL(t *testing.T, settings string) *database {
	if os.Getenv("MILLRACE_MYSQL") == "" {
		t.Skip(`enable with: eval "$(../servers.sh mariadb-up /tmp/mariadb 23306)"`)
	}
	config, err := mysql.ParseDSN(os.Getenv("MILLRACE_MYSQL"))
	sqljob.Must(t, err)
	server := connect(t, "mysql", config.FormatDSN())
	config.DBName = "sql_" + strings.ToLower(rand.Text())
	server.exec("CREATE DATABASE " + config.DBName)
	t.Cleanup(func() { server.exec("DROP DATABASE " + config.DBName) })
	d := connect(t, "mysql", config.FormatDSN()+"?sql_mode=ANSI")
	t.Setenv("DB", config.FormatDSN()+settings)
	d.secret = config.Passwd
	return d
}

func onEachDatabase(t *testing.T, test func(*testing.T, *database)) {
	t.Run("SQLite", func(t *testing.T) { test(t, newSQLite(t)) })
	t.Run("PostgreSQL", func(t *testing.T) { test(t, newPostgres(t)) })
	t.Run("MySQL", func(t *testing.T) { test(t, newMySQL(t, "")) })
	t.Run("MySQL with parseTime", func(t *testing.T) { test(t, newMySQL(t, "?parseTime=true&loc=Asia%2FTokyo")) })
}

func (d *database) exec(statements ...string) {
	d.t.Helper()
	for _, s := range statements {
		_, err := d.Exec(s)
		sqljob.Must(d.t, err)
	}
}

// text returns a function that runs a query with one column, and joins its rows.
func (d *database) text(query string) func() string {
	return func() string {
		rows, err := d.Query(query)
		sqljob.Must(d.t, err)
		defer rows.Close()
		var list []string
		for rows.Next() {
			list = append(list, "")
			sqljob.Must(d.t, rows.Scan(&list[len(list)-1]))
		}
		sqljob.Must(d.t, rows.Err())
		return strings.Join(list, " ")
	}
}

func (d *database) table(name, columns, options string) string {
	return fmt.Sprintf("CREATE TABLE %s (%s) WITH (connector = 'database', driver = '%s', url = env('DB')%s);\n", name, columns, d.driver, options)
}

func TestEachTypeIsWrittenAndRead(t *testing.T) {
	onEachDatabase(t, func(t *testing.T, d *database) {
		const columns = `id bigint, "a ""b""; --" text, ok boolean, price numeric(6,2), r real, x double precision, day date, at timestamp, tz timestamptz, span interval, doc jsonb, list text[]`
		const values = `VALUES (1, '''); DROP TABLE x; --', true, 1.5, 0.1::real, 1e-7::double precision, DATE '2026-01-02', TIMESTAMP '2026-01-02 03:04:05.678901',
			TIMESTAMPTZ '2026-07-02 03:04:05.5', INTERVAL '1 day 2 hours', '{"a": [1]}'::jsonb, ARRAY['x y', NULL]),
			(2, '', NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL)`
		types := map[string][]string{
			"sqlite": {"text[]", "text"},
			"mysql":  {"text[]", "text", "timestamptz", "timestamp(6) NULL", "timestamp", "datetime(6)", "interval", "text", "jsonb", "json", "real", "float"},
		}
		d.exec(`CREATE TABLE "All Types" (` + strings.NewReplacer(types[d.driver]...).Replace(columns) + ")")
		const zone = "SET timezone = 'Europe/Berlin';"
		table := zone + d.table("t", columns, `, table = 'All Types', key = 'id'`)
		sqljob.Run(t, table+"INSERT INTO t "+values)
		want := sqljob.Run(t, zone+"CREATE VIEW v AS "+values+"; SELECT * FROM v ORDER BY 1")
		_, want, _ = strings.Cut(strings.Replace(want, ",1.5,", ",1.50,", 1), "\n")
		_, got, _ := strings.Cut(sqljob.Run(t, table+"SELECT * FROM t ORDER BY id"), "\n")
		sqljob.Equal(t, got, want)

		local := zone + d.table("t", "at timestamptz", `, table = 'All Types', key = 'id'`)
		sqljob.Equal(t, sqljob.Run(t, local+"SELECT max(at) FROM t"), "max\n2026-01-02 03:04:05.678901+01\n")
		for columns, want := range map[string]string{
			"id int, prise numeric": `"prise"`, "id int, price int": "column price:", "id int, ok boolean NOT NULL": "column ok is NULL", "id int, tz timestamp": "column tz:",
		} {
			if want == "column tz:" && d.driver == "mysql" { // its times have no offset
				continue
			}
			job := sqljob.Start(t, d.table("t", columns, `, table = 'All Types', key = 'id'`)+"SELECT * FROM t")
			job.Wait()
			sqljob.Contains(t, strings.ReplaceAll(job.Fails().Output(), `\"`, `"`), want)
		}
	})
}

func TestAColumnWithoutAnOffsetHasTheTimeZoneOfTheScript(t *testing.T) {
	onEachDatabase(t, func(t *testing.T, d *database) {
		d.exec("CREATE TABLE t (id int PRIMARY KEY, at timestamp)")
		table := "SET timezone = 'Europe/Berlin';" + d.table("t", "id int PRIMARY KEY, at timestamptz", "")
		sqljob.Run(t, table+"INSERT INTO t VALUES (1, '2026-07-02 10:00:00Z'::timestamptz)")
		sqljob.Equal(t, sqljob.Run(t, table+"SELECT at FROM t"), "at\n2026-07-02 12:00:00+02\n")
	})
}

func TestAnAmbiguousLocalTimeStopsTheJobUntilItIsSettled(t *testing.T) {
	for _, option := range []string{", allow_ambiguous_times = true", ""} {
		d, dir := newPostgres(t), t.TempDir()
		orders := d.createOrders()
		d.exec("CREATE TABLE times (id int PRIMARY KEY, at timestamp)")
		script := func(options string) string {
			return "SET timezone = 'Europe/Berlin';" + orders + d.table("times", "id int PRIMARY KEY, at timestamptz", options) +
				"INSERT INTO times SELECT id, '2026-10-25 00:30:00Z'::timestamptz FROM orders"
		}
		sqljob.Serve(t, script(""), dir).Fails("2026-10-25 02:30:00 occurs twice", "allow_ambiguous_times = true")
		if option == "" {
			d.exec("ALTER TABLE times ALTER at TYPE timestamptz")
		}
		runUntil(t, script(option), dir, "3", d.text("SELECT count(at) FROM times"))
	}
}

func TestInsertWritesOnlyTheListedColumns(t *testing.T) {
	onEachDatabase(t, func(t *testing.T, d *database) {
		d.exec("CREATE TABLE s (shop int PRIMARY KEY, note varchar(9) NOT NULL DEFAULT 'new', cents int)", "INSERT INTO s VALUES (1, 'kept', 5), (2, 'too', 5)")
		table := d.table("s", "shop int PRIMARY KEY, note text NOT NULL, cents int", "")
		sqljob.Run(t, table+"INSERT INTO s (CENTS, shop) VALUES (10, 1), (NULL, 2), (30, 3)")
		sqljob.Equal(t, sqljob.Run(t, table+"SELECT * FROM s ORDER BY shop"), "shop,note,cents\n1,kept,10\n2,too,\n3,new,30\n")
	})
}

func TestAnIdleTableDoesNotHoldTheWatermark(t *testing.T) {
	onEachDatabase(t, func(t *testing.T, d *database) {
		d.exec("CREATE TABLE busy (id int PRIMARY KEY, at timestamp)", "CREATE TABLE idle (id int PRIMARY KEY, at timestamp)", "CREATE TABLE counts (n int)",
			"INSERT INTO busy VALUES (1, '2026-01-01 12:00:00'), (2, '2026-01-01 12:01:30')")
		const columns, poll = "at timestamp, WATERMARK FOR at AS at", ", poll_column = 'id', poll_every = '50 ms', poll_delay = '0', assume_no_deletes = true"
		sqljob.Serve(t, d.table("busy", columns, poll)+d.table("idle", columns, poll+", idle_timeout = '200 ms'")+d.table("counts", "n int", "")+
			`CREATE VIEW v AS SELECT * FROM busy UNION ALL SELECT * FROM idle;
			INSERT INTO counts SELECT count(*) FROM TUMBLE(v, at, INTERVAL '1' MINUTE) GROUP BY window_start`, t.TempDir()).Await("1", d.text("SELECT n FROM counts"))
	})
}

func TestATableIsReadInAnyOrderOfEventTimes(t *testing.T) {
	d := newSQLite(t)
	d.exec("CREATE TABLE t (id int PRIMARY KEY, at text)", "INSERT INTO t VALUES (1, '2026-01-02'), (2, '2026-01-09'), (3, '2026-01-01 23:00:00.5 -0500 EST')")
	table := d.table("t", "at timestamptz, WATERMARK FOR at AS at", ", key = 'id'")
	got := sqljob.Run(t, table+"SELECT count(*) FROM TUMBLE(t, at, INTERVAL '1' DAY) GROUP BY window_start ORDER BY 1", "-source-batch=1")
	sqljob.Equal(t, got, "count\n1\n2\n")
}

func TestAPolledTableIsMirrored(t *testing.T) {
	onEachDatabase(t, func(t *testing.T, d *database) {
		d.exec("CREATE TABLE orders (id int PRIMARY KEY, shop text, n int, version int)", "CREATE TABLE totals (shop varchar(9) PRIMARY KEY, n int)",
			"INSERT INTO orders VALUES (1, 'a', 1, 1), (2, 'b', 2, 2)")
		input, dir := d.table("orders", "id int PRIMARY KEY, shop text, n int", ", poll_column = 'version', poll_every = '50 ms', poll_delay = '0', assume_no_deletes = true"), t.TempDir()
		const insert = "INSERT INTO totals SELECT shop, sum(n) FROM orders GROUP BY shop"
		sqljob.Start(t, input+d.table("totals", "shop text, n int", "")+insert).Fails("the result is updating", "declare its PRIMARY KEY")
		script, totals := input+d.table("totals", "shop text PRIMARY KEY, n int", "")+insert, d.text("SELECT shop || n FROM totals ORDER BY 1")
		sqljob.Lacks(t, sqljob.Run(t, script, "-explain"), d.secret)
		job := sqljob.Serve(t, script, dir)
		job.Await("a1 b2", totals)
		job.StopAndCheckSecret(d.secret, dir)
		d.exec("UPDATE orders SET shop = 'a', version = 3 WHERE id = 2")
		sqljob.Serve(t, script, dir).Await("a3", totals)
	})
}

func TestATemporalJoinWithAPolledTableNeedsItsTimes(t *testing.T) {
	onEachDatabase(t, func(t *testing.T, d *database) {
		d.exec("CREATE TABLE rates (id int PRIMARY KEY, rate int, seconds int)", "INSERT INTO rates VALUES (1, 7, 100)",
			"CREATE TABLE payments (id int PRIMARY KEY, rate_id int, seconds int)", "INSERT INTO payments VALUES (1, 1, 200)",
			"CREATE TABLE converted (id int PRIMARY KEY, rate int)")
		const (
			polled    = ", poll_column = 'seconds', poll_every = '50 ms', poll_delay = '0', assume_no_deletes = true"
			watermark = ", at AS to_timestamp(seconds), WATERMARK FOR at AS at"
			following = ", follow_clock = '1 second'"
		)
		rest := d.table("payments", "id int, rate_id int, seconds int"+watermark, ", key = 'id'"+polled+following) +
			d.table("converted", "id int PRIMARY KEY, rate int", "") +
			"INSERT INTO converted SELECT p.id, r.rate FROM payments p JOIN rates FOR SYSTEM_TIME AS OF p.at r ON r.id = p.rate_id"

		sqljob.Start(t, d.table("rates", "id int PRIMARY KEY, rate int", polled)+rest).Fails("have no times", "declare WATERMARK", "follow_clock")
		timed := d.table("rates", "id int PRIMARY KEY, rate int, seconds int"+watermark, polled+following)
		sqljob.Serve(t, timed+rest, t.TempDir()).Await("7", d.text("SELECT rate FROM converted"))
	})
}

func TestAnAppendOnlyResultReplacesTheRowsOfItsKeys(t *testing.T) {
	onEachDatabase(t, func(t *testing.T, d *database) {
		d.exec("CREATE TABLE t (id int PRIMARY KEY, v text)", "INSERT INTO t VALUES (1, 'a'), (2, 'b')")
		sqljob.Run(t, d.table("t", "id int PRIMARY KEY, v text", "")+"INSERT INTO t VALUES (2, 'c'), (3, 'd')")
		sqljob.Equal(t, d.text("SELECT v FROM t ORDER BY id")(), "a c d")
	})
}

func TestErrorsHaveNoPassword(t *testing.T) {
	const secret = "hunter2hunter2"
	d, sockets := &database{driver: "pgx"}, t.TempDir()
	for _, dsn := range []string{
		"postgres://u:" + secret + "%zz@/db?host=" + sockets,
		"host=" + sockets + " password = '" + secret,
		"postgres:///db?host=" + sockets + "&password=" + secret,
	} {
		t.Setenv("DB", dsn)
		sqljob.Lacks(t, sqljob.Start(t, d.table("t", "id int PRIMARY KEY", "")+"SELECT * FROM t").Fails("sqlio").Output(), secret)
		sqljob.Lacks(t, sqljob.Start(t, d.cdc("id int PRIMARY KEY")+"SELECT * FROM items").Fails("pgio").Output(), secret)
	}
	d.driver = "pg"
	sqljob.Start(t, d.table("t", "id int PRIMARY KEY", "")+"SELECT * FROM t").Fails("no database driver", "did you mean pgx?")
}
