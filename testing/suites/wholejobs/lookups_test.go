package wholejobs

import (
	"database/sql"
	"fmt"
	"runtime"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/millrace/millrace/io/kafkaio"
	"github.com/millrace/millrace/io/message"
	"github.com/millrace/millrace/io/sqlio"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/source"
	"github.com/millrace/millrace/model/state"
	"github.com/millrace/millrace/testing/streamtest"
	"github.com/millrace/millrace/transforms"
)

type Fee struct {
	Shop  string
	Cents int64
}

// A feeJob looks up the fee of each order, and has a timeout downstream. The zero value has no mistake.
type feeJob struct {
	unordered, countsOrders, cachesFees bool
	maxRows                             int
	every                               time.Duration
}

func (f feeJob) build(p *model.Pipeline) error {
	topic := kafkaio.Source(kafkaio.ReadOptions{Cluster: kafkaio.Cluster{Brokers: []string{"localhost:1"}}, Topics: []string{"orders"}})
	orders := message.Read(p, topic, message.Options[Order]{
		EventTime:  func(o Order) model.Timestamp { return model.TimestampOf(time.UnixMilli(o.Millis)) },
		Watermarks: source.BoundedOutOfOrderness(time.Second),
	}, model.Name("orders"))

	db, err := sql.Open("pgx", "postgres://localhost:1")
	fees := sqlio.Lookup(p, db, func(f Fee) string { return f.Shop }, sqlio.LookupOptions{Table: "fees", MaxRows: f.maxRows, Every: f.every})
	count := int64(0)
	var cache sync.Map
	amounts := transforms.MapWith(orders, fees, func(o Order, fees map[string]Fee) amount {
		if f.cachesFees {
			cents, _ := cache.LoadOrStore(o.Shop, fees[o.Shop].Cents)
			return model.KVOf(o.Shop, cents.(int64))
		}
		if f.countsOrders {
			count++
		}
		return model.KVOf(o.Shop, fees[o.Shop].Cents+count)
	}, model.Name("add fee"))
	transforms.Print(amounts, model.Name("amounts"))

	if !f.unordered {
		amounts = transforms.OrderByTime(amounts, nil)
	}
	transforms.Print(transforms.ParDoKeyed(amounts, timeout{state.NewEventTimer("gone")}, model.Name("timeouts")))
	return err
}

func TestALookupHidesNoMistake(t *testing.T) {
	for name, laterFees := range map[string][]Fee{"constant": nil, "changing": {{"north", 3}}} {
		test := func(f feeJob) func(testing.TB) {
			return func(t testing.TB) {
				streamtest.RunJob(t, f.build, func(job *streamtest.Job) {
					orders := streamtest.ReplaceRawSource(job, "orders", 1)
					fees := streamtest.ReplaceSource[Fee](job, "fees")
					fees.Add(Fee{"north", 1}, Fee{"south", 2})
					orders.Send(0, order("north", 5, 9))
					fees.Add(laterFees...)
					orders.Send(0, order("south", 5, 11))
					job.Elapse(time.Minute)
					orders.Send(0, order("north", 5, 12))
				}, streamtest.CheckVariations(), streamtest.CheckContracts())
			}
		}
		t.Run(name, func(t *testing.T) {
			test(feeJob{})(t)
			wantFailure(t, test(feeJob{unordered: true}), "timeouts: the results differ", "from lookups_test.go:", "OrderByTime")
			wantFailure(t, test(feeJob{cachesFees: true}), "add fee: the results differ with a restart", "keeps rows of a lookup in a variable")
			wantFailure(t, test(feeJob{countsOrders: true}), "add fee: the results differ with a restart")
		})
	}
}

func TestALookupTakesAllRowsAsAMap(t *testing.T) {
	test := func(t testing.TB, f feeJob) {
		streamtest.RunJob(t, f.build, func(job *streamtest.Job) {
			orders := streamtest.ReplaceRawSource(job, "orders", 1)
			fees := streamtest.ReplaceSource[map[string]Fee](job, "fees")
			amounts := streamtest.ReplaceSink[amount](job, "amounts")
			fees.Add(map[string]Fee{"north": {Cents: 1}, "south": {Cents: 2}})
			orders.Send(0, order("north", 5, 9), order("south", 5, 11), order("north", 5, 12))
			amounts.Want(t, amount{Key: "north", Value: 1}, amount{Key: "south", Value: 2}, amount{Key: "north", Value: 1})
		}, streamtest.CheckVariations())
	}
	test(t, feeJob{})
	wantFailure(t, func(t testing.TB) { test(t, feeJob{unordered: true}) }, "timeouts: the results differ")
	wantFailure(t, func(t testing.TB) { test(t, feeJob{maxRows: 1}) }, "more than 1 rows; raise MaxRows")
	wantFailure(t, func(t testing.TB) { test(t, feeJob{every: 5}) }, "table fees", "every 5ns; give the interval a unit")
}

