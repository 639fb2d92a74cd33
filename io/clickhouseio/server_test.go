package clickhouseio_test

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httputil"
	"strings"
	"testing"
	"time"

	ch "github.com/millrace/millrace/internal/testutil/clickhousetest"
	"github.com/millrace/millrace/io/clickhouseio"
	"github.com/millrace/millrace/io/message"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/sink"
	"github.com/millrace/millrace/runners"
	"github.com/millrace/millrace/runners/direct"
	"github.com/millrace/millrace/testing/sinktest"
	"github.com/millrace/millrace/transforms"
)

type row = map[string]any

// options accepts duplicates, which Debian's server cannot prevent. See guarantee_test.go for the default.
func options(table string, key ...string) clickhouseio.Options {
	return clickhouseio.Options{URL: ch.URL(), Password: ch.Password, Table: table, Key: key, AtLeastOnce: true}
}

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func wantRows(t *testing.T, sql, want string) {
	t.Helper()
	if got := ch.Must(t, sql); got != want {
		t.Errorf("%s:\ngot  %q\nwant %q", sql, got, want)
	}
}

func wantError(t *testing.T, err error, want string) {
	t.Helper()
	if err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), ch.Password) {
		t.Errorf("got %v, want an error with %q", err, want)
	}
}

func skipIfOld(t *testing.T) {
	if ch.IsOld(t) {
		t.Skip("the server has no deduplication tokens")
	}
}

// prepare writes rows with a new sink. A row with the key "delete" is a retraction.
func prepare(t *testing.T, o clickhouseio.Options, rows ...row) ([]sink.Committable, error) {
	w, err := clickhouseio.Sink[row](o).Open(t.Context(), sink.Shard{Of: 1})
	if err != nil {
		return nil, err
	}
	for _, r := range rows {
		m := model.Meta{Pane: model.Pane{Retraction: r["delete"] != nil}}
		delete(r, "delete")
		if err := w.Write(t.Context(), &r, &m); err != nil {
			return nil, err
		}
	}
	data, err := w.Prepare(t.Context())
	return []sink.Committable{{Data: data}}, err
}

// commit commits with a new sink, as a restarted job does.
func commit(t *testing.T, o clickhouseio.Options, prepared []sink.Committable) error {
	return clickhouseio.Sink[row](o).Commit(t.Context(), prepared)
}

func write(t *testing.T, o clickhouseio.Options, rows ...row) []sink.Committable {
	t.Helper()
	prepared, err := prepare(t, o, rows...)
	must(t, err)
	must(t, commit(t, o, prepared))
	return prepared
}

func weakness(t *testing.T, o clickhouseio.Options) string {
	t.Helper()
	s := clickhouseio.Sink[row](o)
	_, err := s.Open(t.Context(), sink.Shard{Of: 1})
	must(t, err)
	return s.(sink.Repeating).Repeats()
}

func numbered(n int) (rows []row) {
	for i := range n {
		rows = append(rows, row{"id": i})
	}
	return rows
}

type item struct{ ID, Total int }

func TestSinkContract(t *testing.T) {
	var items []item
	for i := range 24 {
		items = append(items, item{ID: i})
	}
	for _, key := range [][]string{nil, {"id"}} {
		define, final := ch.Appended, ""
		if key != nil {
			define, final = ch.Mirrored, " FINAL"
		}
		definition := define(t, "id Int64, total Int64", "PARTITION BY id % 3 ORDER BY id")
		mayRepeat := key == nil && ch.IsOld(t)
		sinktest.Check(t, items, func(t testing.TB) sinktest.Place[item] {
			o := options(ch.Create(t, definition), key...)
			o.AtLeastOnce = ch.IsOld(t)
			return sinktest.Place[item]{
				Sink: func() sink.Sink[item] {
					o.MaxRows = o.MaxRows%4 + 1
					if mayRepeat {
						return clickhouseio.Sink[item](o)
					}
					return struct{ sink.Sink[item] }{clickhouseio.Sink[item](o)} // hides Repeats, so that duplicates fail
				},
				Read: func() (items []item, _ error) {
					text, err := ch.Query("SELECT id FROM " + o.Table + final)
					for id := range strings.FieldsSeq(text) {
						items = append(items, item{})
						_, _ = fmt.Sscan(id, &items[len(items)-1].ID)
					}
					return items, err
				},
			}
		}, sinktest.Places(6), sinktest.Zombies())
	}
}

