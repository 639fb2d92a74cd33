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
	{"Sequence with To before From", numbers(source.Sequence{From: 2, To: 1})},
	{"Sequence with a negative Count", numbers(source.Sequence{Count: -1, Per: time.Second})},
	{"Sequence with Count but no Per", numbers(source.Sequence{Count: 10})},
	{"Sequence with a sub-microsecond Per", numbers(source.Sequence{Count: 10, Per: 1})},
	{"Sequence with a Count above the maximum", numbers(source.Sequence{Count: 1 << 21, Per: time.Second})},
	{"Periodic without an interval", ticks(source.Periodic{})},
	{"Periodic with a fractional-microsecond Interval", ticks(source.Periodic{Interval: 1500})},
	{"Periodic that ends before it starts", ticks(source.Periodic{Interval: time.Second, Start: time.Unix(2, 0), End: time.Unix(1, 0)})},
	{"WithEventTime of nil", func(p *model.Pipeline) {
		transforms.Read(p, source.WithEventTime(nil, func(int64) model.Timestamp { return 0 }, source.Monotonic()))
	}},
	{"WithEventTime without a function", func(p *model.Pipeline) {
		transforms.Read(p, source.WithEventTime(source.Sequence{}, nil, source.Monotonic()))
	}},
	{"negative BoundedOutOfOrderness", timed(source.BoundedOutOfOrderness(-time.Second))},
	{"WallTime with a negative delay", timed(source.WallTime(-time.Second))},
	{"negative IdleAfter", timed(source.Monotonic().IdleAfter(-time.Second))},
	{"negative MaxAhead", timed(source.Monotonic().MaxAhead(-time.Second))},
	{"MaxAhead on a WallTime watermark", timed(source.WallTime(time.Second).MaxAhead(time.Hour))},
	{"negative FollowClock", timed(source.Monotonic().FollowClock(-time.Second))},
	{"FollowClock on a WallTime watermark", timed(source.WallTime(time.Second).FollowClock(time.Hour))},
	{"AtEnd of an unbounded source", func(p *model.Pipeline) {
		transforms.Read(p, source.WithEventTime(source.Periodic{Interval: time.Second}, func(model.Timestamp) model.Timestamp { return 0 }, source.AtEnd()))
	}},
	{"negative MaxDrift", timed(source.Monotonic().MaxDrift(-time.Second))},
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
	{"textio.Read without a pattern", read("", textio.Options{})},
	{"textio.Read with an unknown compression", read("*.txt", textio.Options{Compression: 99})},
	{"textio.Read with OutOfOrderness but no event time", read("*.txt", textio.Options{OutOfOrderness: time.Second})},
	{"textio.Read with an unknown encoding", read("*.txt", textio.Options{Encoding: 99, LineEnd: '\r'})},
	{"textio.Read with LastDay but no event time", read("*.txt", textio.Options{LastDay: time.Unix(0, 0)})},
	{"textio.Read with a negative MaxLineBytes", read("*.txt", textio.Options{MaxLineBytes: -1})},
	{"textio.Write to a path that matches the input pattern", func(p *model.Pipeline) {
		textio.Write(textio.Read(p, "data/*.txt", textio.Options{}), "data/counts", textio.WriteOptions{Suffix: ".txt", Overwrite: true})
	}},
	{"textio.Write without a file name", write("out/", textio.WriteOptions{})},
	{"textio.Write with a hidden file name", write("out/.words", textio.WriteOptions{})},
	{"textio.Write with a path separator in Suffix", write("out/words", textio.WriteOptions{Suffix: "/a"})},
	{"textio.Write with negative Shards", write("out/words", textio.WriteOptions{Shards: -1})},
	{"textio.Write with an unknown compression", write("out/words", textio.WriteOptions{Compression: 99})},
	{"textio.Write with the suffix of a read-only compression", write("out/words", textio.WriteOptions{Suffix: ".bz2"})},
	{"two textio.Write transforms with the same path", func(p *model.Pipeline) {
		words := transforms.Create(p, "a")
		textio.Write(words, "/home/ann/words", textio.WriteOptions{})
		textio.Write(words, "/home/ann/words", textio.WriteOptions{})
	}},
	{"Kafka source with empty options", records(kafkaio.ReadOptions{})},
	{"Kafka with an empty address", records(kafkaio.ReadOptions{Cluster: kafkaio.Cluster{Brokers: []string{""}}, Topics: []string{"orders"}})},
	{"Kafka source with Until but no ToEnd", records(kafkaio.ReadOptions{
		Cluster: kafkaio.Cluster{Brokers: []string{"localhost:9092"}}, Topics: []string{"orders"}, Until: time.Unix(1e9, 0).UTC(),
	})},
	{"Kafka source with Until before Start", records(kafkaio.ReadOptions{
		Cluster: kafkaio.Cluster{Brokers: []string{"localhost:9092"}}, Topics: []string{"orders"}, ToEnd: true,
		Start: kafkaio.At(time.Unix(2e9, 0).UTC()), Until: time.Unix(1e9, 0).UTC(),
	})},
	{"Kafka with options out of range", records(kafkaio.ReadOptions{
		Cluster: kafkaio.Cluster{Brokers: []string{"localhost:9092"}},
		Pattern: "orders-(", Start: kafkaio.Committed(), OnGap: 9, MaxBufferedBytes: -1,
	})},
	{"Kafka sink with too short a TransactionTimeout", func(p *model.Pipeline) {
		kafkaio.Write(transforms.Create[kafkaio.Record](p), kafkaio.WriteOptions{Topic: "orders", TransactionTimeout: time.Millisecond})
	}},
	{"Kafka sink with an unknown Partitioner and a Partition function", func(p *model.Pipeline) {
		kafkaio.Write(transforms.Create[kafkaio.Record](p), kafkaio.WriteOptions{
			Cluster: testKafkaCluster, Topic: "orders", Partitioner: 9, Partition: func(*kafkaio.Record, int) int { return 0 },
		})
	}},
	{"an outbox without a name and a function", func(p *model.Pipeline) { transforms.Write(someInts(p), outbox.Sink[int]("", nil)) }},
	{"an outbox with unencodable elements", func(p *model.Pipeline) {
		transforms.Write(transforms.Create[func()](p), outbox.Sink("mails", func(context.Context, string, func()) error { return nil }))
	}},
	{"sqlio.Write with missing and invalid arguments", func(p *model.Pipeline) { sqlio.Write[int](someInts(p), nil, "", nil, sqlio.WriteOptions{MaxRows: -1}) }},
}
