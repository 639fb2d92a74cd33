package streamsql_test

import (
	"context"
	"fmt"
	"log/slog"
	"maps"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/source"
	"github.com/millrace/millrace/runners"
	"github.com/millrace/millrace/runners/direct"
	"github.com/millrace/millrace/streamsql"
	"github.com/millrace/millrace/transforms"
)

// A job runs successive versions of a query on one state directory. Its input is a log that grows between the runs.
type job struct {
	name, sink  string
	checkpoints direct.Checkpoints
	key         []streamsql.TableOption
	orders      []Order
	stop        func()
	// awaited, if set, delays the stop until the result has that row, because a bounded input may be read after the log.
	awaited Line
	// awaitedRows delays the stop until the result has so many rows, because a stop can interrupt a large watermark advance.
	awaitedRows int
	// fixed, if set, holds the options of a bounded table with that name and one order.
	fixed []streamsql.TableOption
	// delay is the distance of the watermark from the last order. sourceBatch is that of the runner.
	delay       time.Duration
	sourceBatch int
	// report is that of the last run.
	report runners.Report

	mu   sync.Mutex
	rows map[Line]int // the net result of all runs
}

func newJob(t *testing.T, key ...streamsql.TableOption) *job {
	return &job{name: "q", sink: "mirror", checkpoints: direct.Checkpoints{Dir: t.TempDir()}, key: key, rows: map[Line]int{}}
}

func (*job) Bounded() bool { return false }

func (*job) Splits(context.Context, int) ([]source.Split, error) {
	return []source.Split{{ID: "log", Position: []byte("0")}}, nil
}

func (j *job) Open(_ context.Context, s source.Split) (source.Reader[Order], error) {
	next, err := strconv.Atoi(string(s.Position))
	return &logReader{j, next}, err
}

type logReader struct {
	*job
	next int
}

func (r *logReader) Read(_ context.Context, _ int, emit func(*Order, model.Timestamp)) (source.Status, error) {
	if r.next == len(r.orders) {
		r.mu.Lock()
		defer r.mu.Unlock()
		if (r.awaited == "" || r.rows[r.awaited] > 0) && len(r.rows) >= r.awaitedRows {
			r.stop()
		}
		return source.Status{ResumeAfter: time.Millisecond}, nil
	}
	emit(&r.orders[r.next], r.orders[r.next].At)
	r.next++
	return source.Status{}, nil
}

func (r *logReader) Position() source.Split {
	return source.Split{ID: "log", Position: []byte(strconv.Itoa(r.next))}
}
func (r *logReader) Watermark() model.Timestamp { return r.orders[max(r.next-1, 0)].At.Add(-r.delay) }
func (*logReader) Progress() source.Progress    { return source.Progress{} }
func (*logReader) Close() error                 { return nil }

// run appends orders to the log, runs a query until it has read them, and returns the net result.
func (j *job) run(sql string, orders ...Order) (string, error) {
	var p model.Pipeline
	stop := make(chan struct{})
	j.orders, j.stop = append(j.orders, orders...), sync.OnceFunc(func() { close(stop) })
	input := stream("orders", transforms.Read(&p, j, model.Name("log")), j.key...)
	opts := []streamsql.Option{input, streamsql.AllowUnboundedState()}
	if j.fixed != nil {
		opts = append(opts, stream("fixed", transforms.CreateList(&p, []Order{{7, "f", 10, at(1)}}, model.Name("fixed")), j.fixed...))
	}
	rows := streamsql.Query[Line](&p, j.name, sql, opts...)
	transforms.ForEach(transforms.Changes(rows), func(c transforms.Change[Line]) {
		j.mu.Lock()
		defer j.mu.Unlock()
		j.rows[c.Old]--
		j.rows[c.New]++
		maps.DeleteFunc(j.rows, func(row Line, n int) bool { return n == 0 || row == "" })
	}, model.Name(j.sink))
	runner := direct.Runner{Stop: stop, Checkpoints: j.checkpoints, SourceBatch: j.sourceBatch, Logger: slog.New(slog.DiscardHandler)}
	report, err := runner.Run(context.Background(), &p)
	j.report = report
	if err == runners.ErrStopped {
		err = nil
	}
	return strings.Join(slices.Sorted(maps.Keys(j.rows)), "; "), err
}

func (j *job) want(t *testing.T, want, sql string, orders ...Order) {
	t.Helper()
	if got, err := j.run(sql, orders...); got != want || err != nil {
		t.Fatalf("%s\ngot %q and error %v, want %q", sql, got, err, want)
	}
}