func TestEqualBatchesAreKeptAndRepeatedOnesAreNot(t *testing.T) {
	skipIfOld(t)
	o := options(ch.Create(t, ch.Appended(t, "id Int64, at DateTime64(9) DEFAULT now64(9)", "PARTITION BY id ORDER BY id")))
	o.URL += "?async_insert=1&wait_for_async_insert=0&deduplicate_insert=disable&max_insert_block_size=7"
	write(t, o, numbered(120)...) // more partitions than the server allows by default
	last := write(t, o, numbered(120)...)
	wantRows(t, "SELECT count() FROM "+o.Table, "240")
	o.URL, o.MaxRows = ch.URL(), 5
	must(t, commit(t, o, last))
	wantRows(t, "SELECT count() FROM "+o.Table, "240")
}

func TestMaterializedViewsGetEachRowOnce(t *testing.T) {
	skipIfOld(t)
	for _, definition := range []string{ch.Appended(t, "id Int64", "PARTITION BY id % 2 ORDER BY id"), "(id Int64) ENGINE = Null"} {
		o := options(ch.Create(t, definition))
		counts := ch.Create(t, "(n UInt64, CONSTRAINT none CHECK n = 0) ENGINE = MergeTree ORDER BY tuple()")
		for view, storage := range map[string]string{"a": "TO " + counts, "b": "TO " + counts, "c": "ENGINE = MergeTree ORDER BY n SETTINGS non_replicated_deduplication_window = 1000"} {
			ch.Must(t, "CREATE MATERIALIZED VIEW "+counts+view+" "+storage+" AS SELECT count() AS n FROM "+o.Table)
			t.Cleanup(func() { ch.Must(t, "DROP TABLE "+counts+view) })
		}
		_, remedy, _ := strings.Cut(weakness(t, o), "; run ")
		if ch.Must(t, remedy); weakness(t, o) != "" {
			t.Fatal(weakness(t, o))
		}
		prepared, err := prepare(t, o, numbered(10)...)
		must(t, err)
		wantError(t, commit(t, o, prepared), "the rows are kept")
		ch.Must(t, "ALTER TABLE "+counts+" DROP CONSTRAINT none")
		must(t, errors.Join(commit(t, o, prepared), commit(t, o, prepared)))
		write(t, o, numbered(10)...)
		wantRows(t, "SELECT sum(n) FROM "+counts, "40")
		wantRows(t, "SELECT sum(n) FROM "+counts+"c", "20")
	}
}

func TestTheJobReportsTheGuaranteeOfItsTable(t *testing.T) {
	deduplicating := runners.ExactlyOnce
	if ch.IsOld(t) {
		deduplicating = runners.AtLeastOnce
	}
	for definition, want := range map[string]runners.Level{
		"(id Int64, total Int64) ENGINE = MergeTree() ORDER BY id": runners.AtLeastOnce,
		"(id Int64, total Int64) ENGINE = Log":                     runners.AtLeastOnce,
		ch.Appended(t, "id Int64, total Int64", "ORDER BY id"):     deduplicating,
	} {
		var p model.Pipeline
		transforms.Write(transforms.Create(&p, item{1, 2}), clickhouseio.Sink[item](options("default."+ch.Create(t, definition))))
		r, err := direct.Runner{Checkpoints: direct.Checkpoints{Dir: t.TempDir()}}.Run(t.Context(), &p)
		if err != nil || r.Guarantees[0].Level != want {
			t.Errorf("%s: got %v, %v", definition, r.Guarantees, err)
		}
	}
}

