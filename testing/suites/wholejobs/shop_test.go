package wholejobs

import (
	"context"
	"database/sql"
	"fmt"
	"strings"
	"testing"
	"time"

	_ "github.com/jackc/pgx/v5/stdlib"

	"github.com/millrace/millrace/io/kafkaio"
	"github.com/millrace/millrace/io/message"
	"github.com/millrace/millrace/io/sqlio"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/source"
	"github.com/millrace/millrace/model/state"
	"github.com/millrace/millrace/testing/streamtest"
	"github.com/millrace/millrace/transforms"
	"github.com/millrace/millrace/windowing"
)

var midnight = time.Date(2025, time.January, 1, 0, 0, 0, 0, time.UTC)

func hour(h int) time.Time { return midnight.Add(time.Duration(h) * time.Hour) }

type Order struct {
	Shop          string
	Cents, Millis int64
}

type Total struct {
	Shop  string
	Hour  time.Time
	Cents int64
}

type amount = model.KV[string, int64]

func order(shop string, cents int64, h int) string {
	return fmt.Sprintf(`{"shop": %q, "cents": %d, "millis": %d}`, shop, cents, hour(h).UnixMilli())
}

// A shop is a job from Kafka to PostgreSQL. The zero value has no mistake.
type shop struct {
	unordered, takesMicros, neverIdle, shortKey, failsOnBadInput bool
	totalsName                                                   string
	// newAdjuster returns a function that is applied to each amount.
	newAdjuster func() func(amount) amount
}

func (s shop) build(p *model.Pipeline) error {
	options := message.Options[Order]{
		EventTime:  func(o Order) model.Timestamp { return model.TimestampOf(time.UnixMilli(o.Millis)) },
		Watermarks: source.BoundedOutOfOrderness(time.Second).IdleAfter(time.Minute),
	}
	if s.takesMicros {
		options.EventTime = func(o Order) model.Timestamp { return model.Timestamp(o.Millis) }
	}
	if s.neverIdle {
		options.Watermarks = options.Watermarks.IdleAfter(0)
	}
	topic := kafkaio.Source(kafkaio.ReadOptions{Cluster: kafkaio.Cluster{Brokers: []string{"localhost:1"}}, Topics: []string{"orders"}})
	var orders model.PCollection[Order]
	if s.failsOnBadInput {
		orders = message.Read(p, topic, options, model.Name("orders"))
	} else {
		var invalid transforms.DeadLetters[kafkaio.Record]
		orders = message.Read(p, topic, options, invalid.To(), model.Name("orders"))
		transforms.Print(invalid.Collection(), model.Name("invalid"))
	}

	amounts := transforms.Map(orders, func(o Order) amount { return model.KVOf(o.Shop, o.Cents) })
	if s.newAdjuster != nil {
		amounts = transforms.Map(amounts, s.newAdjuster(), model.Name("adjust"))
	}
	hourly := transforms.Window(amounts, model.WindowingStrategy{Windows: windowing.Fixed{Size: time.Hour}})
	sums := transforms.CombinePerKey(hourly, transforms.Sum, model.Name("sums"+s.totalsName))
	totals := transforms.MapElement(sums, func(e model.Element[amount]) Total { return Total{e.Value.Key, e.Window.Start.Time(), e.Value.Value} })
	key := []string{"shop", "hour"}
	if s.shortKey {
		key = key[:1]
	}
	db, err := sql.Open("pgx", "postgres://localhost:1")
	sqlio.Write(totals, db, "totals", sqlio.Upsert[Total]("totals", key...), sqlio.WriteOptions{})

	if !s.unordered {
		amounts = transforms.OrderByTime(amounts, nil, model.Name("in order"))
	}
	transforms.Print(transforms.ParDoKeyed(amounts, timeout{state.NewEventTimer("gone")}, model.Name("timeouts")), model.Name("alerts"))
	return err
}

type timeout struct{ gone state.EventTimer }

func (f timeout) Cells() []state.Cell { return []state.Cell{f.gone} }

func (f timeout) Process(_ context.Context, e *transforms.Keyed[string, int64], _ transforms.Output[string]) error {
	f.gone.Set(e, e.Timestamp.Add(time.Hour))
	return nil
}

func (timeout) OnTimer(_ context.Context, f *transforms.Firing[string], out transforms.Output[string]) error {
	out.Emit(f.Key + " " + f.At.Time().Format("15:04"))
	return nil
}

// A failingTest records the failures of a test.
type failingTest struct {
	*testing.T
	text strings.Builder
}

func (f *failingTest) Error(args ...any) { fmt.Fprintln(&f.text, args...) }

func (f *failingTest) Fatalf(format string, args ...any) { f.Fatal(fmt.Sprintf(format, args...)) }

func (f *failingTest) Fatal(args ...any) {
	f.Error(args...)
	panic(f)
}

// wantFailure asserts that a test fails with all the given texts.
func wantFailure(t *testing.T, test func(testing.TB), texts ...string) {
	t.Helper()
	f := &failingTest{T: t}
	defer func() {
		if r := recover(); r != nil && r != any(f) {
			panic(r)
		}
		t.Log(&f.text)
		for _, text := range texts {
			if !strings.Contains(f.text.String(), text) {
				t.Errorf("the failure lacks %q", text)
			}
		}
	}()
	test(f)
}

