package mistakes_test

import (
	"context"
	"time"

	"github.com/millrace/millrace/io/kafkaio"
	"github.com/millrace/millrace/io/outbox"
	"github.com/millrace/millrace/io/sqlio"
	"github.com/millrace/millrace/io/textio"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/source"
	"github.com/millrace/millrace/transforms"
)

func numbers(s source.Sequence) func(*model.Pipeline) {
	return func(p *model.Pipeline) { transforms.Read(p, s) }
}

func ticks(s source.Periodic) func(*model.Pipeline) {
	return func(p *model.Pipeline) { transforms.Read(p, s) }
}

func timed(w source.Watermarks) func(*model.Pipeline) {
	return func(p *model.Pipeline) {
		transforms.Read(p, source.WithEventTime(source.Sequence{}, func(int64) model.Timestamp { return 0 }, w))
	}
}

// sources are cases that misuse package source.
var sources = []mistake{
	{"Read of nil", func(p *model.Pipeline) { transforms.Read[int](p, nil) }},
	{"Write to nil", func(p *model.Pipeline) { transforms.Write(someInts(p), nil) }},
	{"Sequence that ends before it begins", numbers(source.Sequence{From: 2, To: 1})},
	{"Sequence with a rate below 0", numbers(source.Sequence{Count: -1, Per: time.Second})},
	{"Sequence with half a rate", numbers(source.Sequence{Count: 10})},
	{"Sequence with a rate in nanoseconds", numbers(source.Sequence{Count: 10, Per: 1})},
	{"Sequence with a rate of too many", numbers(source.Sequence{Count: 1 << 21, Per: time.Second})},
	{"Periodic without an interval", ticks(source.Periodic{})},
	{"Periodic in nanoseconds", ticks(source.Periodic{Interval: 1500})},
	{"Periodic that ends before it starts", ticks(source.Periodic{Interval: time.Second, Start: time.Unix(2, 0), End: time.Unix(1, 0)})},
	{"WithEventTime of nil", func(p *model.Pipeline) {
		transforms.Read(p, source.WithEventTime(nil, func(int64) model.Timestamp { return 0 }, source.Monotonic()))
	}},
	{"WithEventTime without a function", func(p *model.Pipeline) {
		transforms.Read(p, source.WithEventTime(source.Sequence{}, nil, source.Monotonic()))
	}},
	{"BoundedOutOfOrderness below 0", timed(source.BoundedOutOfOrderness(-time.Second))},
	{"WallTime with a delay below 0", timed(source.WallTime(-time.Second))},
	{"IdleAfter below 0", timed(source.Monotonic().IdleAfter(-time.Second))},
	{"MaxAhead below 0", timed(source.Monotonic().MaxAhead(-time.Second))},
	{"MaxAhead of a watermark that goes by the clock", timed(source.WallTime(time.Second).MaxAhead(time.Hour))},
	{"FollowClock below 0", timed(source.Monotonic().FollowClock(-time.Second))},
	{"FollowClock of a watermark that goes by the clock", timed(source.WallTime(time.Second).FollowClock(time.Hour))},
	{"AtEnd of an unbounded source", func(p *model.Pipeline) {
		transforms.Read(p, source.WithEventTime(source.Periodic{Interval: time.Second}, func(model.Timestamp) model.Timestamp { return 0 }, source.AtEnd()))
	}},
	{"MaxDrift below 0", timed(source.Monotonic().MaxDrift(-time.Second))},
}

func read(pattern string, o textio.Options) func(*model.Pipeline) {
	return func(p *model.Pipeline) { textio.Read(p, pattern, o) }
}

func write(path string, o textio.WriteOptions) func(*model.Pipeline) {
	return func(p *model.Pipeline) { textio.Write(transforms.Create(p, "a"), path, o) }
}

func records(o kafkaio.ReadOptions) func(*model.Pipeline) {
	return func(p *model.Pipeline) { kafkaio.Read(p, o) }
}

