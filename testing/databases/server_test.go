package databases_test

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"errors"
	"fmt"
	"net/netip"
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/millrace/millrace/internal/sinkcontract/rejection"
	"github.com/millrace/millrace/internal/testutil/rowstore"
	"github.com/millrace/millrace/io/sqlio"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/sink"
)

// This file tests what only the server knows: the types of its columns, its policies, and the meaning of its errors.

func openSink[T any](t *testing.T, s sink.Sink[T]) (sink.Writer[T], error) {
	return s.Open(t.Context(), sink.Shard{Of: 1, Owner: "0123456789abcdef"})
}

func TestACommitOfOneRowFollowsAMigration(t *testing.T) {
	type row struct {
		ID   int
		Code float64
	}
	everyDialect(t, func(t *testing.T, db testDatabase) {
		db.SetMaxOpenConns(1) // whose statements the driver caches
		db.exec(t, "CREATE TABLE codes (id int PRIMARY KEY, code bigint)")
		s := sqlio.Sink(db.DB, "codes", sqlio.Upsert[row]("codes", "id"), sqlio.WriteOptions{})
		check(t, s.Commit(t.Context(), prepareRows(t, s, row{1, 2})))
		db.exec(t, db.pick("SELECT 1", "ALTER TABLE codes ALTER code TYPE double precision", "ALTER TABLE codes MODIFY code double"))
		check(t, s.Commit(t.Context(), prepareRows(t, s, row{1, 2.75})))
		wantCodes(t, db.DB, "12.75")
	})
}

func TestPostgreSQLRejectsAValueThatItsColumnWouldCut(t *testing.T) {
	for sqlType, value := range map[string]driver.Value{"bigint": 2.75, "short": "long", "char(2)": "long", "bit(2)": "101", "short[]": "{long}"} {
		db := newDatabase(t, "pgx")
		db.exec(t, "CREATE DOMAIN short AS varchar(2)", "CREATE TABLE codes (id int PRIMARY KEY, code "+sqlType+")")
		target := codesTarget("codes")
		target.Values = func(locker) []driver.Value { return []driver.Value{int64(1), value} }
		s := target.MirrorSink(db.DB, "codes")
		wantError(t, s.Commit(t.Context(), prepareRows(t, s, recode(1, 0, 1))), "rejects the row")
	}
}

type color int

func (c color) String() string { return [...]string{"red", "green"}[c] }

func TestTheDriverConvertsTheValuesThatHaveNoText(t *testing.T) {
	type row struct {
		ID       [16]byte
		Tags     []string
		Details  struct{ Size int }
		Wait     time.Duration
		Nanos    time.Duration
		Color    color
		Document []byte
		Bytes    []byte
		Large    uint64
		Missing  *int
		Day      time.Time
		Address  netip.Addr
	}
	db := newDatabase(t, "pgx")
	db.exec(t, `CREATE TABLE codes (id uuid PRIMARY KEY, tags text[], details jsonb, wait interval, nanos bigint,
		color text, document json, bytes bytea, large numeric, missing int, day date, address inet)`)
	day := time.Date(2026, 1, 2, 0, 30, 0, 0, time.FixedZone("", 7200))
	full := row{[16]byte{15: 1}, []string{"a b"}, struct{ Size int }{3}, time.Minute, 5, 1, []byte(`[1]`), []byte{0, '"'}, 1 << 63, nil, day, netip.MustParseAddr("127.0.0.1")}
	check(t, applyRows(t, db, sqlio.Upsert[row]("codes", "id"), full, row{Day: day}))
	wantRows(t, db, "SELECT concat_ws('|', id, tags, details, wait, nanos, color, document, bytes, large, missing, day, address) FROM codes ORDER BY id",
		`00000000-0000-0000-0000-000000000000|{"Size": 0}|00:00:00|0|red|0|2026-01-02 `+
			`00000000-0000-0000-0000-000000000001|{"a b"}|{"Size": 3}|00:01:00|5|green|[1]|\x0022|9223372036854775808|2026-01-02|127.0.0.1`)
}

type failingValuer struct{ Text string }

func (v failingValuer) Value() (driver.Value, error) {
	if v.Text == "" {
		return nil, errors.New("the text is empty")
	}
	return v.Text, nil
}

