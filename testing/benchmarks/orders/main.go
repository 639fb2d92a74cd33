// Command orders sums encoded orders by shop and minute, and prints the number of sums and their total.
package main

import (
	"context"
	"flag"
	"fmt"
	"log"
	"sync/atomic"
	"time"

	"github.com/millrace/millrace/io/csvio"
	"github.com/millrace/millrace/io/jsonio"
	"github.com/millrace/millrace/io/kafkaio"
	"github.com/millrace/millrace/io/message"
	"github.com/millrace/millrace/io/parquetio"
	"github.com/millrace/millrace/local"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/source"
	"github.com/millrace/millrace/transforms"
	"github.com/millrace/millrace/windowing"
)

// An order has the three fields that the job needs. Each record has five more.
type order struct {
	At    time.Time `json:"at" csv:"at" parquet:"at"`
	Shop  string    `json:"shop" csv:"shop" parquet:"shop"`
	Cents int64     `json:"cents" csv:"cents" parquet:"cents"`
}

var (
	mode   = flag.String("mode", "", "csv, json, parquet or topic; loop for the peer of topic; fill to create the topic")
	path   = flag.String("in", "", "the file of orders")
	broker = flag.String("broker", "", "the address of the Kafka broker")
	count  = flag.Int("count", 0, "the number of records after which the loop ends")
)

func main() {
	flag.Parse()
	run := runPipeline
	switch *mode {
	case "fill":
		run = fillTopic
	case "loop":
		run = runLoop
	}
	if err := run(context.Background()); err != nil {
		log.Fatal(err)
	}
}

func runPipeline(ctx context.Context) error {
	const disorder = 10 * time.Second
	at := func(o order) model.Timestamp { return model.TimestampOf(o.At) }

	var p model.Pipeline
	var orders model.PCollection[order]
	switch *mode {
	case "csv":
		orders = csvio.Read(&p, *path, csvio.Options[order]{EventTime: at, OutOfOrderness: disorder})
	case "json":
		orders = jsonio.Read(&p, *path, jsonio.Options[order]{EventTime: at, OutOfOrderness: disorder})
	case "parquet":
		orders = parquetio.Read(&p, *path, parquetio.Options[order]{EventTime: at, OutOfOrderness: disorder})
	case "topic":
		cluster := kafkaio.Cluster{Brokers: []string{*broker}}
		records := kafkaio.Source(kafkaio.ReadOptions{Cluster: cluster, Topics: []string{topic}, ToEnd: true})
		orders = message.Read(&p, records, message.Options[order]{EventTime: at, Watermarks: source.BoundedOutOfOrderness(disorder)})
	default:
		return fmt.Errorf("unknown mode %q; see -help", *mode)
	}

	byShop := transforms.Map(orders, func(o order) model.KV[string, int64] { return model.KVOf(o.Shop, o.Cents) })
	minutes := transforms.Window(byShop, model.WindowingStrategy{Windows: windowing.Fixed{Size: time.Minute}})
	var sums, cents atomic.Int64
	transforms.ForEach(transforms.CombinePerKey(minutes, transforms.Sum), func(sum model.KV[string, int64]) {
		sums.Add(1)
		cents.Add(sum.Value)
	})
	if _, err := local.Run(ctx, &p, local.Options{}); err != nil {
		return err
	}
	fmt.Println(sums.Load(), cents.Load())
	return nil
}