func TestEditedQueriesOverTablesAreRebuilt(t *testing.T) {
	j := newJob(t, streamsql.PrimaryKey("id"))
	j.want(t, "a 30; b 5", "SELECT shop || ' ' || sum(cents) FROM orders GROUP BY shop", Order{1, "a", 10, at(1)}, Order{2, "a", 20, at(2)}, Order{3, "b", 5, at(3)})
	j.want(t, "a 2 21; b 1 5", "SELECT concat_ws(' ', shop, count(*), sum(cents)) FROM orders GROUP BY shop", Order{1, "a", 1, at(4)})
	j.want(t, "a 1 20; b 1 5", "SELECT concat_ws(' ', shop, count(*), sum(cents)) FROM orders WHERE cents > 1 GROUP BY shop")
	j.want(t, "0 20; 1 5", "SELECT id % 2 || ' ' || max(cents) FROM orders GROUP BY id % 2")
	j.want(t, "a 3; b 3", "SELECT a.shop || ' ' || sum(b.id) FROM orders a JOIN orders b ON a.id = b.id GROUP BY a.shop")
	j.want(t, "a 21; b 5", "SELECT a.shop || ' ' || sum(b.cents) FROM orders a LEFT JOIN orders b ON a.id = b.id GROUP BY a.shop")
	j.want(t, "4", "SELECT count(*) FROM orders", Order{4, "c", 1, at(5)})
	j.want(t, "27", "SELECT sum(cents) FROM orders")
	j.want(t, "1; 4", "SELECT id FROM orders ORDER BY cents LIMIT 2")
	j.want(t, "c", "SELECT shop FROM orders WHERE id > 3")
}

func TestOpenWindowsKeepTheAggregatesThatDidNotChange(t *testing.T) {
	const from = " FROM TUMBLE(orders, at, INTERVAL '1' MINUTE) GROUP BY shop, window_start"
	j := newJob(t)
	j.want(t, "", "SELECT concat(min(cents), sum(cents))"+from, Order{1, "a", 10, at(1)})
	j.want(t, "count=1 sum=7; count=? sum=30", "SELECT 'count=' || coalesce(count(*)::text, '?') || ' sum=' || sum(cents)"+from,
		Order{2, "a", 20, at(2)}, Order{3, "a", 7, at(61)}, Order{4, "a", 1, at(121)})
}

func TestAnEditTellsTheSidesOfASelfJoinApart(t *testing.T) {
	const from = ` FROM TUMBLE((SELECT b.at, a.cents AS earlier, b.cents AS later FROM orders a JOIN orders b ON b.at > a.at AND b.at < a.at + INTERVAL '10' SECOND),
		at, INTERVAL '1' MINUTE) GROUP BY window_start`
	j := newJob(t)
	j.want(t, "", "SELECT concat_ws(' ', sum(earlier), sum(later))"+from, Order{1, "a", 1, at(1)}, Order{2, "a", 20, at(2)}, Order{3, "a", 0, at(30)})
	j.want(t, "20 1", "SELECT concat_ws(' ', sum(later), sum(earlier))"+from, Order{4, "a", 0, at(90)})

	j = newJob(t, streamsql.PrimaryKey("id"))
	const pairs = " FROM orders a JOIN orders b ON a.id + 1 = b.id WHERE a.cents <> b.cents"
	j.want(t, "1", "SELECT concat(sum(a.cents))"+pairs, Order{1, "a", 1, at(1)}, Order{2, "a", 20, at(2)})
	j.want(t, "20", "SELECT concat(sum(b.cents))"+pairs)
}

func TestEditsThatWouldLoseTheStateOfAStreamAreRejected(t *testing.T) {
	const windows, join = "SELECT sum(cents) FROM TUMBLE(orders, at, INTERVAL '1' MINUTE) GROUP BY window_start", "SELECT a.shop FROM orders a JOIN orders b USING (id)"
	for _, edit := range [][2]string{
		{windows + ", shop", windows + ", id"},
		{windows, strings.Replace(windows, "'1'", "'2'", 1)},
		{windows + " ALLOW LATENESS '1 hour'", strings.Replace(windows, "sum(cents)", "sum(cents) + 1", 1) + " ALLOW LATENESS '1 hour'"},
		{"SELECT sum(cents) FROM orders GROUP BY shop", "SELECT max(cents) FROM orders GROUP BY shop"},
		{join, strings.Replace(join, "a.shop", "a.cents", 1)},
		{"SELECT lag(cents, 1, 0) OVER (ORDER BY at) FROM orders", "SELECT lag(id, 1, 0) OVER (ORDER BY at) FROM orders"},
	} {
		j := newJob(t)
		if _, err := j.run(edit[0], Order{1, "a", 10, at(1)}, Order{2, "a", 10, at(2)}); err != nil {
			t.Fatal(err)
		}
		if _, err := j.run(edit[1]); err == nil || !strings.Contains(err.Error(), "-allow-dropped-state") {
			t.Errorf("%s\nafter %s\ngot error %v, want one about dropped state", edit[1], edit[0], err)
		}
		if _, err := j.run(edit[0]); err != nil {
			t.Errorf("%s: returning to the first version: %v", edit[0], err)
		}
	}
}

