// Tableapp is a table pipeline for the Kafka runner. It keeps the last number of each key of the topic "in", and mirrors two
// sums of those numbers to the topic "out": one is computed in Go, and one in SQL.
//
//	tableapp -input ADDRESS -runner kafka -brokers ADDRESS -app NAME [-factor N] [-where SQL] [-prefix TEXT] [flags of millrace.Main]
//
// It represents a user's program. Invariant: the pipeline never changes. The flags stand for edits.
package main

import (
	"flag"
	"fmt"

	"github.com/millrace/millrace"
	"github.com/millrace/millrace/io/kafkaio"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/streamsql"
	"github.com/millrace/millrace/transforms"
)

var (
	address = flag.String("input", "", "the `address` of the broker that has the topics in and out")
	factor  = flag.Int64("factor", 1, "the `number` by which the Go function multiplies")
	where   = flag.String("where", "n >= 0", "the `condition` of the query")
	prefix  = flag.String("prefix", "", "a `prefix` for the topic out, which moves the mirrors")
)

type number = model.KV[string, int64]

type row struct {
	Name string
	N    int64
}

func main() { millrace.Program{Build: build}.Main() }

func build(p *model.Pipeline) error {
	cluster := kafkaio.Cluster{Brokers: []string{*address}}
	write := func(c model.PCollection[number], name string) {
		records := transforms.Map(c, func(kv number) kafkaio.Record {
			return kafkaio.Record{Key: []byte(kv.Key), Value: fmt.Append(nil, kv.Value)}
		})
		kafkaio.Write(records, kafkaio.WriteOptions{Cluster: cluster, Topic: *prefix + "out", Upserts: true}, model.Name(name))
	}
	records := transforms.Read(p, kafkaio.Source(kafkaio.ReadOptions{Cluster: cluster, Topics: []string{"in"}, Start: kafkaio.Earliest()}), model.Name("numbers"))

	// A key of the input is in both partitions, whose order is not defined. The keys of the table are in one each.
	table := transforms.Table(transforms.Map(records, func(r kafkaio.Record) number {
		var n int64
		fmt.Sscan(string(r.Value), &n)
		return model.KVOf(fmt.Sprint(n%10), n)
	}), model.Name("latest"))

	scaled := transforms.Map(table, func(kv number) number { return model.KVOf("go", kv.Value**factor) })
	write(transforms.CombinePerKey(scaled, transforms.Sum, model.Name("sum")), "write go")

	rows := transforms.Map(table, func(kv number) row { return row{"sql", kv.Value} })
	sums := streamsql.Query[row](p, "query", "SELECT name, sum(n) AS n FROM latest WHERE "+*where+" GROUP BY name", streamsql.From("latest", rows))
	write(transforms.Map(sums, func(r row) number { return model.KVOf(r.Name, r.N) }), "write sql")
	return nil
}
