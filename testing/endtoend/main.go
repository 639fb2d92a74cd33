//go:build unix

// Command endtoend (not for users) runs the same exactly-once jobs, with JSON in and out of Kafka, on Millrace and on other stream
// processors. It needs Linux, Java 17, Maven and a local broker:
//
//	go run ./testing/services/kafka up -dir /tmp/broker
//	go run ./testing/endtoend -broker-dir /tmp/broker
//	go run ./testing/endtoend -broker-dir /tmp/broker -latency
//
// The first job sums orders by shop and minute. Its cost is the CPU time of the broker plus that of the job's process,
// including startup. With -latency, each order passes through one or two shuffles that count it by key. Latency is
// measured from the order's scheduled send time until a read_committed consumer receives it.
//
// Invariant: a figure is printed only if the job's output is correct.
package main

import (
	"context"
	"flag"
	"fmt"
	"log"
	"os"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

var (
	brokers     = flag.String("brokers", "127.0.0.1:29092", "`address` of the broker")
	brokerDir   = flag.String("broker-dir", "", "the -dir of the broker, whose CPU time then counts")
	systems     = flag.String("systems", "", "comma-separated `names` (default: direct,kafka,flink,kafka-streams, or kafka,kafka-streams with -latency)")
	numOrders   = flag.Int("events", 3_000_000, "number of orders to sum")
	latencyMode = flag.Bool("latency", false, "measure latency instead of CPU time")
	rate        = flag.Int("rate", 500, "with -latency: orders per second")
	duration    = flag.Duration("duration", 30*time.Second, "with -latency: how long to measure")
)

func main() {
	if len(os.Args) > 1 && os.Args[1] == jobCommand {
		os.Exit(runJob(os.Args[2:]))
	}
	flag.Parse()
	ctx, cancel := context.WithTimeout(context.Background(), 30*time.Minute)
	defer cancel()
	linger := 20 * time.Millisecond
	if *latencyMode {
		linger = 0
	}
	client, err := kgo.NewClient(kgo.SeedBrokers(*brokers), kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ProducerBatchCompression(kgo.Lz4Compression()), kgo.ProducerLinger(linger))
	if err != nil {
		log.Fatal(err)
	}
	defer client.Close()
	measure, names := measureCPU, "direct,kafka,flink,kafka-streams"
	if *latencyMode {
		measure, names = measureLatency, "kafka,kafka-streams"
	}
	if *systems != "" {
		names = *systems
	}
	if err := measure(ctx, client, strings.Split(names, ",")); err != nil {
		fmt.Fprintln(os.Stderr, "endtoend:", err)
		os.Exit(1)
	}
}