func TestUnsuitableTablesAreNotMirrored(t *testing.T) {
	const columns = "id Int64, total Int64"
	for definition, want := range map[string]string{
		ch.Appended(t, columns, "ORDER BY id"):                                      "must be a ReplacingMergeTree",
		"(id Int64) ENGINE = ReplacingMergeTree() ORDER BY id":                      "with a version column",
		"(id Int64, v UInt32) ENGINE = ReplacingMergeTree(v) ORDER BY id":           "needs the column v UInt64",
		"(id Int64, v UInt64) ENGINE = ReplacingMergeTree(v) ORDER BY id":           "needs the column is_deleted UInt8",
		ch.Mirrored(t, columns, "ORDER BY intDiv(id, 2)"):                           "lacks the key column id",
		ch.Mirrored(t, columns, "ORDER BY (id, total)"):                             "uses the column total",
		ch.Mirrored(t, columns, "PARTITION BY total % 2 ORDER BY id"):               "uses the column total",
		ch.Mirrored(t, columns, "PARTITION BY id % 2 ORDER BY (intDiv(id, 2), id)"): "lacks the key column id; add a field",
	} {
		_, err := prepare(t, options(ch.Create(t, definition), "id"), row{"total": 1})
		wantError(t, err, want)
	}
	_, err := prepare(t, options("missing'`\\"))
	wantError(t, err, "does not exist")
}

func TestTheLastChangeWinsDespiteClocksAndRepeatedInserts(t *testing.T) {
	o := options(ch.Create(t, ch.Mirrored(t, "id Int64, total Int64", "ORDER BY id")), "id")
	ch.Must(t, fmt.Sprintf("INSERT INTO %s VALUES (1, 0, %d, 0)", o.Table, time.Now().Add(time.Hour).UnixNano()))
	first := write(t, o, row{"id": 1, "total": 1}, row{"id": 1, "total": 2}, row{"id": 2, "total": 1}, row{"id": 3, "total": 1})
	wantRows(t, "SELECT total FROM "+o.Table+" FINAL WHERE id = 1", "2")
	wantRows(t, "SELECT count() FROM "+o.Table+" WHERE id = 1 AND total = 1", "0")
	write(t, o, row{"id": 1, "total": 3}, row{"id": 2, "total": 1, "delete": true}, row{"id": 3, "delete": true}, row{"id": 3, "total": 4})
	must(t, commit(t, o, first))
	filter := ""
	if ch.IsOld(t) {
		filter = " WHERE is_deleted = 0"
	}
	wantRows(t, "SELECT id, total FROM "+o.Table+" FINAL"+filter+" ORDER BY id", "1\t3\n3\t4")
}

