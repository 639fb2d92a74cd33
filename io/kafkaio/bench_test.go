//go:build bench

package kafkaio_test

import (
	"flag"
	"fmt"
	"log/slog"
	"os"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/io/kafkaio"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/source"
	"github.com/millrace/millrace/runners/direct"
	"github.com/millrace/millrace/transforms"
	"github.com/millrace/millrace/windowing"
)

var benchRecords = flag.Int("bench-records", 2_000_000, "how many records BenchmarkBesideAPlainClient reads")

// BenchmarkBesideAPlainClient reads a topic with a plain client and with two pipelines. One pipeline sums the record
// sizes. The other counts records by key and minute, and writes the counts to another topic exactly once. The benchmark
// reports each pipeline's throughput relative to the client's. It uses the broker in MILLRACE_KAFKA, or an in-process
// broker if that is unset.
func BenchmarkBesideAPlainClient(b *testing.B) {
	c := (*testCluster)(nil)
	if os.Getenv("MILLRACE_KAFKA") != "" {
		c = realBroker(b)
	} else {
		c = inProcess(b)
	}
	const partitions = 4
	topic, counts := c.topic(b, partitions), c.topic(b, partitions)
	fillForBench(b, c, topic, partitions, *benchRecords)
	read := kafkaio.ReadOptions{Cluster: c.Cluster, Topics: []string{topic}, ToEnd: true}
	run := func(r direct.Runner, build func(*model.Pipeline)) time.Duration {
		var p model.Pipeline
		build(&p)
		r.Logger = slog.New(slog.DiscardHandler)
		begun := time.Now()
		if _, err := r.Run(ctx, &p); err != nil {
			b.Fatal(err)
		}
		return time.Since(begun)
	}
	var plain, summed, exact time.Duration
	for b.Loop() {
		plain += readPlainly(b, c, topic, *benchRecords)
		summed += run(direct.Runner{}, func(p *model.Pipeline) {
			sizes := transforms.Map(kafkaio.Read(p, read), func(r kafkaio.Record) int { return len(r.Value) })
			transforms.ForEach(transforms.CombineGlobally(sizes, transforms.Sum), func(int) {})
		})
		exact += run(direct.Runner{Checkpoints: direct.Checkpoints{Dir: b.TempDir(), Every: time.Second}}, func(p *model.Pipeline) {
			records := transforms.Read(p, source.WithWatermarks(kafkaio.Source(read), source.Monotonic()))
			keys := transforms.Map(records, func(r kafkaio.Record) byte { return r.Key[0] })
			minutes := transforms.Window(keys, model.WindowingStrategy{Windows: windowing.Fixed{Size: time.Minute}})
			kafkaio.Write(transforms.Map(transforms.Count(minutes), func(kv model.KV[byte, int64]) kafkaio.Record {
				return kafkaio.Record{Key: []byte{kv.Key}, Value: fmt.Append(nil, kv.Value)}
			}), kafkaio.WriteOptions{Cluster: c.Cluster, Topic: counts})
		})
	}
	b.ReportMetric(float64(*benchRecords)*float64(b.N)/plain.Seconds(), "records/s_plain")
	b.ReportMetric(plain.Seconds()/summed.Seconds(), "x_of_plain_summed")
	b.ReportMetric(plain.Seconds()/exact.Seconds(), "x_of_plain_exactly_once")
}

// fillForBench writes 100-byte records, 1,000 per second of event time.
func fillForBench(b *testing.B, c *testCluster, topic string, partitions, n int) {
	value := make([]byte, 100)
	for i := range n {
		r := &kgo.Record{Topic: topic, Partition: int32(i % partitions), Key: []byte{byte(i % 251)}, Value: value, Timestamp: timestampAtSecond(i / 1000)}
		c.client.Produce(ctx, r, func(_ *kgo.Record, err error) {
			if err != nil {
				b.Error(err)
			}
		})
	}
	if err := c.client.Flush(ctx); err != nil {
		b.Fatal(err)
	}
}

func readPlainly(b *testing.B, c *testCluster, topic string, n int) time.Duration {
	begun := time.Now()
	client, err := kgo.NewClient(kgo.SeedBrokers(c.Brokers...), kgo.ConsumeTopics(topic))
	if err != nil {
		b.Fatal(err)
	}
	defer client.Close()
	size := 0
	for n > 0 {
		fetches := client.PollFetches(ctx)
		if err := fetches.Err(); err != nil {
			b.Fatal(err)
		}
		fetches.EachRecord(func(r *kgo.Record) {
			size += len(r.Value)
			n--
		})
	}
	return time.Since(begun)
}
