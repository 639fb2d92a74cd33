package wholejobs

import (
	"context"
	"encoding/json"
	"testing"
	"time"

	"github.com/millrace/millrace/io/jsonio"
	"github.com/millrace/millrace/io/kafkaio"
	"github.com/millrace/millrace/io/message"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/testing/streamtest"
	"github.com/millrace/millrace/transforms"
	"github.com/millrace/millrace/windowing"
)

var noCluster = kafkaio.Cluster{Brokers: []string{"localhost:1"}}

func topicNamed(name string) kafkaio.ReadOptions {
	return kafkaio.ReadOptions{Cluster: noCluster, Topics: []string{name}}
}

type purchase struct {
	Shop    string `json:"shop"`
	Cents   int64  `json:"cents"`
	Coupon  *string
	Address struct{ City string } `json:"address,omitzero"`
}

// send runs a job whose source is named "in" and whose output is named "out".
func send[T any](t testing.TB, build func(*model.Pipeline) error, records ...string) {
	streamtest.RunJob(t, build, func(job *streamtest.Job) {
		streamtest.ReplaceSink[T](job, "out")
		streamtest.ReplaceRawSource(job, "in", 1).Send(0, records...)
		job.Checkpoint()
	})
}

func printed(read func(*model.Pipeline) model.PCollection[purchase]) func(*model.Pipeline) error {
	return func(p *model.Pipeline) error {
		transforms.Print(read(p), model.Name("out"))
		return nil
	}
}

func TestAMisspelledKeyFailsTheTest(t *testing.T) {
	for name, read := range map[string]func(*model.Pipeline) model.PCollection[purchase]{
		"messages": func(p *model.Pipeline) model.PCollection[purchase] {
			return message.Read(p, kafkaio.Source(topicNamed("in")), message.Options[purchase]{}, model.Name("in"))
		},
		"files": func(p *model.Pipeline) model.PCollection[purchase] {
			return jsonio.Read(p, "in.jsonl", jsonio.Options[purchase]{}, model.Name("in"))
		},
		"the program's own decoder": func(p *model.Pipeline) model.PCollection[purchase] {
			return transforms.TryMap(kafkaio.Read(p, topicNamed("in"), model.Name("in")), func(_ context.Context, r kafkaio.Record) (v purchase, _ error) {
				err := json.Unmarshal(r.Value, &v)
				return v, err
			})
		},
	} {
		t.Run(name, func(t *testing.T) {
			for record, want := range map[string]string{
				`{"shop": "a", "amount": 5}`:                           `the key "amount"`,
				`{"shop": "a", "cents": 5, "cupon": "x"}`:              `the key "cupon"`,
				`{"shop": "a", "cents": 5, "address": {"town": "Ys"}}`: `the key "town"`,
			} {
				wantFailure(t, func(t testing.TB) { send[purchase](t, printed(read), record) }, want, "is never set", "as null")
			}

			send[purchase](t, printed(read), `{"shop": "a", "cents": 5, "trace": "x", "version": 2}`)
			send[purchase](t, printed(read), `{"shop": "a", "trace": "x"}`)
			send[purchase](t, printed(read), `{"shop": "a", "version": 2}`, `{"shop": "a", "cents": null}`)
		})
	}
}

func TestAFieldThatTheProgramSetsNeedsNoKey(t *testing.T) {
	annotated := printed(func(p *model.Pipeline) model.PCollection[purchase] {
		options := message.Options[purchase]{Annotate: func(v *purchase, m message.Message) { v.Shop = m.Topic }}
		purchases := message.Read(p, kafkaio.Source(topicNamed("in")), options, model.Name("in"))
		return transforms.Map(purchases, func(v purchase) purchase {
			v.Cents = 1
			return v
		})
	})
	send[purchase](t, annotated, `{"trace": "x", "version": 2}`)
}

func TestAMisspelledColumnFailsTheTest(t *testing.T) {
	copyOf := func(columns string) func(*model.Pipeline) error {
		return sqlJob(t, `CREATE TABLE "in" (shop text, cents bigint)`+topic+`CREATE TABLE "out" (shop text, cents bigint)`+database+
			`INSERT INTO "out" SELECT `+columns+` FROM "in"`)
	}
	const record = `{"shop": "a", "amount": 5}`
	wantFailure(t, func(t testing.TB) { send[string](t, copyOf("shop, cents"), record) }, `the key "amount"`, "the column cents is never set")

	send[string](t, copyOf("shop, 1"), record)
	send[string](t, copyOf("shop, cents"), `{"shop": "a", "cents": 5, "version": 2}`)
	send[string](t, copyOf("shop, cents"), `{"shop": "a", "trace": "x"}`)
}

