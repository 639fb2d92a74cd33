//go:build unix

package kafkacluster

import (
	"cmp"
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/model"
)

// This file writes the input topic and reads the result topics.

const (
	partitions = 5
	// Events are one millisecond of event time apart, and are out of order by less than disorder.
	disorder = 500 * time.Millisecond
)

func connect(t testing.TB, opts ...kgo.Opt) *kgo.Client {
	t.Helper()
	cl, err := kgo.NewClient(append(opts, kgo.SeedBrokers(brokers()...), kgo.MetadataMinAge(100*time.Millisecond))...)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(cl.Close)
	return cl
}

// createTopics creates topics with the cluster's default replication factor. These topics and the application's
// internal topics are deleted afterward, unless the test fails.
func createTopics(t testing.TB, app string, names ...string) {
	t.Helper()
	cl := connect(t)
	admin := kadm.NewClient(cl)
	for _, name := range names {
		if _, err := admin.CreateTopic(t.Context(), partitions, -1, nil, name); err != nil {
			t.Fatalf("creating topic %s: %v", name, err)
		}
		for began := time.Now(); !allBrokersHaveTopic(t.Context(), cl, name); time.Sleep(20 * time.Millisecond) {
			if time.Since(began) > progressTimeout {
				t.Fatalf("a broker has no metadata for the new topic %s", name)
			}
		}
	}
	t.Cleanup(func() {
		if t.Failed() {
			return
		}
		if _, err := admin.DeleteTopics(context.Background(), append(names, app+"-blocks", app+"-state", app+"-plans")...); err != nil {
			t.Errorf("deleting the topics: %v", err)
		}
	})
}

// allBrokersHaveTopic reports whether every broker has metadata for the topic. Until then, a worker may get an unknown-topic error.
func allBrokersHaveTopic(ctx context.Context, cl *kgo.Client, topic string) bool {
	req := kmsg.NewPtrMetadataRequest()
	req.Topics = []kmsg.MetadataRequestTopic{{Topic: &topic}}
	cluster, err := req.RequestWith(ctx, cl)
	return err == nil && !slices.ContainsFunc(cluster.Brokers, func(b kmsg.MetadataResponseBroker) bool {
		resp, err := req.RequestWith(ctx, cl.Broker(int(b.NodeID)))
		return err != nil || len(resp.Topics) != 1 || resp.Topics[0].ErrorCode != 0
	})
}

// A feeder controls the goroutine that writes the input.
type feeder struct {
	addPartition func()
	// finish advances the watermark past all events, and returns the number of events.
	finish func() int64
}

// startFeeder writes events in the background until the feeder's finish is called.
func startFeeder(t *testing.T, topic string, seed uint64) *feeder {
	var added atomic.Int64 // the number of partitions added
	cl := connect(t, kgo.DefaultProduceTopic(topic), kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.UnknownTopicRetries(-1), kgo.MaxBufferedRecords(1<<20))
	failed := make(chan error, 1)
	put := func(partition int64, e event) {
		cl.Produce(t.Context(), &kgo.Record{Partition: int32(partition), Value: e.encode()}, func(_ *kgo.Record, err error) {
			if err != nil {
				select {
				case failed <- err:
				default:
				}
			}
		})
	}
	first := model.TimestampOf(time.Date(2024, 2, 29, 0, 0, 0, 0, time.UTC))
	ctx, stop := context.WithCancel(t.Context())
	var filling sync.WaitGroup
	var n int64
	filling.Go(func() {
		r := rand.New(rand.NewPCG(seed, 1))
		for began := time.Now(); ctx.Err() == nil; time.Sleep(50 * time.Millisecond) {
			for due := int64(time.Since(began).Seconds() * float64(*rate)); n < due; n++ {
				ms := n - r.Int64N(disorder.Milliseconds()-1)
				put(n%(partitions+added.Load()), event{n, first + model.Timestamp(ms*1000+n%1000), fmt.Sprint("u", r.IntN(200)), r.Int64N(1000)})
			}
		}
	})
	t.Cleanup(filling.Wait)
	addPartition := func() {
		created, err := kadm.NewClient(cl).CreatePartitions(t.Context(), 1, topic)
		if err := cmp.Or(err, created.Error()); err != nil {
			t.Fatalf("adding a partition to topic %s: %v", topic, err)
		}
		for range 5 { // the client rejects a partition that it has not seen
			time.Sleep(time.Second)
			cl.ForceMetadataRefresh()
		}
		added.Add(1)
	}
	return &feeder{addPartition, func() int64 {
		t.Helper()
		stop()
		filling.Wait()
		for p := range partitions + added.Load() {
			put(p, event{-1, first.Add(time.Duration(n)*time.Millisecond + time.Hour), "nobody", 0})
		}
		ctx, cancel := context.WithTimeout(t.Context(), progressTimeout)
		defer cancel()
		err := cl.Flush(ctx)
		if len(failed) > 0 {
			err = <-failed
		}
		if err != nil {
			t.Fatalf("filling topic %s: %v", topic, err)
		}
		return n
	}}
}

// A topicReader accumulates the committed values of a topic.
type topicReader struct {
	topic  string
	client *kgo.Client
	next   map[int32]int64
	values []string
}

func newTail(t *testing.T, topic string) *topicReader {
	cl := connect(t, kgo.ConsumeTopics(topic), kgo.FetchIsolationLevel(kgo.ReadCommitted()), kgo.KeepControlRecords(), kgo.FetchMaxWait(200*time.Millisecond))
	return &topicReader{topic: topic, client: cl, next: map[int32]int64{}}
}

// read returns all committed values up to the current end offsets, which requires waiting for open transactions.
func (l *topicReader) read(t *testing.T) []string {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), progressTimeout)
	defer cancel()
	var ends kadm.ListedOffsets
	for {
		var err error
		if ends, err = kadm.NewClient(l.client).ListEndOffsets(ctx, l.topic); err == nil {
			err = ends.Error()
		}
		if err == nil {
			break
		} else if ctx.Err() != nil {
			t.Fatalf("listing the end offsets of topic %s: %v", l.topic, err)
		}
		time.Sleep(100 * time.Millisecond) // a leader may be moving
	}
	for p, end := range ends[l.topic] {
		for l.next[p] < end.Offset {
			fetches := l.client.PollFetches(ctx)
			if err := fetches.Err(); err != nil {
				t.Fatalf("partition %d of topic %s is read up to %d of %d; a transaction may still be open: %v", p, l.topic, l.next[p], end.Offset, err)
			}
			for r := range fetches.RecordsAll() {
				if l.next[r.Partition] = r.Offset + 1; !r.Attrs.IsControl() {
					l.values = append(l.values, string(r.Value))
				}
			}
		}
	}
	return slices.Clone(l.values)
}
