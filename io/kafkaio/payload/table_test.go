package payload_test

import (
	"context"
	"encoding/json"
	"errors"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/io/kafkaio"
	"github.com/millrace/millrace/io/kafkaio/payload"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/runners"
	"github.com/millrace/millrace/runners/direct"
	"github.com/millrace/millrace/runners/restart"
	"github.com/millrace/millrace/transforms"
)

func TestUnchangedColumnsOfRowsThatAreMaps(t *testing.T) {
	var p model.Pipeline
	records := transforms.Create(&p, changeOf("c", nil, map[string]any{"title": "old", "body": "long"}), changeOf("u", nil, map[string]any{"title": "new", "body": unavailable}))
	rows := transforms.TryMap(records, payload.DebeziumPartialRow(payload.JSON[payload.Envelope[map[string]string]]()))
	var last map[string]string
	transforms.ForEach(transforms.Changes(payload.DebeziumTable(rows, time.Hour)), func(c transforms.Change[model.KV[string, map[string]string]]) { last = c.New.Value })
	if _, err := (direct.Runner{Parallelism: 1}).Run(t.Context(), &p); err != nil || !equal(last, map[string]string{"title": "new", "body": "long"}) {
		t.Errorf("got %v, %v", last, err)
	}
}

// A job stores a row in an UpsertTable. Its next version uses DebeziumTable, and receives an update in which
// all large columns are unchanged.
func TestUnchangedColumnsKeepTheValuesOfARestoredTable(t *testing.T) {
	stored, update := map[string]any{"title": "old"}, map[string]any{"title": "new"}
	for column, v := range toastable() {
		stored[column], update[column] = v[0], v[1]
	}
	cluster, stopBroker := brokerWithTable("articles", "1", string(changeOf("c", nil, stored).Value))
	defer stopBroker()
	dir, format := t.TempDir(), payload.JSON[payload.Envelope[article]]()
	runUntil := func(title string, table func(model.PCollection[kafkaio.Record]) model.PCollection[model.KV[string, article]]) (last article) {
		var p model.Pipeline
		stop := make(chan struct{})
		records := kafkaio.Read(&p, kafkaio.ReadOptions{Cluster: cluster, Topics: []string{"articles"}, Start: kafkaio.Earliest()})
		transforms.ForEachElement(transforms.Changes(table(records)), func(_ context.Context, e model.Element[transforms.Change[model.KV[string, article]]]) error {
			if last = e.Value.New.Value; last.Title == title {
				close(stop)
			}
			return nil
		})
		if _, err := (direct.Runner{Parallelism: 1, Stop: stop, Checkpoints: direct.Checkpoints{Dir: dir, Every: time.Hour}}).Run(t.Context(), &p); !errors.Is(err, runners.ErrStopped) {
			t.Fatal(err)
		}
		return last
	}
	want := runUntil("old", func(c model.PCollection[kafkaio.Record]) model.PCollection[model.KV[string, article]] {
		return transforms.UpsertTable(transforms.TryMap(c, payload.DebeziumRow(format)), time.Hour)
	})

	client, err := kgo.NewClient(kgo.SeedBrokers(cluster.Brokers...))
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	if err := client.ProduceSync(t.Context(), &kgo.Record{Topic: "articles", Key: []byte("1"), Value: changeOf("u", nil, update).Value}).FirstErr(); err != nil {
		t.Fatal(err)
	}
	var p model.Pipeline // the unchanged program fails, and the remedy resumes from its checkpoint
	records := kafkaio.Read(&p, kafkaio.ReadOptions{Cluster: cluster, Topics: []string{"articles"}, Start: kafkaio.Earliest()})
	table := transforms.UpsertTable(transforms.TryMap(records, payload.DebeziumRow(format)), time.Hour)
	transforms.ForEachElement(transforms.Changes(table), func(context.Context, model.Element[transforms.Change[model.KV[string, article]]]) error {
		return errors.New("the row was stored")
	})
	_, err = direct.Runner{Parallelism: 1, Restart: restart.None{}, Checkpoints: direct.Checkpoints{Dir: dir, Every: time.Hour}}.Run(t.Context(), &p)
	wantError(t, err, "unchanged TOAST", "payload.DebeziumTable")

	got := runUntil("new", func(c model.PCollection[kafkaio.Record]) model.PCollection[model.KV[string, article]] {
		return payload.DebeziumTable(transforms.TryMap(c, payload.DebeziumPartialRow(format)), time.Hour)
	})
	if want.Title = "new"; !equal(got, want) {
		text, _ := json.Marshal(got)
		t.Errorf("the row is %s", text)
	}
}