func TestSecondsThatAreReadAsMillisecondsFailTheTest(t *testing.T) {
	inSource := printed(func(p *model.Pipeline) model.PCollection[purchase] {
		at := func(v purchase) model.Timestamp { return model.TimestampOf(time.UnixMilli(v.Cents)) }
		return message.Read(p, kafkaio.Source(topicNamed("in")), message.Options[purchase]{EventTime: at}, model.Name("in"))
	})
	inSQL := sqlJob(t, `CREATE TABLE "in" (cents bigint, at AS to_timestamp(cents / 1000), WATERMARK FOR at AS at)`+topic+
		`CREATE TABLE "out" (at timestamptz)`+database+`INSERT INTO "out" SELECT at FROM "in"`)

	for _, seconds := range []string{`{"cents": 1735689600}`, `{"cents": 1700000000}`} {
		want := []string{"seconds are read as milliseconds", `job.WantWarning("event-time-implausible", func() {`}
		wantFailure(t, func(t testing.TB) { send[purchase](t, inSource, seconds) }, want...)
		wantFailure(t, func(t testing.TB) { send[string](t, inSQL, seconds) }, want...)
	}

	// These tests count from 1970.
	send[purchase](t, inSource, `{"cents": 2000}`, `{"cents": 7654321}`)
	send[purchase](t, inSource, `{"cents": 1800000}`)
}

func TestADroppedRowFailsTheTest(t *testing.T) {
	wantFailure(t, func(t testing.TB) {
		streamtest.RunJob(t, shop{unordered: true}.build, func(job *streamtest.Job) {
			streamtest.ReplaceSink[Total](job, "totals")
			streamtest.ReplaceRawSource(job, "orders", 1).Send(0, order("north", 5, 12), order("north", 3, 9))
		})
	}, "shop_test.go:", "sums has dropped 1 element as too late", "job.WantDropped(")
}

func TestATestCanExpectDroppedRows(t *testing.T) {
	expect := func(t testing.TB, n int) {
		streamtest.RunJob(t, shop{unordered: true}.build, func(job *streamtest.Job) {
			totals := streamtest.ReplaceSink[Total](job, "totals")
			orders := streamtest.ReplaceRawSource(job, "orders", 1)
			orders.Send(0, order("north", 5, 9), order("north", 5, 12))
			job.Checkpoint()
			job.WantDropped(n, func() { orders.Send(0, order("north", 3, 9)) })
			job.Crash()
			job.Restart()
			job.Checkpoint()
			totals.Want(t, Total{"north", hour(9), 5})
		}, streamtest.CheckVariations("timeouts"))
	}
	expect(t, 1)
	wantFailure(t, func(t testing.TB) { expect(t, 2) }, "has dropped 1 element as too late, but was expected to drop 2")
}

func TestAProgramCanAcceptDroppedRows(t *testing.T) {
	toLateData := func() model.Option { return new(model.LateData[Order]).To() }
	for _, accept := range []func() model.Option{model.ExpectDrops, toLateData} {
		build := func(p *model.Pipeline) error {
			at := func(o Order) model.Timestamp { return model.TimestampOf(time.UnixMilli(o.Millis)) }
			orders := message.Read(p, kafkaio.Source(topicNamed("in")), message.Options[Order]{EventTime: at}, model.Name("in"))
			hourly := transforms.Window(orders, model.WindowingStrategy{Windows: windowing.Fixed{Size: time.Hour}})
			transforms.Print(transforms.Count(hourly, accept()), model.Name("out"))
			return nil
		}
		streamtest.RunJob(t, build, func(job *streamtest.Job) {
			streamtest.ReplaceRawSource(job, "in", 1).Send(0, order("north", 5, 12), order("north", 3, 9))
		})
	}
}

func TestLateRowsOfSQLFailTheTest(t *testing.T) {
	build := sqlJob(t, `CREATE TABLE "in" (at timestamptz, WATERMARK FOR at AS at)`+topic+`CREATE TABLE "out" (n bigint)`+database+
		`INSERT INTO "out" SELECT count(*) FROM TUMBLE("in", at, interval '1 hour') GROUP BY window_start, window_end`)
	wantFailure(t, func(t testing.TB) {
		send[string](t, build, `{"at": "2025-01-01T12:00:00Z"}`, `{"at": "2025-01-01T09:00:00Z"}`)
	}, "has dropped 1 element as too late", "job.WantDropped(1, ")
}

func TestATestCanExpectAWarning(t *testing.T) {
	build := sqlJob(t, `CREATE TABLE sales (cents bigint) WITH (connector = 'kafka', brokers = 'localhost:1', topic = 't', on_error = 'skip');
		CREATE TABLE copies (cents bigint)`+database+`INSERT INTO copies SELECT * FROM sales`)
	run := func(t testing.TB, more func(*streamtest.Job, *streamtest.RawSource)) {
		streamtest.RunJob(t, build, func(job *streamtest.Job) {
			sales := streamtest.ReplaceRawSource(job, "sales", 1)
			streamtest.ReplaceSink[string](job, "copies")
			job.WantWarning("row-skipped", func() { sales.Send(0, "{") })
			for range 2 {
				job.Crash()
				job.Restart()
			}
			job.Restart()
			more(job, sales)
		})
	}
	run(t, func(*streamtest.Job, *streamtest.RawSource) {})
	wantFailure(t, func(t testing.TB) {
		run(t, func(_ *streamtest.Job, sales *streamtest.RawSource) { sales.Send(0, "[") })
	}, "a row is skipped", `job.WantWarning("row-skipped", func() {`)
	wantFailure(t, func(t testing.TB) {
		run(t, func(job *streamtest.Job, _ *streamtest.RawSource) { job.WantWarning("row-skipped", job.Checkpoint) })
	}, `did not report the data warning "row-skipped"`)
}
