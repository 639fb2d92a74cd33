package main

import (
	"context"
	"database/sql"
	"flag"
	"fmt"
	"time"

	_ "modernc.org/sqlite"

	"github.com/millrace/millrace/io/kafkaio"
	"github.com/millrace/millrace/io/sqlio"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/transforms"
	"github.com/millrace/millrace/windowing"
)

var broker = flag.String("broker", "", "the `address` of a Kafka broker")

func cluster() kafkaio.Cluster { return kafkaio.Cluster{Brokers: []string{*broker}} }

// numbers reads the topic "in", whose records have a key and a number.
func numbers(p *model.Pipeline, toEnd bool) model.PCollection[model.KV[string, int64]] {
	records := kafkaio.Read(p, kafkaio.ReadOptions{Cluster: cluster(), Topics: []string{"in"}, Start: kafkaio.Earliest(), ToEnd: toEnd}, model.Name("numbers"))
	return transforms.Map(records, func(r kafkaio.Record) model.KV[string, int64] {
		var n int64
		fmt.Sscan(string(r.Value), &n)
		reached(n)
		return model.KVOf(string(r.Key), n)
	})
}

// kafka covers partition offsets, and transactions that are prepared but not yet committed.
func kafka(p *model.Pipeline) {
	record := func(kv model.KV[string, int64]) kafkaio.Record {
		return kafkaio.Record{Key: []byte(kv.Key), Value: fmt.Append(nil, kv.Value)}
	}
	to := kafkaio.WriteOptions{Cluster: cluster(), Topic: "out"}
	all := numbers(p, true)
	kafkaio.Write(transforms.Map(all, record), to, model.Name("copies"))
	write(transforms.CombinePerKey(all, transforms.Sum, model.Name("sums")), "sums")
}

// draining covers an unfinished drain, in which window results are waiting for a service.
func draining(p *model.Pipeline) {
	// Without a state directory, read to the end to produce the uninterrupted output.
	endless := flag.Lookup("state-dir").Value.String() != ""
	days := transforms.Window(numbers(p, !endless), model.WindowingStrategy{Windows: windowing.Fixed{Size: 24 * time.Hour}})
	sums := transforms.CombinePerKey(days, transforms.Sum, model.Name("sums"))
	write(transforms.Async(sums, transforms.Calls{AtOnce: 2}, func(ctx context.Context, kv model.KV[string, int64]) (string, error) {
		if half > 0 {
			<-ctx.Done()
			return "", ctx.Err()
		}
		return fmt.Sprint(kv.Key, " ", kv.Value), nil
	}, model.Name("service")), "sums")
}

// database covers rows that are prepared but not yet committed. The table has no primary key, so duplicate writes
// are visible.
func database(p *model.Pipeline) {
	db, err := sql.Open("sqlite", "file:out.db?_txlock=immediate&_pragma=busy_timeout(60000)")
	if err == nil {
		_, err = db.Exec("CREATE TABLE IF NOT EXISTS lines (line TEXT)")
	}
	if err != nil {
		panic(err)
	}
	sqlio.Write(read(p), db, "lines", func(ctx context.Context, tx *sql.Tx, rows []Row) error {
		dieAfterHalf()
		for _, r := range rows {
			if _, err := tx.ExecContext(ctx, "INSERT INTO lines VALUES (?)", r.String()); err != nil {
				return err
			}
		}
		return nil
	}, sqlio.WriteOptions{}, model.Name("rows"))
}