func TestALookupIsLoadedAgainAfterARestart(t *testing.T) {
	streamtest.RunJob(t, feeJob{}.build, func(job *streamtest.Job) {
		orders := streamtest.ReplaceRawSource(job, "orders", 1)
		fees := streamtest.ReplaceSource[Fee](job, "fees")
		amounts := streamtest.ReplaceSink[amount](job, "amounts")

		fees.Add(Fee{"north", 1})
		job.Checkpoint()
		fees.Delete(Fee{Shop: "north"})
		orders.Send(0, order("north", 5, 9))
		job.Restart()
		orders.Send(0, order("north", 5, 10))
		amounts.Want(t, amount{Key: "north", Value: 1}, amount{Key: "north", Value: 0})
	}, streamtest.CheckVariations())
}

const regionsOfSales = `CREATE TABLE sales (shop text)` + topic + `
	CREATE TABLE shops (shop text PRIMARY KEY, region text)
		WITH (connector = 'database', driver = 'pgx', url = env('SHOP_URL'), lookup_every = '10 minutes');
	CREATE TABLE regions (region text)` + database + `
	INSERT INTO regions SELECT region FROM sales LEFT JOIN shops FOR SYSTEM_TIME AS OF now() s ON s.shop = sales.shop`

// testRegions runs a script with all checks, and compares the regions of its sales.
func testRegions(t *testing.T, script func(job *streamtest.Job, sales, shops *streamtest.Source[string]), want ...string) {
	streamtest.RunJob(t, sqlJob(t, regionsOfSales), func(job *streamtest.Job) {
		regions := streamtest.ReplaceSink[string](job, "regions")
		script(job, streamtest.ReplaceSource[string](job, "sales"), streamtest.ReplaceSource[string](job, "shops"))
		job.Checkpoint()
		regions.Want(t, want...)
	}, streamtest.CheckVariations(), streamtest.CheckContracts())
}

func TestALookupTableOfTwoRows(t *testing.T) {
	testRegions(t, func(_ *streamtest.Job, sales, shops *streamtest.Source[string]) {
		shops.Add(`{"shop": "a", "region": "north"}`, `{"shop": "b", "region": "south"}`)
		sales.Add(`{"shop": "a"}`, `{"shop": "b"}`)
	}, `{"region":"north"}`, `{"region":"south"}`)
}

func TestAnEmptyLookupTableGivesNull(t *testing.T) {
	testRegions(t, func(_ *streamtest.Job, sales, _ *streamtest.Source[string]) {
		sales.Add(`{"shop": "a"}`)
	}, `{"region":null}`)
}

func TestAChangedRowIsSeenAfterTheNextLoad(t *testing.T) {
	testRegions(t, func(job *streamtest.Job, sales, shops *streamtest.Source[string]) {
		shops.Add(`{"shop": "a", "region": "north"}`)
		sales.Add(`{"shop": "a"}`)
		shops.Add(`{"shop": "a", "region": "south"}`)
		sales.Add(`{"shop": "a"}`)
		job.Elapse(10 * time.Minute)
		sales.Add(`{"shop": "a"}`)
	}, `{"region":"north"}`, `{"region":"north"}`, `{"region":"south"}`)
}

func TestLoadsKeepTheirTimesForAYear(t *testing.T) {
	testRegions(t, func(job *streamtest.Job, sales, shops *streamtest.Source[string]) {
		shops.Add(`{"shop": "a", "region": "north"}`)
		job.Elapse(365*24*time.Hour + 3*time.Minute)
		shops.Add(`{"shop": "a", "region": "south"}`)
		job.Elapse(7*time.Minute - time.Second)
		sales.Add(`{"shop": "a"}`)
		job.Elapse(time.Second)
		sales.Add(`{"shop": "a"}`)
	}, `{"region":"north"}`, `{"region":"south"}`)
}