func TestTablesRejectUnreplacedPlaceholders(t *testing.T) {
	type row = model.KV[string, *article]
	type rows = model.PCollection[row]
	upsert := func(c rows) { transforms.UpsertTable(c, time.Hour) }
	decode := payload.DebeziumRow(payload.JSON[payload.Envelope[article]]())
	run := func(column string, table func(rows)) error {
		var p model.Pipeline
		records := transforms.Create(&p, changeOf("u", nil, map[string]any{column: toastable()[column][1]}), changeOf("d", nil, nil))
		table(transforms.TryMap(records, func(ctx context.Context, r kafkaio.Record) (row, error) { return decode(ctx, r) }))
		ctx, _ := logged(t)
		_, err := direct.Runner{Parallelism: 1}.Run(ctx, &p)
		return err
	}
	for column := range toastable() {
		wantError(t, run(column, upsert), "unchanged TOAST", "payload.DebeziumTable")
	}
	updates := func(c rows) rows { return transforms.Filter(c, func(r row) bool { return r.Value != nil }) }
	for name, c := range map[string]struct {
		table func(rows)
		want  string
	}{
		"Table":         {func(c rows) { transforms.Table(c) }, "column Body"},
		"ExpiringTable": {func(c rows) { transforms.ExpiringTable(c, time.Hour) }, "column Body"},
		"MergeTable":    {func(c rows) { transforms.MergeTable(c, time.Hour, func(_, _ *article) {}) }, "column Body"},
		"converted": {func(c rows) {
			transforms.UpsertTable(transforms.Map(updates(c), func(r row) model.KV[int, *string] { return model.KV[int, *string]{Value: &r.Value.Body} }), time.Hour)
		}, "the row has Debezium's placeholder"},
		"replaced before the table": {func(c rows) {
			upsert(transforms.Map(updates(c), func(r row) row { return row{Key: r.Key, Value: &article{Body: "fetched"}} }))
		}, ""},
		"replaced by MergeTable": {func(c rows) { transforms.MergeTable(c, time.Hour, func(_, a *article) { a.Body = "fetched" }) }, ""},
		"DebeziumTable":          {func(c rows) { payload.DebeziumTable(c, time.Hour) }, ""},
		"another source": {func(c rows) {
			upsert(transforms.Create(c.Pipeline(), row{Value: &article{Body: unavailable}}))
		}, ""},
	} {
		t.Run(name, func(t *testing.T) {
			if err := run("body", c.table); c.want != "" {
				wantError(t, err, c.want)
			} else if err != nil {
				t.Error(err)
			}
		})
	}
}

func TestTablesCheckRowsThatAreConvertedWhileDecoding(t *testing.T) {
	type row = model.KV[string, *string]
	decode := payload.DebeziumRow(payload.JSON[payload.Envelope[article]]())
	for _, replace := range []bool{false, true} {
		var p model.Pipeline
		records := transforms.Create(&p, changeOf("u", nil, map[string]any{"body": unavailable}))
		transforms.UpsertTable(transforms.TryMap(records, func(ctx context.Context, r kafkaio.Record) (row, error) {
			decoded, err := decode(ctx, r)
			if err != nil || replace {
				return row{Key: decoded.Key, Value: new("fetched")}, err
			}
			return row{Key: decoded.Key, Value: &decoded.Value.Body}, nil
		}), time.Hour)
		ctx, _ := logged(t)
		if _, err := (direct.Runner{Parallelism: 1}).Run(ctx, &p); !replace {
			wantError(t, err, "Debezium's placeholder")
		} else if err != nil {
			t.Error(err)
		}
	}
}

func TestATopicOfUpsertsRejectsPlaceholders(t *testing.T) {
	cluster, err := kfake.NewCluster(kfake.SeedTopics(1, "out"))
	if err != nil {
		t.Fatal(err)
	}
	defer cluster.Close()
	type post struct{ Body string }
	format := payload.JSON[payload.Envelope[post]]()
	type other struct{ Body string }
	run := func(upserts bool, encode func(model.PCollection[kafkaio.Record]) model.PCollection[kafkaio.Record], body string) error {
		var p model.Pipeline
		records := transforms.Create(&p, changeOf("u", nil, map[string]any{"Body": body}))
		kafkaio.Write(encode(records), kafkaio.WriteOptions{Cluster: kafkaio.Cluster{Brokers: cluster.ListenAddrs()}, Topic: "out", Upserts: upserts})
		ctx, _ := logged(t)
		_, err := direct.Runner{Parallelism: 1}.Run(ctx, &p)
		return err
	}
	strict := reencoding(payload.DebeziumRow(format))
	wantError(t, run(true, strict, unavailable), "Debezium's placeholder", "DebeziumPartialRow")
	for name, err := range map[string]error{
		"appends":     run(false, strict, unavailable),
		"a mention":   run(true, strict, `about "`+unavailable+`"`),
		"partial":     run(true, reencoding(payload.DebeziumPartialRow(payload.JSON[payload.Envelope[other]]())), unavailable),
		"not decoded": run(true, func(c model.PCollection[kafkaio.Record]) model.PCollection[kafkaio.Record] { return c }, unavailable),
	} {
		if err != nil {
			t.Errorf("%s: %v", name, err)
		}
	}
}

func reencoding[T any](decode func(context.Context, kafkaio.Record) (model.KV[string, *T], error)) func(model.PCollection[kafkaio.Record]) model.PCollection[kafkaio.Record] {
	return func(c model.PCollection[kafkaio.Record]) model.PCollection[kafkaio.Record] {
		return transforms.TryMap(transforms.TryMap(c, decode), func(_ context.Context, row model.KV[string, *T]) (kafkaio.Record, error) {
			value, err := json.Marshal(row.Value)
			return kafkaio.Record{Key: []byte(row.Key), Value: value}, err
		})
	}
}
