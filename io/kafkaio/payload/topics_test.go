package payload_test

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sr"
	"google.golang.org/protobuf/types/known/apipb"

	"github.com/millrace/millrace/io/kafkaio"
	"github.com/millrace/millrace/io/kafkaio/payload"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/runners/direct"
	"github.com/millrace/millrace/transforms"
	"github.com/millrace/millrace/windowing"
)

func TestFromTopicToTopic(t *testing.T) {
	newVisit := func(name, root string) visit { return visit{name, root} }
	nameOf := func(v visit) string { return v.Name }
	rootOf := func(v visit) string { return v.Root }
	t.Run("JSON", func(t *testing.T) {
		scenario[visit]{payload.JSON[visit](), sr.Schema{Type: sr.TypeJSON, Schema: jsonSchema}, newVisit, nameOf, rootOf}.run(t)
	})
	t.Run("Avro", func(t *testing.T) {
		scenario[visit]{payload.Avro[visit](visits), sr.Schema{Schema: avroSchema}, newVisit, nameOf, rootOf}.run(t)
	})
	t.Run("Protobuf", func(t *testing.T) {
		newMixin := func(name, root string) *apipb.Mixin { return &apipb.Mixin{Name: name, Root: root} }
		scenario[*apipb.Mixin]{payload.Protobuf[apipb.Mixin](), sr.Schema{Type: sr.TypeProtobuf, Schema: protoSchema}, newMixin, (*apipb.Mixin).GetName, (*apipb.Mixin).GetRoot}.run(t)
	})
}

// A scenario counts visits by name and hour. It writes the counts in the input's format, with the hour and the count in
// the Root field.
type scenario[T any] struct {
	format     payload.Format[T]
	schema     sr.Schema
	make       func(name, root string) T
	name, root func(T) string
}

func (s scenario[T]) run(t *testing.T) {
	fake, err := kfake.NewCluster(kfake.NumBrokers(1), kfake.SeedTopics(1, "visits", "counts", "dead"))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(fake.Close)
	registry, client := schemaRegistry(t)
	registry.SeedSchema("visits-value", 1, 1, s.schema)
	format, err := s.format.Registered(t.Context(), client, "visits-value")
	if err != nil {
		t.Fatal(err)
	}
	cluster := kafkaio.Cluster{Brokers: fake.ListenAddrs()}
	encode := func(v T) []byte {
		b, err := format.Encode(v)
		if err != nil {
			t.Error(err)
		}
		return b
	}
	put(t, cluster, encode(s.make("ann", "/")), []byte("broken"), encode(s.make("bob", "/")), encode(s.make("ann", "/a")))

	var p model.Pipeline
	records := readAll(&p, cluster, "visits")
	var bad transforms.DeadLetters[kafkaio.Record]
	good := transforms.TryMap(records, format.Value, bad.To())
	hours := transforms.Window(transforms.Map(good, s.name), model.WindowingStrategy{Windows: windowing.Fixed{Size: time.Hour}})
	counts := transforms.MapElement(transforms.Count(hours), func(e model.Element[model.KV[string, int64]]) T {
		return s.make(e.Value.Key, fmt.Sprint(e.Window.Start.Time().UTC().Hour(), "h: ", e.Value.Value))
	})
	encoded := transforms.TryMap(counts, func(_ context.Context, count T) (kafkaio.Record, error) {
		value, err := format.Encode(count)
		return kafkaio.Record{Value: value}, err
	})
	kafkaio.Write(encoded, kafkaio.WriteOptions{Cluster: cluster, Topic: "counts"})
	letters := transforms.Map(bad.Collection(), func(d transforms.DeadLetter[kafkaio.Record]) kafkaio.Record {
		return kafkaio.Record{Key: []byte(d.Cause), Value: d.Element.Value}
	})
	kafkaio.Write(letters, kafkaio.WriteOptions{Cluster: cluster, Topic: "dead"})
	if err := direct.Run(t.Context(), &p); err != nil {
		t.Fatal(err)
	}

	var written model.Pipeline
	lines := transforms.TryMap(readAll(&written, cluster, "counts"), func(ctx context.Context, r kafkaio.Record) (string, error) {
		v, err := format.Value(ctx, r)
		return s.name(v) + " " + s.root(v), err
	})
	want(t, lines, "ann 6h: 1", "ann 7h: 1", "bob 7h: 1")
	var dead model.Pipeline
	causes := transforms.Map(readAll(&dead, cluster, "dead"), func(r kafkaio.Record) string {
		cause, _, _ := strings.Cut(string(r.Key), ": the schema registry wire format")
		return string(r.Value) + ": " + cause
	})
	want(t, causes, "broken: topic visits, partition 0, offset 1: value: there is no schema ID")
}

// put writes values to the topic "visits", with timestamps half an hour apart.
func put(t *testing.T, cluster kafkaio.Cluster, values ...[]byte) {
	t.Helper()
	client, err := kgo.NewClient(kgo.SeedBrokers(cluster.Brokers...), kgo.DefaultProduceTopic("visits"))
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	for i, v := range values {
		at := time.Date(2024, 1, 1, 6, 30*i, 0, 0, time.UTC)
		if err := client.ProduceSync(t.Context(), &kgo.Record{Value: v, Timestamp: at}).FirstErr(); err != nil {
			t.Fatal(err)
		}
	}
}

func readAll(p *model.Pipeline, cluster kafkaio.Cluster, topic string) model.PCollection[kafkaio.Record] {
	return kafkaio.Read(p, kafkaio.ReadOptions{Cluster: cluster, Topics: []string{topic}, Start: kafkaio.Earliest(), ToEnd: true})
}

func want(t *testing.T, lines model.PCollection[string], want ...string) {
	t.Helper()
	got, err := direct.Collect(t.Context(), lines)
	if err != nil {
		t.Fatal(err)
	}
	slices.Sort(got)
	if d := cmp.Diff(want, got); d != "" {
		t.Error(d)
	}
}