const regions = " FROM orders JOIN (VALUES ('a', 'x', 1), ('b', 'y', 2)) v(shop, region, n) USING (shop)"

func TestEditsThatNeedABoundedInputAgainAreRejected(t *testing.T) {
	const first = "SELECT concat(id, region)" + regions + " WHERE n = 1"
	for edit, want := range map[string]Line{
		strings.Replace(first, "n = 1", "n = 2", 1): "3y",
		strings.Replace(first, "'x'", "'z'", 1):     "2z",
	} {
		j := newJob(t)
		j.awaited = "1x"
		j.want(t, "1x", first, Order{1, "a", 10, at(1)})
		j.checkpoints.AllowDropped = true
		if _, err := j.run(edit); err == nil || !strings.Contains(err.Error(), "give new names to the query") {
			t.Fatalf("%s\ngot error %v, want one about the bounded input", edit, err)
		}
		j.name, j.awaited = "renamed", want
		j.want(t, "1x; "+want, edit, Order{2, "a", 10, at(2)}, Order{3, "b", 10, at(3)})
	}
}

func TestANewLookupReadsItsValuesAgain(t *testing.T) {
	j := newJob(t)
	j.awaited = "1x"
	j.want(t, "1x", "SELECT concat(id, region)"+regions, Order{1, "a", 10, at(1)})
	j.checkpoints.AllowDropped, j.awaited = true, "21"
	j.want(t, "1x; 21", "SELECT concat(id, n)"+regions, Order{2, "a", 10, at(2)})
}

func TestABoundedEditCanBeAccepted(t *testing.T) {
	const first = "SELECT concat(id, region)" + regions
	j := newJob(t)
	j.awaited = "1x"
	j.want(t, "1x", first, Order{1, "a", 10, at(1)})
	_, err := j.run(first + " WHERE n > 0")
	_, name, _ := strings.Cut(fmt.Sprint(err), `-allow-partial "`)
	j.checkpoints.AllowPartial, j.awaited = strings.TrimSuffix(name, `")`), "2y"
	j.want(t, "1x; 2y", first+" WHERE n > 0", Order{2, "b", 10, at(2)})
	j.want(t, "1x; 2y", first+" WHERE n > 0") // a restart with the same flags
}

func TestEditsBesideABoundedInputApply(t *testing.T) {
	j := newJob(t, streamsql.PrimaryKey("id"))
	j.awaited = "1x"
	j.want(t, "1x", "SELECT concat(id, region)"+regions, Order{1, "a", 10, at(1)})
	j.awaited = "x1"
	j.want(t, "x1", "SELECT concat(region, id)"+regions)

	j = newJob(t, streamsql.PrimaryKey("id"))
	j.awaited = "k"
	j.want(t, "1; k", "SELECT concat(id) FROM orders UNION ALL SELECT 'k'", Order{1, "a", 10, at(1)})
	if _, err := j.run("SELECT concat(id) FROM orders UNION ALL SELECT 'l'"); err == nil || !strings.Contains(err.Error(), "has been read already") {
		t.Errorf("after editing the constant row, got error %v", err)
	}
}

func TestTheTableInAUnionCanBeEdited(t *testing.T) {
	j := newJob(t, streamsql.PrimaryKey("id"))
	j.awaited = "k"
	j.want(t, "1; 2; k", "SELECT concat(id) FROM orders UNION ALL SELECT 'k'", Order{1, "a", 10, at(1)}, Order{2, "b", 10, at(2)})
	j.want(t, "2; k", "SELECT concat(id) FROM orders WHERE id > 1 UNION ALL SELECT 'k'")
	j.want(t, "a; b; k", "SELECT shop FROM orders UNION ALL SELECT 'k'")
	j.want(t, "2; k", "SELECT concat(count(*)) FROM orders UNION ALL SELECT 'k'")
	if _, err := j.run("SELECT upper(x) FROM (SELECT shop AS x FROM orders UNION ALL SELECT 'k') u"); !strings.Contains(fmt.Sprint(err), "has been read already") {
		t.Errorf("after editing an expression over the union, got error %v", err)
	}
}

func TestASelfJoinOfABoundedTableWithAKeyCanBeEdited(t *testing.T) {
	const sql = "SELECT shop FROM orders UNION ALL SELECT concat(a.shop, b.id) FROM fixed a %s fixed b ON a.id = b.id"
	j := newJob(t, streamsql.PrimaryKey("id"))
	j.fixed, j.awaited = j.key, "f7"
	j.want(t, "a; f7", fmt.Sprintf(sql, "JOIN"), Order{1, "a", 10, at(1)})
	j.want(t, "a; f7", fmt.Sprintf(sql, "RIGHT JOIN"))
}

