package kafkaio_test

import (
	"errors"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/testutil/ontime"
	"github.com/millrace/millrace/io/kafkaio"
	"github.com/millrace/millrace/model/source"
)

func TestOrderedInputIsNeverLate(t *testing.T) {
	t.Parallel()
	ontime.ForEachSeed(t, func(t *testing.T, seed uint64) {
		everyBroker(t, func(t *testing.T, c *testCluster) {
			const partitions = 4
			topic := c.topic(t, partitions)
			newSource := func() source.Source[kafkaio.Record] {
				return kafkaio.Source(kafkaio.ReadOptions{Cluster: c.Cluster, Topics: []string{topic}})
			}
			b := ontime.Backend{
				Read:       ontime.Reading(newSource, func(r kafkaio.Record) int64 { return ontime.Decode(r.Value) }),
				Partitions: partitions,
				Append: func(partition int, second int64) {
					r := &kgo.Record{Topic: topic, Partition: int32(partition), Value: ontime.Encode(second)}
					if err := c.client.ProduceSync(t.Context(), r).FirstErr(); err != nil {
						t.Fatal(err)
					}
				},
				Obstacles: []ontime.Obstacle{c.openTransaction(t, topic, partitions)},
			}
			if c.fake != nil {
				b.Obstacles = append(b.Obstacles, c.failingReads())
			}
			ontime.Check(t, seed, b)
		})
	})
}

// openTransaction hides the records of all other producers until it is aborted.
func (c *testCluster) openTransaction(t *testing.T, topic string, partitions int32) ontime.Obstacle {
	return ontime.Obstacle{Name: "an open transaction", Duration: time.Second, Begin: func() func() {
		client, err := kgo.NewClient(kgo.SeedBrokers(c.Brokers...), kgo.RecordPartitioner(kgo.ManualPartitioner()),
			kgo.TransactionalID(topic), kgo.TransactionTimeout(10*time.Minute))
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(client.Close)
		err = client.BeginTransaction()
		for partition := range partitions {
			err = errors.Join(err, client.ProduceSync(t.Context(), &kgo.Record{Topic: topic, Partition: partition}).FirstErr())
		}
		if err != nil {
			t.Fatal(err)
		}
		return func() {
			if err := client.EndTransaction(t.Context(), kgo.TryAbort); err != nil {
				t.Error(err)
			}
		}
	}}
}

// failingReads makes the broker close the connections of consumers, but not those of producers.
func (c *testCluster) failingReads() ontime.Obstacle {
	var isFailing atomic.Bool
	for _, key := range []kmsg.Key{kmsg.Fetch, kmsg.ListOffsets} {
		c.fake.ControlKey(int16(key), func(kmsg.Request) (kmsg.Response, error, bool) {
			c.fake.KeepControl()
			if !isFailing.Load() {
				return nil, nil, false
			}
			return nil, errors.New("unreachable"), true
		})
	}
	return ontime.Obstacle{Name: "an unreachable broker", Begin: func() func() {
		isFailing.Store(true)
		return func() { isFailing.Store(false) }
	}}
}
