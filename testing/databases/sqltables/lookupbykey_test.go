package sqltables_test

import (
	"fmt"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/millrace/millrace/internal/testutil/sqljob"
)

const (
	byKey        = ", lookup = 'by_key'"
	polledStream = ", key = 'n', poll_column = 'n', poll_every = '50 ms', poll_delay = '0'"
)

// A keyCase joins a stream and a table whose keys have the given types. The stream's table stores its keys as texts.
type keyCase struct {
	// drivers is "" for all.
	drivers                       string
	stored, declared, streamedAs  string
	tableKeys, streamKeys, result string
}

var keyCases = []keyCase{
	{"", "int", "int", "bigint", "1|2|2", "2|1|3|9000000000|2", "1:2 1:3 2:1 5:2 5:3"},
	{"", "int", "int", "numeric", "1|2", "1.0|1.5|1e30", "1:1"},
	{"", "bigint", "text", "text", "7|8", "7|007|x|8 ", "1:1"},
	{"", "decimal(30,2)", "numeric", "numeric", "1.50|2", "1.5|2.00|1.504|1e70", "1:1 2:2"},
	{"", "varchar(30)", "varchar(30)", "text", `a|A|a |é|'); DROP TABLE t; --|?`, `a|A|e|'); DROP TABLE t; --|%|a `, "1:1 2:2 4:5 6:3"},
	{"sqlite", "text COLLATE NOCASE", "text", "text", "a|A|b", "a|B", "1:1"},
	{"pgx mysql", "char(4)", "text", "text", "a|b", "a|b ", "1:1"},
	{"pgx mysql", "char(4)", "char(4)", "char(4)", "a|b", "a|b ", "1:1 2:2"},
	{"pgx mysql", "date", "date", "date", "2026-01-02", "2026-01-02|2026-01-03", "1:1"},
	{"pgx", "timestamp", "timestamp", "timestamp", "2026-01-02 03:04:05.5", "2026-01-02 03:04:05.5|2026-01-02 03:04:05", "1:1"},
	{"mysql", "datetime(6)", "timestamp", "timestamp", "2026-01-02 03:04:05.5", "2026-01-02 03:04:05.5|2026-01-02 03:04:05", "1:1"},
	{"pgx", "timestamptz", "timestamptz", "timestamptz", "2026-01-02 03:00:00+01", "2026-01-02 02:00:00Z|2026-01-02 03:00:00Z", "1:1"},
	{"pgx", "uuid", "text", "text", "a0eebc99-9c0b-4ef8-bb6d-6bb9bd380a11", "a0eebc99-9c0b-4ef8-bb6d-6bb9bd380a11|A0EEBC99-9C0B-4EF8-BB6D-6BB9BD380A11|x", "1:1"},
	{"pgx mysql", "boolean", "boolean", "boolean", "1|0", "false", "1:2"},
	{"mysql", "bigint unsigned", "numeric", "numeric", "18446744073709551615|18446744073709551614", "18446744073709551615|-1", "1:1"},
}

// insertNumbered inserts the texts between bars with their numbers, and then a NULL. It returns the number of rows.
func (d *database) insertNumbered(table, texts string) int {
	list := strings.Split(texts, "|")
	for i, text := range list {
		d.exec(fmt.Sprintf("INSERT INTO %s VALUES (%d, '%s')", table, i+1, strings.ReplaceAll(text, "'", "''")))
	}
	d.exec(fmt.Sprintf("INSERT INTO %s VALUES (%d, NULL)", table, len(list)+1))
	return len(list) + 1
}

func TestBothKindsOfLookupCompareKeysAlike(t *testing.T) {
	onEachDatabase(t, func(t *testing.T, d *database) {
		for _, c := range keyCases {
			if c.drivers != "" && !strings.Contains(c.drivers, d.driver) {
				continue
			}
			t.Logf("%s as %s with %s", c.stored, c.declared, c.streamedAs)
			d.exec(`CREATE TABLE "t; x" (id int, "k; y" `+c.stored+")", "CREATE TABLE s (n int PRIMARY KEY, k text)")
			d.insertNumbered(`"t; x"`, c.tableKeys)
			rows := d.insertNumbered("s", c.streamKeys)

			kinds := []string{"whole_table", "by_key"}
			script := d.table("s", "n int, k "+c.streamedAs, polledStream)
			for _, kind := range kinds {
				d.exec("CREATE TABLE " + kind + " (n int, pair text)")
				script += d.table("t_"+kind, `id int, "k; y" `+c.declared, ", table = 't; x', lookup = '"+kind+"'") + d.table(kind, "n int, pair text", "")
				script += fmt.Sprintf(`INSERT INTO %s SELECT n, n::text || ':' || id::text FROM s LEFT JOIN t_%[1]s FOR SYSTEM_TIME AS OF now() t ON t."k; y" = s.k;`, kind)
			}
			job := sqljob.Serve(t, script, t.TempDir())
			for _, kind := range kinds {
				job.Await(fmt.Sprint(rows), d.text("SELECT count(DISTINCT n) FROM "+kind))
				sqljob.Equal(t, d.text("SELECT pair FROM "+kind+" WHERE pair IS NOT NULL ORDER BY pair")(), c.result)
			}
			job.Kill()
			d.exec(`DROP TABLE "t; x"`, "DROP TABLE s", "DROP TABLE whole_table", "DROP TABLE by_key", "DROP TABLE millrace_commits")
		}
	})
}

