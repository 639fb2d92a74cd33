package kafka_test

import (
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/testutil/thorough"
	"github.com/millrace/millrace/io/kafkaio"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/source"
	"github.com/millrace/millrace/runners/kafka"
	"github.com/millrace/millrace/transforms"
	"github.com/millrace/millrace/windowing"
)

// withDeferredCommits sets the commit interval to 20 transactions, so that key groups can defer their work.
func withDeferredCommits(r *kafka.Runner) { r.CommitEvery = 20 * r.TransactionEvery }

func TestDeferredWorkSurvivesHandoversAndKills(t *testing.T) {
	thorough.SkipUnlessEnabled(t, "it starts many workers in turn")
	w := newKafkaTestEnv(t)
	w.feed.each = 600
	trickle := func(m *member, from, to int64) {
		for n := from; n <= to; n += 10 {
			w.feed.release(n)
			m.hasRead(n, 1)
		}
	}
	start := func() *member {
		return w.start(func(r *kafka.Runner) { withDeferredCommits(r); withShortSessionTimeout(r) })
	}
	a := start()
	trickle(a, 10, 150)
	b := start()
	b.has(groups / 2)
	trickle(b, 160, 250)
	a.stop()
	trickle(b, 260, 450)
	b.kill()
	w.finish(start())
}

// storedBytes returns the size of the record batches and transaction markers in the shuffle topic and the changelog.
func (w *kafkaTestEnv) storedBytes() (n int64) {
	for _, topic := range []string{"app-blocks", "app-state"} {
		for _, p := range w.cluster.PartitionInfos(topic) {
			n += p.NumBytes
		}
	}
	return n
}

func (w *kafkaTestEnv) readInput(p *model.Pipeline) model.PCollection[kafkaio.Record] {
	topic := kafkaio.Source(kafkaio.ReadOptions{Cluster: kafkaio.Cluster{Brokers: w.brokers}, Topics: []string{"in"}, Start: kafkaio.Earliest()})
	return transforms.Read(p, source.WithWatermarks(topic, source.Monotonic()))
}

// keepRecords makes DeleteRecords delete nothing, so that the size of a topic is the number of bytes written.
func (w *kafkaTestEnv) keepRecords() {
	w.cluster.ControlKey(kmsg.DeleteRecords.Int16(), func(r kmsg.Request) (kmsg.Response, error, bool) {
		w.cluster.KeepControl()
		return r.ResponseKind(), nil, true
	})
}

// The test runs at the default settings and in real time, because the result is a rate.
func TestANearlyIdleApplicationWritesLittle(t *testing.T) {
	thorough.SkipUnlessFull(t, "it measures a whole window of one minute")
	if testing.Short() {
		t.Skip("it takes a minute; run without -short")
	}
	w := newKafkaTestEnv(t, kfake.SeedTopics(3, "in"))
	w.keepRecords()
	w.build = func(p *model.Pipeline) {
		keys := transforms.Map(w.readInput(p), func(r kafkaio.Record) int64 { return int64(r.Key[0]) })
		counts := lines(transforms.Count(applyWindowFn(keys, windowing.Fixed{Size: time.Minute})))
		records := transforms.Map(counts, func(s string) kafkaio.Record { return kafkaio.Record{Value: []byte(s)} })
		kafkaio.Write(records, kafkaio.WriteOptions{Cluster: kafkaio.Cluster{Brokers: w.brokers}, Topic: "results"})
	}
	w.start(func(r *kafka.Runner) { r.KeyGroups, r.TransactionEvery, r.CommitEvery = 32, 0, 0 }).has(32)
	producer, tick := w.client(kgo.RecordPartitioner(kgo.ManualPartitioner())), time.NewTicker(100*time.Millisecond)
	defer tick.Stop()
	const warmup, measured, windowEnd = 50, 600, 330 // all three are record counts
	var before int64
	var began, closed time.Time
	var latency time.Duration
	for i := range warmup + measured {
		if <-tick.C; i == warmup {
			before, began = w.storedBytes(), time.Now()
		} else if i == windowEnd {
			closed = time.Now()
		}
		at := time.Unix(600, 0).Add(time.Duration(i-windowEnd) * 100 * time.Millisecond)
		w.must(producer.ProduceSync(t.Context(), &kgo.Record{Topic: "in", Partition: int32(i % 3), Key: []byte{byte(rand.N(100))}, Timestamp: at}).FirstErr())
		if latency == 0 && slices.ContainsFunc(w.cluster.PartitionInfos("results"), func(p *kfake.PartitionInfo) bool { return p.LastStableOffset > 0 }) {
			latency = time.Since(closed)
		}
	}
	rate := float64(w.storedBytes()-before) / time.Since(began).Seconds()
	t.Logf("%.0f bytes per second; results %v after the end of the window", rate, latency)
	if rate > 5000 || latency == 0 {
		t.Error("want less than 5 kB/s, and results")
	}
}