// testADay is the test that a user would write.
func (s shop) testADay(t testing.TB) {
	streamtest.RunJob(t, s.build, func(job *streamtest.Job) {
		orders := streamtest.ReplaceRawSource(job, "orders", 2)
		totals := streamtest.ReplaceSink[Total](job, "totals")
		alerts := streamtest.ReplaceSink[string](job, "alerts")

		orders.Send(0, order("north", 5, 9), order("south", 7, 11))
		orders.Send(1, order("east", 1, 11))
		orders.Send(0, order("north", 3, 12), order("south", 2, 14))
		job.Elapse(2 * time.Minute)
		totals.Want(t, Total{"north", hour(9), 5}, Total{"south", hour(11), 7}, Total{"east", hour(11), 1}, Total{"north", hour(12), 3})
		if !s.unordered {
			alerts.Want(t, "north 10:00", "south 12:00", "east 12:00", "north 13:00")
		}
	}, streamtest.CheckVariations(), streamtest.CheckContracts())
}

func TestACorrectJobPasses(t *testing.T) { shop{}.testADay(t) }

func TestMistakesAreFound(t *testing.T) {
	counter := func() func(amount) amount {
		count := int64(0)
		return func(a amount) amount {
			count++
			return model.KVOf(a.Key, count)
		}
	}
	global := counter()
	recent := func(a amount) amount {
		if time.Since(midnight) > 30*24*time.Hour {
			a.Value = 0
		}
		return a
	}
	seen := map[amount]bool{}
	cache := func(a amount) amount {
		if seen[a] {
			return amount{Key: a.Key}
		}
		seen[a] = true
		return a
	}
	always := func(f func(amount) amount) shop { return shop{newAdjuster: func() func(amount) amount { return f }} }

	for name, c := range map[string]struct {
		job  shop
		want []string
	}{
		"timers without order": {shop{unordered: true}, []string{"shop_test.go:", "timeouts: the results differ", "one backlog", "key:         north", "OrderByTime"}},
		"a wrong unit":         {shop{takesMicros: true}, []string{"event times from 1970-01-21"}},
		"an idle partition":    {shop{neverIdle: true}, []string{"partition 1 of orders: 1 record", "it holds back the other partitions"}},
		"a short key":          {shop{shortKey: true}, []string{"a later row with the same key (shop) has replaced it"}},
		"a local counter":      {shop{newAdjuster: counter}, []string{"adjust: the results differ with a restart after", "state cells"}},
		"a global counter":     {always(global), []string{"adjust: the results differ when the same script runs again"}},
		"a global cache":       {always(cache), []string{"adjust: the results differ when the same script runs again"}},
		"the clock":            {always(recent), []string{"adjust: the results differ when the script runs on a later date, at 2025-02-10"}},
	} {
		t.Run(name, func(t *testing.T) { wantFailure(t, c.job.testADay, c.want...) })
	}
}

func TestTwoRecordsShowATimerWithoutOrder(t *testing.T) {
	wantFailure(t, func(t testing.TB) {
		streamtest.RunJob(t, shop{unordered: true}.build, func(job *streamtest.Job) {
			streamtest.ReplaceSink[Total](job, "totals")
			streamtest.ReplaceRawSource(job, "orders", 2).Send(0, order("north", 5, 9), order("north", 3, 12))
		}, streamtest.CheckVariations())
	}, "timeouts: the results differ when the watermark advances before shop_test.go:", "north 10:00")
}

// Deduplicate may differ by definition, and OrderByTime holds all elements until the end. Neither may hide the counter.
func TestACounterIsFoundDownstream(t *testing.T) {
	build := func(p *model.Pipeline) error {
		topic := kafkaio.Source(kafkaio.ReadOptions{Cluster: kafkaio.Cluster{Brokers: []string{"localhost:1"}}, Topics: []string{"amounts"}})
		amounts := message.Read(p, topic, message.Options[amount]{}, model.Name("amounts"))
		count := 0
		ordered := transforms.OrderByTime(transforms.DeduplicateByProcessingTime(amounts, func(a amount) string { return a.Key }, time.Hour), nil)
		transforms.Print(transforms.Map(ordered, func(amount) string { count++; return fmt.Sprint(count) }, model.Name("number")))
		return nil
	}
	test := func(t testing.TB, except ...string) {
		streamtest.RunJob(t, build, func(job *streamtest.Job) {
			amounts := streamtest.ReplaceRawSource(job, "amounts", 2)
			for _, key := range []string{"a", "b", "c"} {
				amounts.Send(0, `{"Key": "`+key+`"}`)
				job.Elapse(time.Second)
			}
		}, streamtest.CheckVariations(except...))
	}
	wantFailure(t, func(t testing.TB) { test(t) }, "number: the results differ with a restart")
	wantFailure(t, func(t testing.TB) { test(t, "numbers") }, `no transform "numbers"`, `"number"`)
	test(t, "number")
}