func TestARowThatCannotBeConvertedNeverReachesACheckpoint(t *testing.T) {
	type nested struct {
		ID   int
		Code struct{ Size int }
	}
	type valued struct {
		ID   int
		Code failingValuer
	}
	everyDialect(t, func(t *testing.T, db testDatabase) {
		db.exec(t, "CREATE TABLE codes (id int PRIMARY KEY, code text)")
		w, err := openSink(t, sqlio.Sink(db.DB, "codes", sqlio.Upsert[nested]("codes", "id"), sqlio.WriteOptions{}))
		check(t, err)
		wantError(t, w.Write(t.Context(), new(nested), new(model.Meta)), "converting the field Code")

		v, err := openSink(t, sqlio.Sink(db.DB, "codes", sqlio.Upsert[valued]("codes", "id"), sqlio.WriteOptions{}))
		check(t, err)
		check(t, v.Write(t.Context(), &valued{1, failingValuer{"a"}}, new(model.Meta)))
		wantError(t, v.Write(t.Context(), new(valued), new(model.Meta)), "the text is empty")

		// A checkpoint of an earlier release can have such a row. A function of the user's has no check either.
		upsert := sqlio.Upsert[nested]("codes", "id")
		unchecked := sqlio.Sink(db.DB, "codes", func(ctx context.Context, tx *sql.Tx, rows []nested) error { return upsert(ctx, tx, rows) }, sqlio.WriteOptions{})
		batch := prepareRows(t, unchecked, nested{1, struct{ Size int }{3}})
		s := sqlio.Sink(db.DB, "codes", upsert, sqlio.WriteOptions{})
		store := new(rowstore.Store)
		wantError(t, s.Commit(store.Context(t, rejection.NoRows), batch), "-quarantine-after 1")
		check(t, s.Commit(store.Context(t, rejection.InvalidRows), batch))
		store.Want(t, `{"ID":1,"Code":{"Size":3}}`)

		// The corrected program has another row type. It skips a committed batch, and can keep the rows of another.
		corrected := codesSink(db.DB)
		store = new(rowstore.Store)
		check(t, corrected.Commit(store.Context(t, rejection.NoRows), batch))
		batch = prepareRows(t, unchecked, nested{2, struct{ Size int }{4}})
		wantError(t, corrected.Commit(store.Context(t, rejection.NoRows), batch), "start this one once with -quarantine-after 1")
		check(t, corrected.Commit(store.Context(t, rejection.InvalidRows), batch))
		check(t, corrected.Commit(store.Context(t, rejection.NoRows), batch))
		store.Want(t, `{"ID":2,"Code":{"Size":4}}`)
	})
}

// withSetting returns another pool for a database of PostgreSQL, whose sessions have a setting.
func withSetting(t *testing.T, db testDatabase, name, value string) testDatabase {
	return connect(t, "pgx", db.dsn+"&"+name+"="+url.QueryEscape(value))
}

// asRestrictedUser returns a pool to which the policies of the table codes apply.
func asRestrictedUser(t *testing.T, db testDatabase) testDatabase {
	var role string
	check(t, db.QueryRow("SELECT current_schema").Scan(&role))
	db.exec(t, fmt.Sprintf("CREATE ROLE %s; GRANT ALL ON SCHEMA %[1]s TO %[1]s; GRANT ALL ON ALL TABLES IN SCHEMA %[1]s TO %[1]s", role), "ALTER TABLE codes ENABLE ROW LEVEL SECURITY")
	t.Cleanup(func() {
		if _, err := db.Exec(fmt.Sprintf("DROP OWNED BY %s; DROP ROLE %[1]s", role)); err != nil {
			t.Error(err)
		}
	})
	return withSetting(t, db, "role", role)
}

func TestPoliciesNeverSkipAChangeSilently(t *testing.T) {
	db := newDatabase(t, "pgx")
	db.exec(t, "CREATE TABLE codes (id int PRIMARY KEY, code int)", "CREATE POLICY reads ON codes FOR SELECT USING (true)",
		"CREATE POLICY inserts ON codes FOR INSERT WITH CHECK (code < 9)", "CREATE POLICY updates ON codes FOR UPDATE USING (true)")
	s := codesTarget("codes").MirrorSink(asRestrictedUser(t, db).DB, "codes")
	store := new(rowstore.Store)
	ctx := store.Context(t, rejection.AllRows)
	check(t, s.Commit(ctx, prepareRows(t, s, recode(1, 0, 1), recode(2, 0, 9), recode(3, 0, 3))))
	store.Want(t, `{"id":2,"code":9}`)

	deletions := prepareRows(t, s, recode(1, 1, 0), recode(2, 9, 0))
	wantError(t, s.Commit(ctx, deletions), `ignored the deletion of the key "1"; add a row-level security policy`)
	db.exec(t, "CREATE POLICY deletes ON codes FOR DELETE USING (true)")
	check(t, s.Commit(ctx, deletions))
	wantCodes(t, db.DB, "33")
	store.Want(t, `{"id":2,"code":9}`)
}

