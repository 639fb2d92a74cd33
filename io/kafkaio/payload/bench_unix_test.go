//go:build bench && unix

package payload_test

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	goccy "github.com/goccy/go-json"
	"github.com/parquet-go/parquet-go"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/io/csvio"
	"github.com/millrace/millrace/io/jsonio"
	"github.com/millrace/millrace/io/kafkaio"
	"github.com/millrace/millrace/io/message"
	"github.com/millrace/millrace/io/parquetio"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/runners/direct"
	"github.com/millrace/millrace/transforms"
	"github.com/millrace/millrace/windowing"
)

type sale struct {
	At    time.Time `json:"at" csv:"at"`
	Shop  string    `json:"shop" csv:"shop"`
	Cents int64     `json:"cents" csv:"cents"`
}

func (s sale) time() model.Timestamp { return model.TimestampOf(s.At) }

// BenchmarkRealInput sums a million orders by shop and minute. Each has eight fields, of which three are used. It reports
// million events per CPU-second, including decoding, and for Kafka including the in-process broker. The Kafka job
// also reports its throughput relative to a hand-written consumer loop, which runs alternately with it.
func BenchmarkRealInput(b *testing.B) {
	const n = 1_000_000
	check := func(err error) {
		if err != nil {
			b.Fatal(err)
		}
	}
	orders := func(format string) (lines []string) {
		for i := range n {
			at := time.UnixMilli(1_709_251_200_000 + int64(i)).UTC().Format(time.RFC3339Nano)
			lines = append(lines, fmt.Sprintf(format, i, at, i%1000, i%50_000, i%9973, 1+i%5))
		}
		return lines
	}
	jsonLines := orders(`{"id":%d,"at":"%s","shop":"shop-%d","customer":"customer-%d","product":"product-%d","quantity":%d,"cents":1,"currency":"EUR"}`)
	jsonFile, csvFile := filepath.Join(b.TempDir(), "orders.jsonl"), filepath.Join(b.TempDir(), "orders.csv")
	check(os.WriteFile(jsonFile, []byte(strings.Join(jsonLines, "\n")), 0o644))
	check(os.WriteFile(csvFile, []byte("id,at,shop,customer,product,quantity,cents,currency\n"+strings.Join(orders("%d,%s,shop-%d,customer-%d,product-%d,%d,1,EUR"), "\n")), 0o644))
	type row struct {
		ID       int64     `parquet:"id"`
		At       time.Time `parquet:"at,timestamp(microsecond)"`
		Shop     string    `parquet:"shop,dict"`
		Customer string    `parquet:"customer"`
		Cents    int64     `parquet:"cents"`
	}
	rows, parquetFile := make([]row, n), filepath.Join(b.TempDir(), "orders.parquet")
	for i := range rows {
		rows[i] = row{int64(i), time.UnixMilli(1_709_251_200_000 + int64(i)), fmt.Sprint("shop-", i%1000), fmt.Sprint("customer-", i%50_000), 1}
	}
	check(parquet.WriteFile(parquetFile, rows, parquet.Compression(&parquet.Snappy), parquet.MaxRowsPerRowGroup(n/8)))
	cluster := kfake.MustCluster(kfake.NumBrokers(1), kfake.SeedTopics(4, "orders"))
	defer cluster.Close()
	producer, err := kgo.NewClient(kgo.SeedBrokers(cluster.ListenAddrs()...), kgo.DefaultProduceTopic("orders"))
	check(err)
	defer producer.Close()
	for _, line := range jsonLines {
		producer.Produce(b.Context(), kgo.StringRecord(line), nil)
	}
	check(producer.Flush(b.Context()))

	for name, read := range map[string]func(*model.Pipeline) model.PCollection[sale]{
		"CSV": func(p *model.Pipeline) model.PCollection[sale] {
			return csvio.Read(p, csvFile, csvio.Options[sale]{EventTime: sale.time})
		},
		"JSONLines": func(p *model.Pipeline) model.PCollection[sale] {
			return jsonio.Read(p, jsonFile, jsonio.Options[sale]{EventTime: sale.time})
		},
		"Parquet": func(p *model.Pipeline) model.PCollection[sale] {
			return parquetio.Read(p, parquetFile, parquetio.Options[sale]{EventTime: sale.time})
		},
		"JSONInKafka": func(p *model.Pipeline) model.PCollection[sale] {
			topic := kafkaio.Source(kafkaio.ReadOptions{Cluster: kafkaio.Cluster{Brokers: cluster.ListenAddrs()}, Topics: []string{"orders"}, ToEnd: true})
			return message.Read(p, topic, message.Options[sale]{EventTime: sale.time})
		},
	} {
		b.Run(name, func(b *testing.B) {
			var job, loop time.Duration
			for b.Loop() {
				before := cpuTime()
				var p model.Pipeline
				var total atomic.Int64
				cents := transforms.Map(read(&p), func(s sale) model.KV[string, int64] { return model.KVOf(s.Shop, s.Cents) })
				sums := transforms.CombinePerKey(transforms.Window(cents, model.WindowingStrategy{Windows: windowing.Fixed{Size: time.Minute}}), transforms.Sum)
				transforms.ForEach(sums, func(kv model.KV[string, int64]) { total.Add(kv.Value) })
				if _, err := (direct.Runner{Logger: slog.New(slog.DiscardHandler)}).Run(b.Context(), &p); err != nil || total.Load() != n {
					b.Fatalf("the sum is %d: %v", total.Load(), err)
				}
				if job += cpuTime() - before; name == "JSONInKafka" {
					before = cpuTime()
					check(consumerLoop(b.Context(), cluster.ListenAddrs(), n))
					loop += cpuTime() - before
				}
			}
			if b.ReportMetric(float64(b.N)*n/1e6/job.Seconds(), "Mevents/CPU-s"); loop > 0 {
				b.ReportMetric(float64(loop)/float64(job), "x-loop")
			}
		})
	}
}

// consumerLoop sums n orders without watermarks or durable state.
func consumerLoop(ctx context.Context, brokers []string, n int) error {
	client, err := kgo.NewClient(kgo.SeedBrokers(brokers...), kgo.ConsumeTopics("orders"))
	if err != nil {
		return err
	}
	defer client.Close()
	sums := map[model.KV[string, int64]]int64{}
	for n > 0 && err == nil {
		fetches := client.PollFetches(ctx)
		err = fetches.Err()
		for r := range fetches.RecordsAll() {
			var s sale
			err = cmp.Or(err, goccy.Unmarshal(r.Value, &s))
			sums[model.KVOf(s.Shop, s.At.Unix()/60)] += s.Cents
			n--
		}
	}
	return err
}

func cpuTime() time.Duration {
	var r syscall.Rusage
	_ = syscall.Getrusage(syscall.RUSAGE_SELF, &r) // it cannot fail for this process
	return time.Duration(r.Utime.Nano() + r.Stime.Nano())
}
