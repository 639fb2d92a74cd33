package kafka_test

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/io/kafkaio"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/runners/kafka"
	"github.com/millrace/millrace/transforms"
)

// A blockingService counts its concurrent calls, which return only when done is closed. The call for 0 returns at once.
type blockingService struct {
	open atomic.Int64
	done chan struct{}
}

func (s *blockingService) call(ctx context.Context, n int64) (int64, error) {
	if n == 0 {
		return n, nil
	}
	s.open.Add(1)
	defer s.open.Add(-1)
	select {
	case <-s.done:
		return n, nil
	case <-ctx.Done():
		return 0, ctx.Err()
	}
}

// startWorkers starts n workers, and waits until each owns an equal share of the key groups.
func (w *kafkaTestEnv) startWorkers(n, keyGroups int) (workers []*member) {
	for range n {
		workers = append(workers, w.start(func(r *kafka.Runner) { r.KeyGroups = keyGroups }))
	}
	for _, m := range workers {
		m.has(keyGroups / n)
	}
	return workers
}

// produceBatches writes n empty records to each partition of the topic "in". If the client flushes manually and has
// written to the topic before, they form one batch per partition, so a reader gets them together.
func (w *kafkaTestEnv) produceBatches(client *kgo.Client, partitions, n int) {
	results := kgo.AbortingFirstErrPromise(client)
	for i := range partitions * n {
		client.Produce(w.t.Context(), &kgo.Record{Topic: "in", Partition: int32(i % partitions)}, results.Promise())
	}
	w.must(client.Flush(w.t.Context()))
	w.must(results.Err())
}

func TestAtOnceAppliesToTheWholeApplication(t *testing.T) {
	for _, c := range []struct {
		name                string
		workers, partitions int
		shares              []float64
	}{{"one worker", 1, 8, []float64{1}}, {"one split", 2, 1, []float64{1.0 / 8, 1}}, {"two workers", 2, 8, []float64{0.5, 0.5}}} {
		t.Run(c.name, func(t *testing.T) {
			const atOnce, each = 50, 200
			w := newKafkaTestEnv(t, kfake.SeedTopics(int32(c.partitions), "in"))
			service := &blockingService{done: make(chan struct{})}
			w.build = func(p *model.Pipeline) {
				records := transforms.Read(p, kafkaio.Source(kafkaio.ReadOptions{Cluster: kafkaio.Cluster{Brokers: w.brokers}, Topics: []string{"in"}, Start: kafkaio.Earliest()}))
				offsets := transforms.Map(records, func(r kafkaio.Record) int64 { return r.Offset })
				results := transforms.Async(offsets, transforms.Calls{AtOnce: atOnce}, service.call)
				transforms.Write(transforms.Map(results, func(int64) string { return "done" }), w.ledger)
			}
			workers := w.startWorkers(c.workers, 8)
			// A key group does not read again or learn of a new share until its calls return. So each must have started, and
			// know its final share, before the calls block.
			producer := w.client(kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ManualFlushing())
			w.produceBatches(producer, c.partitions, 1)
			w.until("each split is being read", func() bool { return len(w.ledger.lines()) == c.partitions })
			w.until("the key groups without splits have given up their shares", func() bool {
				var shares []float64
				for _, m := range workers {
					shares = append(shares, kafka.SourceShare(m.Job))
				}
				return slices.Equal(slices.Sorted(slices.Values(shares)), c.shares)
			})
			w.produceBatches(producer, c.partitions, each)
			w.until("all slots are used", func() bool { return service.open.Load() >= atOnce })
			if n := service.open.Load(); n != atOnce {
				t.Errorf("%d calls are in progress, want %d", n, atOnce)
			}
			close(service.done)
			w.until("all results are committed", func() bool { return len(w.ledger.lines()) == (1+each)*c.partitions })
		})
	}
}

func TestLimitRateIsEvenAcrossWorkers(t *testing.T) {
	const rate, calls = 100, 300
	w := newKafkaTestEnv(t)
	var mu sync.Mutex
	var times []time.Time
	w.build = func(p *model.Pipeline) {
		paced := transforms.LimitRate(transforms.Read(p, w.feed), rate, time.Second)
		results := transforms.Async(paced, transforms.Calls{AtOnce: 10}, func(context.Context, int64) (string, error) {
			mu.Lock()
			defer mu.Unlock()
			times = append(times, time.Now())
			return "done", nil
		})
		transforms.Write(results, w.ledger)
	}
	w.startWorkers(3, 6)
	w.feed.release(w.feed.each) // at the rate limit, this backlog takes 90 s
	w.until("results are committed during the backlog", func() bool { return len(w.ledger.lines()) >= calls })
	mu.Lock()
	defer mu.Unlock()
	slices.SortFunc(times, time.Time.Compare)
	t.Logf("%.0f calls per second", float64(len(times)-1)/times[len(times)-1].Sub(times[0]).Seconds())
	for i := range len(times) - 2*rate { // a busy machine can only lower the rate
		if d := times[i+2*rate].Sub(times[i]); d < 1500*time.Millisecond {
			t.Fatalf("%d calls started within %v", 2*rate, d)
		}
	}
}