// connectors are cases that misuse the connectors under io, except CSV.
var connectors = []mistake{
	{"a file to read without a pattern", read("", textio.Options{})},
	{"a file to read in an unknown compression", read("*.txt", textio.Options{Compression: 99})},
	{"a file to read with a disorder and no event time", read("*.txt", textio.Options{OutOfOrderness: time.Second})},
	{"a file to read in an unknown encoding", read("*.txt", textio.Options{Encoding: 99, LineEnd: '\r'})},
	{"a file to read with a last day and no event time", read("*.txt", textio.Options{LastDay: time.Unix(0, 0)})},
	{"a file to read with a limit below 0", read("*.txt", textio.Options{MaxLineBytes: -1})},
	{"a file to write that the next run would read", func(p *model.Pipeline) {
		textio.Write(textio.Read(p, "data/*.txt", textio.Options{}), "data/counts", textio.WriteOptions{Suffix: ".txt", Overwrite: true})
	}},
	{"a file to write without a name", write("out/", textio.WriteOptions{})},
	{"a file to write with a hidden name", write("out/.words", textio.WriteOptions{})},
	{"a file to write with a suffix that is a path", write("out/words", textio.WriteOptions{Suffix: "/a"})},
	{"a file to write in less than no shards", write("out/words", textio.WriteOptions{Shards: -1})},
	{"a file to write in an unknown compression", write("out/words", textio.WriteOptions{Compression: 99})},
	{"a file to write named like what cannot be written", write("out/words", textio.WriteOptions{Suffix: ".bz2"})},
	{"a file that two write", func(p *model.Pipeline) {
		words := transforms.Create(p, "a")
		textio.Write(words, "/home/ann/words", textio.WriteOptions{})
		textio.Write(words, "/home/ann/words", textio.WriteOptions{})
	}},
	{"Kafka without anything", records(kafkaio.ReadOptions{})},
	{"Kafka with an empty address", records(kafkaio.ReadOptions{Cluster: kafkaio.Cluster{Brokers: []string{""}}, Topics: []string{"orders"}})},
	{"Kafka until some time, and for ever", records(kafkaio.ReadOptions{
		Cluster: kafkaio.Cluster{Brokers: []string{"localhost:9092"}}, Topics: []string{"orders"}, Until: time.Unix(1e9, 0).UTC(),
	})},
	{"Kafka until a time before the start", records(kafkaio.ReadOptions{
		Cluster: kafkaio.Cluster{Brokers: []string{"localhost:9092"}}, Topics: []string{"orders"}, ToEnd: true,
		Start: kafkaio.At(time.Unix(2e9, 0).UTC()), Until: time.Unix(1e9, 0).UTC(),
	})},
	{"Kafka with options out of range", records(kafkaio.ReadOptions{
		Cluster: kafkaio.Cluster{Brokers: []string{"localhost:9092"}},
		Pattern: "orders-(", Start: kafkaio.Committed(), OnGap: 9, MaxBufferedBytes: -1,
	})},
	{"Kafka to write with too short a time-out", func(p *model.Pipeline) {
		kafkaio.Write(transforms.Create[kafkaio.Record](p), kafkaio.WriteOptions{Topic: "orders", TransactionTimeout: time.Millisecond})
	}},
	{"Kafka to write with an unknown partitioner, and a function for that", func(p *model.Pipeline) {
		kafkaio.Write(transforms.Create[kafkaio.Record](p), kafkaio.WriteOptions{
			Cluster: testKafkaCluster, Topic: "orders", Partitioner: 9, Partition: func(*kafkaio.Record, int) int { return 0 },
		})
	}},
	{"an outbox without a name and a function", func(p *model.Pipeline) { transforms.Write(someInts(p), outbox.Sink[int]("", nil)) }},
	{"an outbox for elements that cannot be kept", func(p *model.Pipeline) {
		transforms.Write(transforms.Create[func()](p), outbox.Sink("mails", func(context.Context, string, func()) error { return nil }))
	}},
	{"a database without anything", func(p *model.Pipeline) { sqlio.Write[int](someInts(p), nil, "", nil, sqlio.WriteOptions{MaxRows: -1}) }},
}