func TestValues(t *testing.T) {
	at := time.Date(2024, 1, 2, 1, 4, 5, 123456789, time.FixedZone("", 2*3600))
	for _, c := range []struct {
		typ   string
		value any
		want  string // the row, or part of the error
		isNew bool
	}{
		{"UInt64", uint64(1<<64 - 1), "18446744073709551615", false},
		{"UInt8", true, "1", false},
		{"String", "a\"\\\n<é😀\u2028", "a\"\\\\\\n<é😀\u2028", false},
		{"Float64", 1e-7, "1e-7", false},
		{"Decimal(9, 2)", 19.95, "19.95", false},
		{"DateTime('UTC')", at, "2024-01-01 23:04:05", false},
		{"Date", at, "2024-01-02", false},
		{"Nullable(Int8)", nil, `\N`, false},
		{"Array(String)", []string(nil), "[]", false},
		{"Array(Array(Nullable(Int8)))", [][]*int{{nil, new(1)}, {}}, "[[NULL,1],[]]", false},
		{"DateTime64(9, 'UTC')", at, "2024-01-01 23:04:05.123456789", true},
		{"LowCardinality(Nullable(String))", nil, `\N`, true},
		{"Map(String, Int8)", map[string]int{"a": 1}, "{'a':1}", true},
		{"Tuple(a Int8, b String)", row{"b": "x", "a": 1}, "(1,'x')", true},
		{"Tuple(user_id UInt8, `a, b` Array(Int8))", row{"UserID": 1, "a, b": nil}, "(1,[])", true},
		{"Tuple(Int8)", []int{1}, "(1)", true},
		{"Tuple()", []int{}, "()", true},
		{"Tuple(Int8, Enum8('a b' = 1))", []any{1, "a b"}, "(1,'a b')", true},
		{"Map(Date, Int8)", map[time.Time]int{at: 1}, "{'2024-01-02':1}", true},
		{"Map(UInt8, Array(Int8))", map[int][]int{7: nil}, "{7:[]}", true},
		{"Int128", "-170141183460469231731687303715884105728", "-170141183460469231731687303715884105728", true},
		{"Decimal(38, 10)", "1234567890123456789012345678.0123456789", "1234567890123456789012345678.0123456789", true},
		{"Decimal(5, 2)", "-999.999", "-999.99", true},
		{"Decimal(7, 7)", 1e-7, "0.0000001", true},
		{"DateTime('UTC')", 1700000000, "2023-11-14 22:13:20", false},
		{"DateTime64(6, 'America/Chicago')", at, "2024-01-01 17:04:05.123456", true},
		{"DateTime64(3, 'Asia/Tokyo')", "2024-01-02T03:04:05.5", "2024-01-02 03:04:05.500", true},
		{`Enum8('<\', (' = -1, 'b' = 2)`, "<', (", `<\', (`, true},
		{"Enum8('a' = 1)", 1, "a", true},
		{"FixedString(2)", "<>", "<>", false},
		{"UUID", "550e8400-e29b-41d4-a716-446655440000", "550e8400-e29b-41d4-a716-446655440000", false},
		{"IPv6", "1.2.3.4", "::ffff:1.2.3.4", true},
		{"Map(String, UInt8)", row{"a": 300}, "error: in its range", true},
		{"Map(UInt8, UInt8)", row{"300": 1}, "error: in its range", true},
		{"Map(String, DateTime)", row{"a": time.Time{}}, "error: the year", true},
		{"Tuple(a UInt8)", row{"a": 300}, "error: in its range", true},
		{"Tuple(a UInt8)", row{"a": 1, "A": 2}, "error: two fields", true},
		{"Tuple(Int8)", []int{1, 2}, "error: 1 elements", true},
		{"Tuple(Int8)", []int{}, "error: 1 elements", true},
		{"Tuple(Int8, Int8)", []int{1}, "error: 2 elements", true},
		{"Int128", "170141183460469231731687303715884105728", "error: in its range", true},
		{"UInt256", -1, "error: in its range", true},
		{"Float32", 1e300, "error: in its range", false},
		{"Decimal(5, 2)", 1000, "error: in its range", false},
		{"Decimal(22, 1)", 1e21, "error: in its range", false},
		{"Decimal(5, 2)", "", "error: not a number", false},
		{"Enum8('a' = 1)", 257, "error: not in the enumeration", false},
		{"FixedString(2)", "éa", "error: too long", false},
		{"UUID", "", "error: not a UUID", false},
		{"IPv4", "::1", "error: not such an address", true},
		{"DateTime", 1700000000000, "error: ISO 8601", false},
		{"DateTime64(3)", 1700000000000, "error: ISO 8601", true},
		{"DateTime64(9)", "2280-01-01T00:00:00Z", "error: the year", true},
		{"Date", "2120-01-01", "2120-01-01", true},
		{"Date", "2149-06-06", "2149-06-06", true},
		{"Date", "2149-06-07", "error: the year", false},
		{"Date", "1969-12-31T23:00:00-05:00", "error: the year", false},
		{"Date32", "1800-01-01", "1800-01-01", true},
		{"Date32", "9999-12-31", "9999-12-31", true},
		{"Date32", time.Time{}, "error: the year", true},
		{"DateTime('UTC')", "2106-02-07T06:28:15Z", "2106-02-07 06:28:15", true},
		{"DateTime('UTC')", "2106-02-07T06:28:16Z", "error: the year", false},
		{"DateTime('UTC')", "1971-06-01T11:15:30-00:44:30", "1971-06-01 12:00:00", false},
		{"DateTime('Asia/Tokyo')", "1970-01-01T00:00:00", "error: not between 1970-01-01T09:00:00+09:00", false},
		{"DateTime('Asia/Tokyo')", "1970-01-01", "error: the year", false},
		{"DateTime('Asia/Tokyo')", "1970-01-01T09:00:05", "1970-01-01 09:00:05", false},
		{"DateTime('America/New_York')", "1969-12-31T19:00:05", "1969-12-31 19:00:05", true},
		{"DateTime('America/New_York')", "2024-03-10T02:30:00", "error: skips this time", false},
		{"DateTime('America/New_York')", "2024-11-03T01:30:00", "2024-11-03 01:30:00", false},
		{"Array(DateTime64(3, 'Europe/Berlin'))", []string{"2024-03-31 02:00:00"}, "error: skips this time", true},
		{"DateTime64(3, 'UTC')", "0001-01-02T00:00:00.5Z", "0001-01-02 00:00:00.500", true},
		{"DateTime64(6, 'UTC')", "9999-12-31T23:59:59.999999Z", "9999-12-31 23:59:59.999999", true},
		{"DateTime64(9, 'UTC')", "2262-04-11T23:47:15.999999999Z", "2262-04-11 23:47:15.999999999", true},
		{"DateTime64(9, 'UTC')", "1677-09-21T00:12:44Z", "1677-09-21 00:12:44.000000000", true},
		{"DateTime64(9, 'UTC')", "1677-09-21T00:12:43Z", "error: the year", true},
		{"Map(DateTime('UTC'), Int8)", row{"1971-06-01T11:15:30-00:44:30": 1}, "{'1971-06-01 12:00:00':1}", true},
		{"Map(Float32, Int8)", row{"16777217": 1}, "error: would round the key", true},
		{"Float32", 16777217, "16777216", false},
		{"Date", 20240102, "error: ISO 8601", false},
		{"Date", "2024-02-30", "error: ISO 8601", false},
		{"UInt8", 300, "error: in its range", false},
		{"Int32", 1.5, "error: not an integer", false},
		{"Array(UInt8)", []int{-1}, "error: in its range", false},
		{"Int8", nil, "error: not Nullable", false},
		{"DateTime", time.Time{}, "error: the year", false},
		{"Int8 MATERIALIZED 1", 1, "error: no column of that name", false},
	} {
		if c.isNew && ch.IsOld(t) {
			continue
		}
		o := options(ch.Create(t, "(the_value "+c.typ+", omitted Int8 DEFAULT 7) ENGINE = Memory"))
		if want, fails := strings.CutPrefix(c.want, "error: "); fails {
			_, err := prepare(t, o, row{"TheValue": c.value})
			wantError(t, err, want)
			continue
		}
		write(t, o, row{"TheValue": c.value})
		wantRows(t, "SELECT * FROM "+o.Table, c.want+"\t7")
	}
}