func TestAMissingPolicyQuarantinesNothingAndHidesNoRow(t *testing.T) {
	db := newDatabase(t, "pgx")
	db.exec(t, "CREATE TABLE codes (id int PRIMARY KEY, code int)", "INSERT INTO codes VALUES (1, 1)")
	s := codesTarget("codes").MirrorSink(asRestrictedUser(t, db).DB, "codes")
	wantError(t, commitChanges(t, s, recode(2, 0, 2)), "needs row-level security policies")
	wantError(t, commitChanges(t, s, recode(1, 1, 0)), "may hide the deleted row")

	db.exec(t, "CREATE POLICY limited ON codes USING (id > 1)")
	deletions := prepareRows(t, s, recode(1, 1, 0), recode(3, 3, 0)) // the table lacks row 3, as after a restore
	wantError(t, s.Commit(t.Context(), deletions), `may hide the deleted row {"id":1`)
	db.exec(t, "ALTER POLICY limited ON codes USING (true)")
	check(t, s.Commit(t.Context(), deletions))
	wantCodes(t, db.DB, "")
}

func TestTheNamesOfATableDoNotClashWithThoseOfStatements(t *testing.T) {
	type row struct{ N, V0 int }
	everyDialect(t, func(t *testing.T, db testDatabase) {
		for _, table := range []string{"sent", "hit"} {
			db.exec(t, "CREATE TABLE "+table+" (n int PRIMARY KEY, v0 int)")
			s := sqlio.Sink(db.DB, table, sqlio.UpsertChanges(table, func(l locker) row { return row{l.Key, l.Value} }, "n"), sqlio.WriteOptions{})
			check(t, commitChanges(t, s, recode(7, 0, 1), recode(8, 0, 2)))
			check(t, commitChanges(t, s, recode(7, 1, 0)))
			wantRows(t, db, "SELECT concat(n, v0) FROM "+table, "82")
		}
	})
}

func TestAUserWritesColumnsWhoseTypesItMayNotName(t *testing.T) {
	db := newDatabase(t, "pgx")
	private := newDatabase(t, "pgx")
	private.exec(t, "CREATE TYPE digit AS ENUM ('1', '2', '3')")
	var schema string
	check(t, private.QueryRow("SELECT current_schema").Scan(&schema))
	db.exec(t, fmt.Sprintf("CREATE TABLE codes (id %s.digit PRIMARY KEY, code %[1]s.digit UNIQUE)", schema), "CREATE POLICY everything ON codes USING (true)")

	s := codesTarget("codes").MirrorSink(asRestrictedUser(t, db).DB, "codes")
	check(t, commitChanges(t, s, recode(1, 0, 1), recode(2, 0, 2), recode(3, 0, 3)))
	check(t, commitChanges(t, s, recode(1, 1, 2), recode(2, 2, 1), recode(3, 3, 0)))
	wantCodes(t, db.DB, "12 21")
}

func TestAnExchangeKeepsTheReferringRowsThatAPolicyHides(t *testing.T) {
	db := newDatabase(t, "pgx")
	db.exec(t, "CREATE TABLE codes (id int PRIMARY KEY, code int UNIQUE)", "CREATE POLICY everything ON codes USING (true)", "INSERT INTO codes VALUES (1, 1), (2, 2)",
		"CREATE TABLE notes (id int REFERENCES codes ON DELETE CASCADE)", "INSERT INTO notes VALUES (1), (2)", "ALTER TABLE notes ENABLE ROW LEVEL SECURITY")
	s := codesTarget("codes").MirrorSink(asRestrictedUser(t, db).DB, "codes")
	wantError(t, commitChanges(t, s, recode(1, 1, 2), recode(2, 2, 1)), "could lose a row that refers to it")
}

func TestATriggerNeverSkipsAChangeSilently(t *testing.T) {
	for event, want := range map[string]string{"INSERT": "lacks the key of the row", "DELETE": "ignored the deletion"} {
		db := newDatabase(t, "sqlite")
		db.exec(t, "CREATE TABLE codes (id int PRIMARY KEY, code int)", "INSERT INTO codes VALUES (1, 1)",
			"CREATE TRIGGER skip BEFORE "+event+" ON codes BEGIN SELECT RAISE(IGNORE); END")
		wantError(t, commitChanges(t, codesTarget("codes").MirrorSink(db.DB, "codes"), recode(1, 1, 0), recode(2, 0, 1)), want)
	}
}