func TestOnlyPermittedOrdersAreTried(t *testing.T) {
	keepFirst := func(t testing.TB, watermark model.Timestamp) {
		var p model.Pipeline
		amounts := streamtest.NewStream[amount](&p).Add(10, amount{Key: "a", Value: 1}).Watermark(watermark).Add(20, amount{Key: "a", Value: 2}).End()
		seen := state.NewValue[bool]("seen")
		streamtest.Capture(transforms.DoKeyed(amounts, []state.Cell{seen}, func(_ context.Context, e *transforms.Keyed[string, int64], out transforms.Output[string]) error {
			if !seen.Get(e) {
				out.Emit(fmt.Sprint(e.Value))
			}
			seen.Set(e, true)
			return nil
		}))
		streamtest.Run(t, &p, streamtest.CheckVariations())
	}
	keepFirst(t, 15)
	wantFailure(t, func(t testing.TB) { keepFirst(t, 5) }, "DoKeyed: the results differ when [step 3", "arrives before [step 1")
}

func TestACrashLosesAndRepeatsNoRow(t *testing.T) {
	streamtest.RunJob(t, shop{}.build, func(job *streamtest.Job) {
		orders := streamtest.ReplaceSource[Order](job, "orders")
		totals := streamtest.ReplaceSink[Total](job, "totals")
		alerts := streamtest.ReplaceSink[string](job, "alerts")

		orders.Add(Order{"north", 5, hour(9).UnixMilli()})
		job.Checkpoint()
		orders.Add(Order{"north", 2, hour(9).UnixMilli()}, Order{"south", 1, hour(11).UnixMilli()})
		totals.Want(t)
		job.Crash()
		job.Elapse(30 * 24 * time.Hour)
		orders.Add(Order{"south", 1, hour(11).UnixMilli()})
		job.Restart()
		job.Checkpoint()
		totals.Want(t, Total{"north", hour(9), 7})
		alerts.Want(t, "north 10:00", "north 10:00") // Print is not transactional
		job.End()
		totals.Want(t, Total{"north", hour(9), 7}, Total{"south", hour(11), 2})
	}, streamtest.CheckVariations(), streamtest.Parallelism(3))
}

func TestUpgradesFollowTheRemediesOfTheirErrors(t *testing.T) {
	streamtest.RunJob(t, shop{failsOnBadInput: true}.build, func(job *streamtest.Job) {
		orders := streamtest.ReplaceRawSource(job, "orders", 1)
		totals := streamtest.ReplaceSink[Total](job, "totals")
		orders.Send(0, order("north", 5, 9))
		job.Checkpoint()
		job.WantError("pass a transforms.DeadLetters", func() { orders.Send(0, "{") })

		invalid := streamtest.ReplaceSink[transforms.DeadLetter[kafkaio.Record]](job, "invalid")
		job.Upgrade(shop{}.build)
		if rows := invalid.Rows(); len(rows) != 1 || rows[0].Element.Offset != 1 || rows[0].Element.Topic != "orders" {
			t.Errorf("got the dead letters %v", rows)
		}
		orders.Send(0, order("south", 1, 11))

		renamed := shop{totalsName: " by hour"}.build
		job.WantError("-allow-dropped-state", func() { job.Upgrade(renamed) })
		job.Upgrade(renamed, "-allow-dropped-state")
		job.End()
		totals.Want(t, Total{"north", hour(9), 5})
	}, streamtest.CheckVariations())
}

func TestMistakesInAScript(t *testing.T) {
	replaceAll := func(job *streamtest.Job) *streamtest.Source[Order] {
		streamtest.ReplaceSink[Total](job, "totals")
		return streamtest.ReplaceSource[Order](job, "orders")
	}
	for want, script := range map[string]func(*streamtest.Job){
		`the source "orders" may contact a server`: func(*streamtest.Job) {},
		`the sink "totals" may contact a server`:   func(job *streamtest.Job) { streamtest.ReplaceRawSource(job, "orders", 1) },
		`"orders" has wholejobs.Order`:             func(job *streamtest.Job) { streamtest.ReplaceRawSource(job, "order", 1) },
		`"alerts" has string`:                      func(job *streamtest.Job) { streamtest.ReplaceSink[string](job, "alert") },
		"is wholejobs.Total, not string":           func(job *streamtest.Job) { streamtest.ReplaceSink[string](job, "totals") },
		"the program derives the watermark":        func(job *streamtest.Job) { replaceAll(job).Watermark(hour(1)) },
		"is not a table":                           func(job *streamtest.Job) { replaceAll(job).Delete(Order{}) },
		"call Restart or Upgrade first":            func(job *streamtest.Job) { replaceAll(job); job.Crash(); job.Checkpoint() },
		"-allow-changed-io, -allow-dropped-state":  func(job *streamtest.Job) { job.Upgrade(shop{}.build, "-force") },
		"the job did not fail":                     func(job *streamtest.Job) { replaceAll(job); job.WantError("", job.Checkpoint) },
	} {
		t.Run(want, func(t *testing.T) {
			wantFailure(t, func(t testing.TB) { streamtest.RunJob(t, shop{}.build, script) }, want)
		})
	}
}