func TestKeysAreNotTruncated(t *testing.T) {
	o := options(ch.Create(t, ch.Mirrored(t, "at DateTime, price Decimal(9, 2)", "ORDER BY (at, price)")), "at", "price")
	at := time.Unix(1700000000, 0)
	for _, r := range []row{{"at": at.Add(time.Millisecond), "price": 1}, {"at": at, "price": 1.001}} {
		_, err := prepare(t, o, r)
		wantError(t, err, "would truncate the key")
	}
	write(t, o, row{"at": at, "price": 1.01}, row{"at": at, "price": 1.02})
	wantRows(t, "SELECT count() FROM "+o.Table+" FINAL", "2")
}

func TestATimeOfDayInADateKeyIsRejected(t *testing.T) {
	create := func(dayType string) clickhouseio.Options {
		return options(ch.Create(t, ch.Mirrored(t, "shop String, day "+dayType, "ORDER BY (shop, day)")), "shop", "day")
	}
	at := func(hour int) row {
		return row{"shop": "a,b", "day": time.Date(2024, 5, 1, hour, 0, 0, 0, time.FixedZone("", 7200))}
	}
	o := create("Date")
	_, err := prepare(t, o, at(1))
	wantError(t, err, "the key column day of table "+o.Table+" is a Date, but its value has a time of day")

	// The first remedy truncates the time.
	write(t, o, at(0))
	wantRows(t, "SELECT day FROM "+o.Table+" FINAL", "2024-05-01")

	// A row that an earlier release has written can still be deleted.
	w, err := clickhouseio.Sink[row](o).Open(t.Context(), sink.Shard{Of: 1})
	must(t, err)
	must(t, w.Write(t.Context(), new(at(1)), &model.Meta{Pane: model.Pane{Retraction: true}}))

	o = create("DateTime")
	write(t, o, at(0), at(1))
	wantRows(t, "SELECT count() FROM "+o.Table+" FINAL", "2")
}

func TestARunningWriterUsesTheAlteredTable(t *testing.T) {
	o := options(ch.Create(t, ch.Appended(t, "id Int8, kind Enum8('a' = 1)", "ORDER BY id")))
	w, err := clickhouseio.Sink[row](o).Open(t.Context(), sink.Shard{Of: 1})
	must(t, err)
	r := row{"id": 1, "kind": "b"}
	wantError(t, w.Write(t.Context(), &r, &model.Meta{}), "not in the enumeration")
	ch.Must(t, "ALTER TABLE "+o.Table+" MODIFY COLUMN kind Enum8('a' = 1, 'b' = 2)")
	time.Sleep(time.Second) // the sink inspects the table at most once a second
	must(t, w.Write(t.Context(), &r, &model.Meta{}))
	data, err := w.Prepare(t.Context())
	must(t, errors.Join(err, commit(t, o, []sink.Committable{{Data: data}})))
	wantRows(t, "SELECT * FROM "+o.Table, "1\tb")
}

