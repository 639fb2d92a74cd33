package kafkaio_test

import (
	"context"
	"fmt"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kfake"

	"github.com/millrace/millrace/io/kafkaio"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/sink"
	"github.com/millrace/millrace/runners/direct"
	"github.com/millrace/millrace/transforms"
)

// A compacted topic holds the price of each product on sale. The price of tea rises, and salt sells out.
func ExampleWrite_table() {
	fake := kfake.MustCluster(kfake.NumBrokers(1), kfake.SeedTopics(1, "prices"))
	defer fake.Close()
	cluster := kafkaio.Cluster{Brokers: fake.ListenAddrs()}

	var p model.Pipeline
	quotes := transforms.Create(&p, model.KVOf("tea", 3), model.KVOf("tea", 4), model.KVOf("salt", 1), model.KVOf("salt", 0))
	onSale := transforms.Filter(transforms.Table(quotes), func(kv model.KV[string, int]) bool { return kv.Value > 0 })
	prices := transforms.Map(onSale, func(kv model.KV[string, int]) kafkaio.Record {
		return kafkaio.Record{Key: []byte(kv.Key), Value: fmt.Append(nil, kv.Value)}
	}, transforms.KeepsKeys())
	kafkaio.Write(prices, kafkaio.WriteOptions{Cluster: cluster, Topic: "prices", Upserts: true})
	if _, err := (direct.Runner{Parallelism: 1}).Run(context.Background(), &p); err != nil { // one task, so that quotes stay in order
		fmt.Println(err)
	}

	var again model.Pipeline
	written := kafkaio.Read(&again, kafkaio.ReadOptions{Cluster: cluster, Topics: []string{"prices"}, Start: kafkaio.Earliest(), ToEnd: true})
	records, err := direct.Collect(context.Background(), written)
	if err != nil {
		fmt.Println(err)
	}
	for _, r := range records {
		if r.Value == nil {
			fmt.Printf("%s: a tombstone\n", r.Key)
			continue
		}
		fmt.Printf("%s: %s\n", r.Key, r.Value)
	}
	// Unordered output:
	// tea: 3
	// tea: 4
	// salt: 1
	// salt: a tombstone
}

func TestUpsertsNeedAKey(t *testing.T) {
	c := inProcess(t)
	p := start(t, kafkaio.WriteOptions{Cluster: c.Cluster, Topic: c.topic(t, 1), Upserts: true})
	err := p.w.Write(ctx, &kafkaio.Record{Value: []byte("a")}, &model.Meta{})
	if err == nil || !strings.Contains(err.Error(), "has no key, which WriteOptions.Upserts requires; set its Key") {
		t.Errorf("got %v", err)
	}
}

// If each record specifies its own topic, keys are scoped to that topic.
func TestKeysOfSeveralTopics(t *testing.T) {
	key := func(o kafkaio.WriteOptions, topic, key string) string {
		keyed := kafkaio.Sink(o).(sink.Keyed[kafkaio.Record])
		return string(keyed.AppendKey(nil, &kafkaio.Record{Topic: topic, Key: []byte(key)}))
	}
	if o := (kafkaio.WriteOptions{}); key(o, "a", "k") == key(o, "b", "k") || key(o, "a", "bk") == key(o, "ab", "k") {
		t.Error("records of different topics have the same key")
	}
	if o := (kafkaio.WriteOptions{Topic: "t"}); key(o, "a", "k") != key(o, "b", "k") {
		t.Error("records with the same topic and key have different sink keys")
	}
}
