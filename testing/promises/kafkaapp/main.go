// Kafkaapp is a stateful pipeline for the Kafka runner. It reads the topic "in" and writes the topic "out".
//
//	kafkaapp -input ADDRESS -runner kafka -brokers ADDRESS -app NAME [-padding BYTES] [flags of millrace.Main]
//
// It represents a user's program. Invariant: the pipeline never changes, and it uses only the API of commit 5304bab.
package main

import (
	"context"
	"flag"
	"fmt"
	"strings"
	"sync/atomic"
	"time"

	"github.com/millrace/millrace"
	"github.com/millrace/millrace/io/kafkaio"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/source"
	"github.com/millrace/millrace/model/state"
	"github.com/millrace/millrace/runners"
	"github.com/millrace/millrace/transforms"
	"github.com/millrace/millrace/windowing"
)

var (
	address = flag.String("input", "", "the `address` of the broker that has the topics in and out")
	padding = flag.Int("padding", 0, "`bytes` of state to add for each element, so that snapshots are large")
	read    atomic.Int64
)

type number = model.KV[string, int64]

func main() {
	millrace.Program{
		Build: build,
		// A job that starts from scratch may produce the right output too. This count exposes it.
		Then: func(runners.Report) error {
			_, err := fmt.Println(read.Load())
			return err
		},
	}.Main()
}

func parse(r kafkaio.Record) (n int64) {
	fmt.Sscan(string(r.Value), &n)
	return n
}

func build(p *model.Pipeline) error {
	cluster := kafkaio.Cluster{Brokers: []string{*address}}
	write := func(c model.PCollection[number], name string) {
		records := transforms.Map(c, func(kv number) kafkaio.Record {
			return kafkaio.Record{Key: []byte(name + " " + kv.Key), Value: fmt.Append(nil, kv.Value)}
		})
		kafkaio.Write(records, kafkaio.WriteOptions{Cluster: cluster, Topic: "out"}, model.Name("write "+name))
	}
	// Element n has an event time of n seconds after the start.
	start := time.Date(2024, 2, 29, 12, 0, 0, 0, time.UTC)
	records := transforms.Read(p, source.WithEventTime(
		kafkaio.Source(kafkaio.ReadOptions{Cluster: cluster, Topics: []string{"in"}, Start: kafkaio.Earliest()}),
		func(r kafkaio.Record) model.Timestamp {
			return model.TimestampOf(start.Add(time.Duration(parse(r)) * time.Second))
		}, source.BoundedOutOfOrderness(0)), model.Name("numbers"))
	numbers := transforms.Map(records, func(r kafkaio.Record) number {
		read.Add(1)
		return model.KVOf(string(r.Key), parse(r))
	})

	// One window is open halfway through the input.
	windows := transforms.Window(numbers, model.WindowingStrategy{Windows: windowing.Fixed{Size: 3 * time.Minute}})
	write(transforms.CombinePerKey(windows, transforms.Sum, model.Name("sums")), "sum")

	// Each result depends on all earlier elements of its key.
	history := state.NewValue[string]("history")
	write(transforms.DoKeyed(numbers, []state.Cell{history}, func(_ context.Context, e *transforms.Keyed[string, int64], to transforms.Output[number]) error {
		all := history.Get(e) + strings.Repeat(".", 1+*padding)
		history.Set(e, all)
		to.Emit(model.KVOf(e.Key, int64(len(all))))
		return nil
	}, model.Name("lengths")), "length")
	return nil
}