func TestInvalidRowsGoToDeadLetters(t *testing.T) {
	o := options(ch.Create(t, ch.Appended(t, "id Int8, total Int8", "ORDER BY id")))
	rejected := options(ch.Create(t, ch.Appended(t, "id Int64, total Int64", "ORDER BY id")))
	var p model.Pipeline
	var bad transforms.DeadLetters[item]
	message.Write(transforms.Create(&p, item{1, 2}, item{2, 300}), clickhouseio.Sink[item](o), bad.To())
	transforms.Write(transforms.Map(bad.Collection(), func(l transforms.DeadLetter[item]) item { return l.Element }), clickhouseio.Sink[item](rejected))
	must(t, direct.Run(t.Context(), &p))
	wantRows(t, "SELECT * FROM "+o.Table, "1\t2")
	wantRows(t, "SELECT * FROM "+rejected.Table, "2\t300")
}

// A faultyTransport replaces the first insert with a call of fault.
type faultyTransport struct {
	fault func(*http.Request) (*http.Response, error)
}

func (f *faultyTransport) RoundTrip(r *http.Request) (*http.Response, error) {
	if fault := f.fault; fault != nil && r.URL.Query().Has("query") {
		f.fault = nil
		return fault(r)
	}
	return http.DefaultTransport.RoundTrip(r)
}

func respond(status int, body string) func(*http.Request) (*http.Response, error) {
	return func(*http.Request) (*http.Response, error) {
		return &http.Response{StatusCode: status, Body: io.NopCloser(strings.NewReader(body))}, nil
	}
}

// sendHalf sends a part of the request, as a killed process does, and waits until the server has handled it.
func sendHalf(r *http.Request) (*http.Response, error) {
	request, err := httputil.DumpRequestOut(r, true)
	if err != nil {
		return nil, err
	}
	conn, err := net.Dial("tcp", r.URL.Host)
	if err != nil {
		return nil, err
	}
	defer conn.Close()
	_, _ = io.Copy(conn, bytes.NewReader(request[:len(request)-int(r.ContentLength)/2]))
	_ = conn.(*net.TCPConn).CloseWrite()
	_, _ = io.Copy(io.Discard, conn)
	return nil, io.ErrUnexpectedEOF
}

func TestFaultsOfAnInsert(t *testing.T) {
	for name, c := range map[string]struct {
		fault func(*http.Request) (*http.Response, error)
		fails string
	}{
		"truncated request":   {sendHalf, ""},
		"proxy error":         {respond(502, "<html>"), ""},
		"overload after 200":  {respond(200, "Code: 252. DB::Exception: Too many parts"), ""},
		"exception after 200": {respond(200, "__exception__\nCode: 395. DB::Exception: failed with "+ch.Password), "Code: 395"},
		"redirect":            {respond(301, ""), "status 301"},
		"lost response": {func(r *http.Request) (*http.Response, error) {
			if response, err := http.DefaultTransport.RoundTrip(r); err == nil {
				response.Body.Close()
			}
			return nil, io.ErrUnexpectedEOF
		}, ""},
	} {
		if ch.IsOld(t) && name == "lost response" {
			continue
		}
		t.Run(name, func(t *testing.T) {
			o := options(ch.Create(t, ch.Appended(t, "id Int64", "ORDER BY id")))
			o.AtLeastOnce = ch.IsOld(t)
			o.Client, o.MaxRows = &http.Client{Transport: &faultyTransport{c.fault}}, 200_000
			prepared, err := prepare(t, o, numbered(150_000)...) // exceeds the server's read buffer
			must(t, err)
			if c.fails != "" {
				wantError(t, commit(t, o, prepared), c.fails)
			}
			must(t, commit(t, o, prepared))
			wantRows(t, "SELECT count() FROM "+o.Table, "150000")
		})
	}
}
