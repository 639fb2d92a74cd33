//go:build unix

package main

import (
	"context"
	"encoding/json"
	"flag"
	"os"
	"time"

	"github.com/millrace/millrace"
	"github.com/millrace/millrace/io/kafkaio"
	"github.com/millrace/millrace/io/message"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/source"
	"github.com/millrace/millrace/model/state"
	"github.com/millrace/millrace/transforms"
	"github.com/millrace/millrace/windowing"
)

// This file has Millrace's implementation of the jobs. The other systems' implementations are in the directory java.

// jobCommand is the first argument of a process that runs a job.
const jobCommand = "job"

// An order has the fields that the jobs use; the input has five more.
type order struct {
	At    time.Time `json:"at"`
	Shop  string    `json:"shop"`
	Cents int64     `json:"cents"`
}

func runJob(args []string) int {
	flags := flag.NewFlagSet(jobCommand, flag.ContinueOnError)
	broker, in, out := flags.String("broker", "", ""), flags.String("in", "", ""), flags.String("out", "", "")
	shuffles := flags.Int("shuffles", 0, "count each order in this many shuffles, instead of summing")
	return millrace.Program{Flags: flags, Build: func(p *model.Pipeline) error {
		cluster := kafkaio.Cluster{Brokers: []string{*broker}}
		orders := message.Read(p, kafkaio.Source(kafkaio.ReadOptions{Cluster: cluster, Topics: []string{*in}, Start: kafkaio.Earliest()}), message.Options[order]{
			EventTime:  func(o order) model.Timestamp { return model.TimestampOf(o.At) },
			Watermarks: source.BoundedOutOfOrderness(10 * time.Second),
		})
		if *shuffles == 0 {
			orders = sumByMinute(orders)
		}
		for i := range *shuffles {
			orders = countByKey(orders, i)
		}
		kafkaio.Write(transforms.TryMap(orders, func(_ context.Context, o order) (kafkaio.Record, error) {
			value, err := json.Marshal(o)
			return kafkaio.Record{Key: []byte(o.Shop), Value: value}, err
		}), kafkaio.WriteOptions{Cluster: cluster, Topic: *out})
		return nil
	}}.Run(args, os.Stdout, os.Stderr)
}

// sumByMinute sums the orders per shop and minute, and represents each sum as an order.
func sumByMinute(orders model.PCollection[order]) model.PCollection[order] {
	cents := transforms.Map(orders, func(o order) model.KV[string, int64] { return model.KVOf(o.Shop, o.Cents) })
	sums := transforms.CombinePerKey(transforms.Window(cents, model.WindowingStrategy{Windows: windowing.Fixed{Size: time.Minute}}), transforms.Sum)
	return transforms.MapElement(sums, func(e model.Element[model.KV[string, int64]]) order {
		return order{e.Window.Start.Time(), e.Value.Key, e.Value.Value}
	})
}

// countByKey counts the orders of each key and emits them unchanged. Each value of the step argument yields different
// keys, so that successive calls shuffle the orders again.
func countByKey(orders model.PCollection[order], step int) model.PCollection[order] {
	count := state.NewValue[int64]("count")
	keyed := transforms.KeyBy(orders, func(o order) string { return o.Shop + string(rune('a'+step)) })
	return transforms.DoKeyed(keyed, []state.Cell{count}, func(_ context.Context, e *transforms.Keyed[string, order], out transforms.Output[order]) error {
		count.Set(e, count.Get(e)+1)
		out.Emit(e.Value)
		return nil
	})
}
