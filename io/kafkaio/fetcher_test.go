package kafkaio

import (
	"errors"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
)

// newTestFetcher returns a fetcher, without a client, for partition 0 of each topic.
func newTestFetcher(topics ...string) *fetcher {
	f := &fetcher{queues: map[partitionKey]*partitionQueue{}}
	for _, topic := range topics {
		k := partitionKey{topic, 0}
		f.queues[k] = &partitionQueue{key: k, ready: make(chan struct{}, 1)}
	}
	return f
}

// newFetchResult returns a client fetch result for one partition.
func newFetchResult(topic string, partition int32, err error, offsets ...int64) kgo.Fetch {
	p := kgo.FetchPartition{Partition: partition, Err: err}
	for _, o := range offsets {
		p.Records = append(p.Records, &kgo.Record{Topic: topic, Partition: partition, Offset: o})
	}
	return kgo.Fetch{Topics: []kgo.FetchTopic{{Topic: topic, Partitions: []kgo.FetchPartition{p}}}}
}

// An error for partition 1 of topic a may arrive just after its reader has closed.
func TestAnErrorEndsOnlyTheQueuesThatItConcerns(t *testing.T) {
	for _, tc := range []struct {
		name         string
		fetch        kgo.Fetch
		endsA, endsB bool
	}{
		{"error for a partition with no reader", newFetchResult("a", 1, kerr.OffsetOutOfRange), false, false},
		{"topic error", newFetchResult("a", -1, kerr.TopicAuthorizationFailed), true, false},
		{"client error", newFetchResult("", -1, errors.New("it is too large")), true, true},
	} {
		f := newTestFetcher("a", "b")
		f.deliverFetches(kgo.Fetches{tc.fetch})
		for topic, ends := range map[string]bool{"a": tc.endsA, "b": tc.endsB} {
			if _, err := f.takeBatch(f.queues[partitionKey{topic, 0}]); (err != nil) != ends {
				t.Errorf("an error %s: the queue of topic %s has the error %v", tc.name, topic, err)
			}
		}
	}
}

// The log was truncated at offset 80, and has grown again. The client reports the data loss only after the records that
// it has fetched since the truncation. The reader, which is at offset 100, must not receive those records.
func TestDataLossIsReportedBeforeLaterRecords(t *testing.T) {
	f := newTestFetcher("a")
	q := f.queues[partitionKey{"a", 0}]
	f.deliverFetches(kgo.Fetches{newFetchResult("a", 0, nil, 98, 99)})
	loss := &kgo.ErrDataLoss{Topic: "a", ConsumedTo: 100, ResetTo: 80}
	f.deliverFetches(kgo.Fetches{newFetchResult("a", 0, nil, 80, 100), newFetchResult("a", 0, loss)})
	if batch, err := f.takeBatch(q); err != nil || len(batch) != 2 || batch[0].Offset != 98 {
		t.Fatalf("before the data loss, got %v, %v", batch, err)
	}
	if batch, err := f.takeBatch(q); !errors.Is(err, loss) {
		t.Errorf("after the data loss, got %v, %v", batch, err)
	}
}

// A signalingLock is a lock that signals when its holder starts waiting.
type signalingLock struct {
	*sync.Mutex
	sleeps chan struct{}
}

func (s signalingLock) Unlock() {
	s.Mutex.Unlock()
	s.sleeps <- struct{}{}
}

// The buffer is full, and all readers wait for a newly discovered partition, whose watermark may be lower.
func TestANewPartitionIsFetchedThoughTheBufferIsFull(t *testing.T) {
	client, err := kgo.NewClient(kgo.SeedBrokers("127.0.0.1:1"), kgo.ConsumePartitions(map[string]map[int32]kgo.Offset{}))
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	f := newTestFetcher("old")
	f.client, f.everAssigned, f.topicIDs = client, map[partitionKey]bool{}, map[string]kadm.TopicID{}
	f.maxBufferedBytes, f.bufferedBytes = 1, 1
	f.queues[partitionKey{"old", 0}].batches = [][]*kgo.Record{{{}}}
	sleeps := make(chan struct{})
	f.queuesDrained.L = signalingLock{&f.mu, sleeps}
	fetches := make(chan bool)
	go func() { fetches <- f.waitForCapacity() }()
	<-sleeps
	f.addPartition(partitionCursor{topic: "new"})
	select {
	case <-sleeps:
		t.Error("the fetcher waits again")
	case <-fetches:
	case <-time.After(10 * time.Second):
		t.Error("the fetcher still waits")
	}
}
