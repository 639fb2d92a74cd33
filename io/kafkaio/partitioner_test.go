package kafkaio_test

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/io/kafkaio"
	"github.com/millrace/millrace/model"
)

// placed writes a record for each key, and returns the partition of each key.
func (c *testCluster) placed(t *testing.T, topic string, opts kafkaio.WriteOptions, keys ...string) map[string]int32 {
	t.Helper()
	opts.Cluster, opts.Topic = c.Cluster, topic
	p := start(t, opts)
	defer p.w.Close()
	p.write(keys...)
	p.commit(p.prepare())
	reader, err := kgo.NewClient(kgo.SeedBrokers(c.Brokers...), kgo.ConsumeTopics(topic))
	if err != nil {
		t.Fatal(err)
	}
	defer reader.Close()
	partitions := map[string]int32{}
	for len(partitions) < len(keys) {
		fetches := reader.PollFetches(t.Context())
		if err := fetches.Err(); err != nil {
			t.Fatal(err)
		}
		fetches.EachRecord(func(r *kgo.Record) { partitions[string(r.Key)] = r.Partition })
	}
	return partitions
}

// The expected hashes come from the tests of Kafka and librdkafka. The last two follow from the definition of FNV-1a.
func TestAKeyIsPlacedAsOtherClientsDo(t *testing.T) {
	const n = 17
	for _, tc := range []struct {
		partitioner kafkaio.Partitioner
		hashes      map[string]uint32 // non-negative hashes, by key
	}{
		{kafkaio.Murmur2, map[string]uint32{"21": (1<<32 - 973932308) & (1<<31 - 1), "foobar": (1<<32 - 790332482) & (1<<31 - 1)}},
		{kafkaio.CRC32, map[string]uint32{"23456": 0xb1b451d7, "this is another string with more length to it perhaps": 0xb0150df7}},
		{kafkaio.FNV1a, map[string]uint32{"23456": 0x27e6f469, "": 1<<32 - 0x811c9dc5}}, // the hash of "" is negative as an int32, so it is negated
	} {
		t.Run(tc.partitioner.String(), func(t *testing.T) {
			everyBroker(t, func(t *testing.T, c *testCluster) {
				var keys []string
				for key := range tc.hashes {
					keys = append(keys, key)
				}
				got := c.placed(t, c.topic(t, n), kafkaio.WriteOptions{Partitioner: tc.partitioner}, keys...)
				for key, hash := range tc.hashes {
					if want := int32(hash % n); got[key] != want {
						t.Errorf("key %q is in partition %d, want %d", key, got[key], want)
					}
				}
			})
		})
	}
}

// A tombstone must be in the partition of the record that it deletes.
func TestATombstoneFollowsItsKey(t *testing.T) {
	for _, partitioner := range []kafkaio.Partitioner{kafkaio.Murmur2, kafkaio.CRC32, kafkaio.FNV1a} {
		c := inProcess(t)
		topic := c.topic(t, 17)
		p := start(t, kafkaio.WriteOptions{Cluster: c.Cluster, Topic: topic, Upserts: true, Partitioner: partitioner})
		for _, key := range []string{"", "a", "b"} {
			for _, retracted := range []bool{false, true} {
				m := &model.Meta{Timestamp: model.TimestampOf(timestampAtSecond(0))}
				m.Pane.Retraction = retracted
				if err := p.w.Write(ctx, &kafkaio.Record{Key: []byte(key), Value: []byte("1")}, m); err != nil {
					t.Fatal(err)
				}
			}
		}
		p.commit(p.prepare())
		for partition, info := range c.fake.PartitionInfos(topic) {
			if records := info.HighWatermark; records%2 == 0 && records > 0 { // the commit marker also occupies an offset
				t.Errorf("%v: partition %d has a record without its tombstone", partitioner, partition)
			}
		}
	}
}