func TestAnUpgradeAddsALookupWithServerColumns(t *testing.T) {
	const tables = `CREATE TABLE sales (shop text)` + topic + `CREATE TABLE shops` + database + `CREATE TABLE regions (region text)` + database
	streamtest.RunJob(t, sqlJob(t, tables+`INSERT INTO regions SELECT shop FROM sales`), func(job *streamtest.Job) {
		sales := streamtest.ReplaceSource[string](job, "sales")
		regions := streamtest.ReplaceSink[string](job, "regions")
		sales.Add(`{"shop": "a"}`)

		shops := streamtest.ReplaceSource[string](job, "shops")
		job.Upgrade(sqlJob(t, tables+`INSERT INTO regions SELECT region FROM sales JOIN shops FOR SYSTEM_TIME AS OF now() s ON s.shop = sales.shop`))
		shops.Add(`{"shop": "a", "region": "north"}`)
		sales.Add(`{"shop": "a"}`)
		job.Checkpoint()
		regions.Want(t, `{"region":"a"}`, `{"region":"north"}`)
	}, streamtest.ServerColumns("shops", "shop text PRIMARY KEY, region text"), streamtest.CheckVariations())
}

func TestAFailureShowsAChangeThatIsNotLoaded(t *testing.T) {
	wantFailure(t, func(t testing.TB) {
		streamtest.RunJob(t, feeJob{}.build, func(job *streamtest.Job) {
			orders := streamtest.ReplaceRawSource(job, "orders", 1)
			fees := streamtest.ReplaceSource[Fee](job, "fees")
			amounts := streamtest.ReplaceSink[amount](job, "amounts")
			job.Checkpoint()
			fees.Add(Fee{"north", 1})
			orders.Send(0, order("north", 5, 9))
			amounts.Want(t, amount{Key: "north", Value: 1})
		})
	}, "fees: the lookup has not loaded 1 change; its next load is in 1m0s")
}

// A lineRecorder starts a failure with the file that package testing would cite.
type lineRecorder struct {
	*failingTest
	helpers map[string]bool
}

func (r *lineRecorder) Helper() { r.helpers[callers()[0].Function] = true }

func (r *lineRecorder) Fatal(args ...any) {
	for _, frame := range callers() {
		if !r.helpers[frame.Function] {
			r.failingTest.Fatal(fmt.Sprint(frame.File[strings.LastIndex(frame.File, "/")+1:], ": "), fmt.Sprint(args...))
		}
	}
}

// callers returns the stack, from the caller of its caller.
func callers() (stack []runtime.Frame) {
	var pcs [32]uintptr
	frames := runtime.CallersFrames(pcs[:runtime.Callers(3, pcs[:])])
	for hasMore := true; hasMore; {
		var frame runtime.Frame
		frame, hasMore = frames.Next()
		stack = append(stack, frame)
	}
	return stack
}

func TestAnErrorOfAddCitesTheLineOfTheTest(t *testing.T) {
	wantFailure(t, func(t testing.TB) {
		streamtest.RunJob(&lineRecorder{t.(*failingTest), map[string]bool{}}, sqlJob(t, regionsOfSales), func(job *streamtest.Job) {
			streamtest.ReplaceSink[string](job, "regions")
			streamtest.ReplaceSource[string](job, "sales")
			streamtest.ReplaceSource[string](job, "shops").Add(`{"town": "a"}`)
		})
	}, "lookups_test.go: ", `no column "town"`)
}

func TestALookupIsNotLeakedState(t *testing.T) {
	t.Run("Go", func(t *testing.T) {
		streamtest.RunJob(t, feeJob{}.build, func(job *streamtest.Job) {
			streamtest.ReplaceRawSource(job, "orders", 1)
			streamtest.ReplaceSource[Fee](job, "fees").Add(Fee{"north", 1})
			job.Elapse(time.Hour)
			job.WantNoState(t)
		})
	})
	t.Run("SQL", func(t *testing.T) {
		testRegions(t, func(job *streamtest.Job, sales, shops *streamtest.Source[string]) {
			shops.Add(`{"shop": "a", "region": "north"}`)
			sales.Add(`{"shop": "a"}`)
			job.WantNoState(t)
		}, `{"region":"north"}`)
	})
}

