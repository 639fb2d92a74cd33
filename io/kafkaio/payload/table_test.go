package payload_test

import (
	"context"
	"encoding/json"
	"errors"
	"testing"
	"time"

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

func TestAPlaceholderIsNoDeadLetter(t *testing.T) {
	var p model.Pipeline
	var bad transforms.DeadLetters[kafkaio.Record]
	records := transforms.Create(&p, changeOf("u", nil, map[string]any{"body": unavailable}))
	transforms.TryMap(records, payload.DebeziumRow(payload.JSON[payload.Envelope[article]]()), bad.To())
	transforms.ForEach(bad.Collection(), func(transforms.DeadLetter[kafkaio.Record]) {})
	_, err := direct.Runner{Parallelism: 1}.Run(t.Context(), &p)
	wantError(t, err, "column Body", "payload.DebeziumPartialRow")
}

func TestAnUnknownColumnNeedsAnOption(t *testing.T) {
	run := func(column string, opts ...model.Option) error {
		var p model.Pipeline
		records := transforms.Create(&p, changeOf("u", nil, map[string]any{column: toastable()[column][1]}))
		rows := transforms.TryMap(records, payload.DebeziumPartialRow(payload.JSON[payload.Envelope[article]]()))
		payload.DebeziumTable(rows, time.Hour, opts...)
		_, err := direct.Runner{Parallelism: 1}.Run(t.Context(), &p)
		return err
	}
	for column := range toastable() {
		wantError(t, run(column), "no earlier value", "payload.AllowPlaceholders()")
		if err := run(column, payload.AllowPlaceholders()); err != nil {
			t.Errorf("%s: %v", column, err)
		}
	}
}