// The causes must be the same in every language. A server without German messages tests only English.
func TestErrorsOfPostgreSQLAreClassifiedByTheirFields(t *testing.T) {
	var long strings.Builder // which does not compress
	for i := range 1500 {
		fmt.Fprintf(&long, "%x", uint32(i)*2654435761)
	}
	for name, c := range map[string]struct {
		create, code string
		isOfRow      bool
	}{
		"missing partition": {"CREATE TABLE codes (id int PRIMARY KEY, code text) PARTITION BY RANGE (id)", "a", false},
		"unwritten column":  {"CREATE TABLE codes (id int PRIMARY KEY, code text, other int NOT NULL)", "a", false},
		"check":             {"CREATE TABLE codes (id int PRIMARY KEY, code text CHECK (code > 'a'))", "a", true},
		"long index row":    {"CREATE TABLE codes (id int PRIMARY KEY, code text UNIQUE)", long.String(), true},
		"long index entry":  {"CREATE TABLE codes (id int PRIMARY KEY, code text UNIQUE)", long.String()[:4000], true},
		"tsquery":           {"CREATE TABLE codes (id int PRIMARY KEY, code tsquery)", "a b", true},
		"jsonpath":          {"CREATE TABLE codes (id int PRIMARY KEY, code jsonpath)", "$.", true},
	} {
		t.Run(name, func(t *testing.T) {
			db := newDatabase(t, "pgx")
			db.exec(t, c.create)
			if german := withSetting(t, db, "lc_messages", "de_DE.UTF-8"); german.Ping() == nil {
				db = german
			}
			s := codesSink(db.DB)
			store := new(rowstore.Store)
			err := s.Commit(store.Context(t, rejection.AllRows), prepareRows(t, s, codedAs(1, c.code)))
			if (err == nil) != c.isOfRow || (len(store.Rows) == 1) != c.isOfRow {
				t.Errorf("got %v, and %d rows in quarantine", err, len(store.Rows))
			}
		})
	}
}

func TestErrorsOfMySQLAreClassifiedByTheirNumbers(t *testing.T) {
	const table = "CREATE TABLE codes (id int PRIMARY KEY, code varchar(9) CHARACTER SET latin1)"
	const signal = "CREATE TRIGGER guard BEFORE INSERT ON codes FOR EACH ROW SIGNAL SQLSTATE "
	for name, c := range map[string]struct {
		create  []string
		code    string
		isOfRow bool
	}{
		"missing partition":       {[]string{table + " PARTITION BY RANGE (id) (PARTITION p VALUES LESS THAN (0))"}, "a", false},
		"failing trigger":         {[]string{table, signal + "'45000'"}, "a", false},
		"constraint of a trigger": {[]string{table, signal + "'23000'"}, "a", true},
		"character set":           {[]string{table}, "😀", true},
	} {
		t.Run(name, func(t *testing.T) {
			db := newDatabase(t, "mysql")
			db.exec(t, c.create...)
			s := codesSink(connect(t, "mysql", db.dsn+"&lc_messages=de_DE").DB)
			store := new(rowstore.Store)
			err := s.Commit(store.Context(t, rejection.AllRows), prepareRows(t, s, codedAs(1, c.code)))
			if (err == nil) != c.isOfRow || (len(store.Rows) == 1) != c.isOfRow {
				t.Errorf("got %v, and %d rows in quarantine", err, len(store.Rows))
			}
		})
	}
}

func TestATableThatNoCommitCanWriteIsRefusedAtLaunch(t *testing.T) {
	for _, c := range []struct{ columns, want, remedy string }{
		{"id int PRIMARY KEY, code int GENERATED ALWAYS AS IDENTITY", "SET GENERATED BY DEFAULT", "ALTER code SET GENERATED BY DEFAULT"},
		{"id int PRIMARY KEY DEFERRABLE, code int", "add it again without DEFERRABLE", "DROP CONSTRAINT codes_pkey, ADD PRIMARY KEY (id)"},
		{"id int PRIMARY KEY, code int GENERATED ALWAYS AS (id) STORED", `computes the column "code"`, "ALTER code DROP EXPRESSION"},
		{"id int, code int", "no primary key or unique index consists of id", "ADD UNIQUE (id)"},
	} {
		db := newDatabase(t, "pgx")
		db.exec(t, "CREATE TABLE codes ("+c.columns+")")
		s := codesTarget("codes").MirrorSink(db.DB, "codes")
		_, err := openSink(t, s)
		wantError(t, err, c.want)

		db.exec(t, "ALTER TABLE codes "+c.remedy)
		check(t, commitChanges(t, s, recode(1, 0, 1)))
		check(t, commitChanges(t, s, recode(1, 1, 2)))
		wantCodes(t, db.DB, "12")
	}
}

func TestAnIdentityColumnThatIsNotWrittenSurvivesAnExchange(t *testing.T) {
	db := newDatabase(t, "pgx")
	db.exec(t, "CREATE TABLE codes (id int PRIMARY KEY, code int UNIQUE, n int GENERATED ALWAYS AS IDENTITY, tags text[] DEFAULT '{a,b}')")
	s := codesTarget("codes").MirrorSink(db.DB, "codes")
	check(t, commitChanges(t, s, recode(1, 0, 1), recode(2, 0, 2)))
	check(t, commitChanges(t, s, recode(1, 1, 2), recode(2, 2, 1)))
	wantRows(t, db, "SELECT concat(id, code, n, tags) FROM codes ORDER BY id", "121{a,b} 212{a,b}")
}