func TestASinkDoesNotKeepTheRemovedRowsOfAUnion(t *testing.T) {
	const table = "SELECT shop FROM orders"
	for edit, want := range map[string]Line{table: "a", table + " UNION ALL VALUES ('l')": "l"} {
		j := newJob(t, streamsql.PrimaryKey("id"))
		j.awaited = "k"
		j.want(t, "a; k", table+" UNION ALL VALUES ('k')", Order{1, "a", 10, at(1)})
		j.checkpoints.AllowDropped = true
		if _, err := j.run(edit); !strings.Contains(fmt.Sprint(err), "to its sink") {
			t.Fatalf("%s\ngot error %v, want one about the bounded input", edit, err)
		}
		j.name, j.sink, j.awaited, j.rows = "renamed", "new mirror", want, map[Line]int{}
		if _, err := j.run(edit); err != nil || j.rows["a"] != 1 || j.rows[want] != 1 || j.rows["k"] != 0 {
			t.Errorf("%s\nwith new names, got %v and error %v", edit, j.rows, err)
		}
	}
}

func TestASinkDoesNotMissTheRowsOfABoundedInput(t *testing.T) {
	const table = "SELECT shop FROM orders"
	for first, sink := range map[string]string{table: "mirror", table + " UNION ALL SELECT shop FROM fixed": "new mirror"} {
		j := newJob(t, streamsql.PrimaryKey("id"))
		j.fixed = []streamsql.TableOption{}
		if _, err := j.run(first, Order{1, "a", 10, at(1)}); err != nil {
			t.Fatal(err)
		}
		j.sink, j.checkpoints.AllowDropped = sink, true
		if _, err := j.run(table + " UNION ALL SELECT shop FROM fixed"); !strings.Contains(fmt.Sprint(err), "has been read already") {
			t.Errorf("after %s\ngot error %v, want one about the bounded input", first, err)
		}
	}
}

// testdata/state has a checkpoint of this query, with one operator of each kind. Every later version must continue from
// it, so never write it again.
func TestStoredStateOpens(t *testing.T) {
	const sql = `SELECT concat_ws(' ', 'window', shop, count(DISTINCT id), sum(cents * 0.5), max(at - '1970-01-01'), median(cents), approx_count_distinct(id), array_agg(id), stddev(cents::float8))
		FROM TUMBLE(orders, at, INTERVAL '1' MINUTE) GROUP BY shop, window_start
		UNION ALL SELECT concat_ws(' ', 'join', a.id, b.id) FROM orders a JOIN orders b ON a.shop = b.shop AND b.at > a.at AND b.at < a.at + INTERVAL '10' SECOND
		UNION ALL SELECT concat_ws(' ', 'over', id, sum(cents) OVER (ORDER BY at ROWS 1 PRECEDING)) FROM orders
		UNION ALL SELECT concat_ws(' ', 'top', id) FROM (SELECT id FROM orders ORDER BY cents DESC LIMIT 2)
		UNION ALL SELECT concat_ws(' ', 'total', avg(cents)::int) FROM orders`
	j := newJob(t)
	j.orders = []Order{{1, "a", 10, at(1)}, {2, "a", 30, at(20)}}
	j.rows = map[Line]int{"over 1 10": 1, "top 1": 1, "top 2": 1, "total 20": 1}
	if err := os.CopyFS(j.checkpoints.Dir, os.DirFS("testdata/state")); err != nil {
		t.Fatal(err)
	}
	j.want(t, "join 2 3; over 1 10; over 2 40; over 3 50; top 2; top 3; total 15; window a 3 30.0 00:00:25 20 3 {1,2,3} 10", sql, Order{3, "a", 20, at(25)}, Order{4, "a", 0, at(61)})
}

// testdata/timefilter has a checkpoint of this query. Every later version must continue from it, so never write it again.
func TestTheStoredRowsOfATimeFilterOpen(t *testing.T) {
	const from = " FROM orders WHERE at > now() - INTERVAL '500 years'"
	j := newJob(t)
	j.orders = []Order{{1, "a", 10, at(1)}, {2, "a", 30, at(20)}}
	j.rows = map[Line]int{"40": 1}
	if err := os.CopyFS(j.checkpoints.Dir, os.DirFS("testdata/timefilter")); err != nil {
		t.Fatal(err)
	}
	j.want(t, "60", "SELECT sum(cents)"+from, Order{3, "a", 20, at(25)})

	// Another aggregate is filled from the rows that the filter has stored.
	j.want(t, "10", "SELECT min(cents)"+from)
}