func TestRowsBeforeTheUpgradeThatAddsTheirTable(t *testing.T) {
	wantFailure(t, func(t testing.TB) {
		build, script := mapOrders(func(o Order) string { return o.Shop })
		streamtest.RunJob(t, build, func(job *streamtest.Job) {
			script(job)
			streamtest.ReplaceSource[Fee](job, "fees").Add(Fee{"north", 1})
		})
	}, "rows after that Upgrade")
}

func TestAModifiedLookupMapFailsTheTest(t *testing.T) {
	build := func(p *model.Pipeline) error {
		db, err := sql.Open("pgx", "postgres://localhost:1")
		fees := sqlio.Lookup(p, db, func(f Fee) string { return f.Shop }, sqlio.LookupOptions{Table: "fees"})
		transforms.Print(transforms.MapWith(transforms.Create(p, "west"), fees, func(shop string, fees map[string]Fee) int64 {
			fees[shop] = Fee{Shop: shop}
			return fees[shop].Cents
		}, model.Name("add fee")), model.Name("amounts"))
		return err
	}
	wantFailure(t, func(t testing.TB) {
		streamtest.RunJob(t, build, func(job *streamtest.Job) {
			streamtest.ReplaceSink[int64](job, "amounts")
			streamtest.ReplaceSource[Fee](job, "fees").Add(Fee{"north", 1})
			job.Checkpoint()
		})
	}, "add fee: the function modified its side input")
}

func TestARowThatIsTooLateToBeSortedFailsTheTest(t *testing.T) {
	test := func(t testing.TB, enclose func(*streamtest.Job, func())) {
		streamtest.RunJob(t, feeJob{}.build, func(job *streamtest.Job) {
			orders := streamtest.ReplaceRawSource(job, "orders", 2) // the second partition holds the watermark back
			streamtest.ReplaceSource[Fee](job, "fees").Add(Fee{"north", 1})
			orders.Send(0, order("north", 5, 11))
			enclose(job, func() { orders.Send(0, order("south", 5, 9)) })
		})
	}
	wantFailure(t, func(t testing.TB) { test(t, func(_ *streamtest.Job, step func()) { step() }) },
		"OrderByTime cannot sort 1 record behind the watermark", "job.WantLate")
	test(t, (*streamtest.Job).WantLate)
	wantFailure(t, func(t testing.TB) { test(t, func(job *streamtest.Job, _ func()) { job.WantLate(func() {}) }) }, "no element was too late")
}

func TestAnEditAddsALookupByAnotherColumn(t *testing.T) {
	const tables = `CREATE TABLE sales (shop text, clerk text)` + topic + `CREATE TABLE shops (shop text PRIMARY KEY, region text)` + database +
		`CREATE TABLE clerks (clerk text PRIMARY KEY, team text)` + database + `CREATE TABLE regions (region text)` + database
	const join = ` FROM sales LEFT JOIN shops FOR SYSTEM_TIME AS OF now() s ON s.shop = sales.shop`
	streamtest.RunJob(t, sqlJob(t, tables+`INSERT INTO regions SELECT region`+join), func(job *streamtest.Job) {
		sales := streamtest.ReplaceSource[string](job, "sales")
		regions := streamtest.ReplaceSink[string](job, "regions")
		streamtest.ReplaceSource[string](job, "shops").Add(`{"shop": "a", "region": "north"}`)
		sales.Add(`{"shop": "a", "clerk": "b"}`)

		clerks := streamtest.ReplaceSource[string](job, "clerks")
		job.Upgrade(sqlJob(t, tables+`INSERT INTO regions SELECT region || team`+join+` LEFT JOIN clerks FOR SYSTEM_TIME AS OF now() c ON c.clerk = sales.clerk`))
		clerks.Add(`{"clerk": "b", "team": " 1"}`)
		sales.Add(`{"shop": "a", "clerk": "b"}`)
		job.Checkpoint()
		regions.Want(t, `{"region":"north"}`, `{"region":"north 1"}`)
	})
}

func TestALookupKeyThatIsNotUniqueFailsTheJob(t *testing.T) {
	wantFailure(t, func(t testing.TB) {
		streamtest.RunJob(t, feeJob{}.build, func(job *streamtest.Job) {
			streamtest.ReplaceRawSource(job, "orders", 1)
			streamtest.ReplaceSource[Fee](job, "fees").Add(Fee{"north", 1}, Fee{"south", 1}, Fee{"north", 2})
			job.Checkpoint()
		})
	}, "several rows have the lookup key north")
}