func TestALookupByACompositeKeyWithOtherConditions(t *testing.T) {
	onEachDatabase(t, func(t *testing.T, d *database) {
		d.exec("CREATE TABLE prices (shop varchar(9), item int, size int, cents int)",
			"INSERT INTO prices VALUES ('a', 1, NULL, 10), ('a', 1, NULL, 11), ('a', 1, 5, 12), ('a', 2, NULL, 20), ('b', 1, NULL, 30), ('b', 2, NULL, 0), (NULL, 1, NULL, 40)",
			"CREATE TABLE sales (n int PRIMARY KEY, shop varchar(9), item int, size int)",
			"INSERT INTO sales VALUES (1, 'a', 1, NULL), (2, 'b', 2, NULL), (3, NULL, 1, NULL), (4, 'a', 1, 5), (5, 'b', 1, NULL), (6, 'a', 2, NULL)",
			"CREATE TABLE priced (n int, cents int)")
		script := func(maxRows string) string {
			return d.table("prices", "shop text, item int, size int, cents int, doubled AS 2 * cents", byKey+", lookup_max_rows = "+maxRows) +
				d.table("sales", "n int, shop text, item int, size int", polledStream) + d.table("priced", "n int, cents int", "") +
				`INSERT INTO priced SELECT n, doubled FROM sales s JOIN prices FOR SYSTEM_TIME AS OF now() p
				ON p.item = s.item AND p.shop = s.shop AND p.size IS NOT DISTINCT FROM s.size AND cents > n`
		}
		dir := t.TempDir()
		sqljob.Serve(t, script("2"), dir, "-restart=none").Fails("one key has more than 2 rows; raise the option lookup_max_rows")

		// The keys have more than three rows together, so they are queried in parts.
		sqljob.Serve(t, script("3"), dir).Await("20 22 24 60 40", d.text("SELECT cents FROM priced ORDER BY n, cents"))
	})
}

func TestALookupByKeyRefusesWhatItCannotAnswer(t *testing.T) {
	d := newSQLite(t)
	d.exec("CREATE TABLE t (k text, x real)", "CREATE TABLE s (n int PRIMARY KEY)", "INSERT INTO s VALUES (7)")
	tables := d.table("t", "k int, x double precision", byKey) + d.table("s", "n int", polledStream)
	const join = " JOIN t FOR SYSTEM_TIME AS OF now() ON "
	for query, want := range map[string]string{
		"s" + join + "k = n":                               "cannot look up column k as integer",
		"s" + join + "k + 1 = n":                           "compares one of its stored columns with the stream by =",
		"s" + join + "x = n":                               "cannot be looked up by column x",
		"(SELECT count(*) AS n FROM s) c" + join + "k = n": "needs an append-only stream",
	} {
		sqljob.Start(t, tables+"SELECT k FROM "+query).Fails(want)
	}
	sqljob.Start(t, d.table("t", "k int", ", lookup_cache_mb = 1")+"SELECT 1").Fails("without lookup = 'by_key'")
}

func TestALookupByKeyWaitsForItsDatabase(t *testing.T) {
	user := newQuickUser(t)
	d := newPostgres(t)
	d.exec("CREATE TABLE prices (item int PRIMARY KEY, cents int)", "INSERT INTO prices VALUES (1, 10), (2, 20), (3, 30)",
		"CREATE TABLE sales (n int PRIMARY KEY)", "INSERT INTO sales VALUES (1)", "CREATE TABLE priced (cents int)", "CREATE TABLE copied (n int)",
		"ALTER USER "+user.Username()+" NOSUPERUSER", "GRANT pg_read_all_data TO "+user.Username())

	// Only the lookup connects as this user.
	u, err := url.Parse(os.Getenv("DB"))
	sqljob.Must(t, err)
	u.User = user
	t.Setenv("PRICES", u.String())
	limitConnections := func(n int) {
		d.exec(fmt.Sprint("ALTER USER ", user.Username(), " CONNECTION LIMIT ", n),
			"SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE usename = '"+user.Username()+"'")
	}
	script := strings.Replace(d.table("prices", "item int, cents int", byKey), "'DB'", "'PRICES'", 1) +
		d.table("sales", "n int", polledStream) + d.table("priced", "cents int", "") + d.table("copied", "n int", "") +
		"INSERT INTO copied SELECT n FROM sales;" +
		"INSERT INTO priced SELECT coalesce(cents, -1) FROM sales LEFT JOIN prices FOR SYSTEM_TIME AS OF now() ON item = n"
	priced := d.text("SELECT cents FROM priced ORDER BY cents")

	dir := t.TempDir()
	job := sqljob.Serve(t, script, dir)
	job.Await("10", priced)
	limitConnections(0)
	d.exec("INSERT INTO sales VALUES (2)")
	job.AwaitOutput("too many connections")
	limitConnections(-1)
	job.Await("10 20", priced)

	// The copy shows that a checkpoint has the pending sale, which an edit must not drop.
	limitConnections(0)
	d.exec("INSERT INTO sales VALUES (3)")
	job.Await("3", d.text("SELECT max(n) FROM copied"))
	job.Kill()
	limitConnections(-1)
	edited := strings.Replace(script, "coalesce(cents, -1)", "coalesce(cents, -n)", 1)
	sqljob.Serve(t, edited, dir, "-allow-dropped-state").Fails("wait for a query of the table")
	sqljob.Serve(t, script, dir).Await("10 20 30", priced)
}

func TestALookupByKeyFollowsAMigrationOfItsKey(t *testing.T) {
	d := newPostgres(t)
	d.exec("CREATE TABLE prices (item int, cents int)", "INSERT INTO prices VALUES (1, 10)",
		"CREATE TABLE sales (n int PRIMARY KEY, item text)", "INSERT INTO sales VALUES (1, '1')", "CREATE TABLE priced (cents int)")
	job := sqljob.Serve(t, d.table("prices", "item text, cents int", byKey)+d.table("sales", "n int, item text", polledStream)+d.table("priced", "cents int", "")+
		"INSERT INTO priced SELECT coalesce(cents, -1) FROM sales LEFT JOIN prices FOR SYSTEM_TIME AS OF now() USING (item)", t.TempDir())
	priced := d.text("SELECT cents FROM priced ORDER BY cents")
	job.Await("10", priced)
	d.exec("ALTER TABLE prices ALTER item TYPE text", "INSERT INTO prices VALUES ('tea', 20)", "INSERT INTO sales VALUES (2, 'tea')")
	job.Await("10 20", priced)
}

func TestLookupsByKeySurviveRestartsAndAnEdit(t *testing.T) {
	for _, runner := range []string{"direct", "kafka"} {
		t.Run(runner, func(t *testing.T) {
			s := newPricedShop(t)
			s.lookupOptions = byKey
			flags := stateDirFlags(t.TempDir())
			if runner == "kafka" {
				flags = appFlags(newFakeBroker(t), "app")
			}
			s.live(os.Args[0], flags...).Stop()
			s.sinks = []string{"doubled", "priced"}
			s.live(os.Args[0], flags...).Stop()
		})
	}
}

func TestAnEditAddsASecondLookupOfAWholeTable(t *testing.T) {
	s := newPricedShop(t)
	flags := stateDirFlags(t.TempDir())
	s.live(os.Args[0], flags...).Stop()
	s.sinks = []string{"doubled", "priced"}
	s.live(os.Args[0], flags...).Stop()

	s = newPricedShop(t)
	flags = slices.Clip(appFlags(newFakeBroker(t), "app"))
	s.live(os.Args[0], flags...).Stop()
	upgrade := t.TempDir()
	sqljob.Run(t, s.script(), append(flags, "-prepare-upgrade", upgrade)...)
	s.sinks = []string{"doubled", "priced"}
	sqljob.Run(t, s.script(), append(flags, "-complete-upgrade", upgrade)...)
	s.live(os.Args[0], flags...).Stop()
}

// The sample has a checkpoint in which the sales of items 1 to 3 wait for their query. It must never be regenerated.
func TestStoredPendingLookupsResume(t *testing.T) {
	dir := t.TempDir()
	sqljob.Must(t, os.CopyFS(dir, os.DirFS("testdata/pendinglookups")))
	d := connect(t, "sqlite", "file:"+filepath.Join(dir, "db")+"?_pragma=busy_timeout(30000)&_pragma=journal_mode(wal)&_txlock=immediate")
	d.exec("CREATE TABLE prices (item int, cents int)", "INSERT INTO prices VALUES (1, 10), (3, 30)", "DELETE FROM sales")
	script, err := os.ReadFile(filepath.Join(dir, "job.sql"))
	sqljob.Must(t, err)
	sqljob.Serve(t, string(script), filepath.Join(dir, "state")).Await("10 -1 30", d.text("SELECT cents FROM priced ORDER BY n"))
}
