package mistakes_test

import (
	"github.com/millrace/millrace/io/csvio"
	"github.com/millrace/millrace/io/kafkaio"
	"github.com/millrace/millrace/io/textio"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/sink"
	"github.com/millrace/millrace/transforms"
)

// A place is a sink that is never opened.
type place[T any] struct{ sink.Sink[T] }

// A placeByKey is a sink that accepts upserts but has no AppendKey method.
type placeByKey[T any] struct{ place[T] }

func (placeByKey[T]) Changelog() (sink.Changelog, string) { return sink.Upserts, "" }

// A placeInTwo is an upsert sink with two shards.
type placeInTwo struct{ placeByKey[pair] }

func (placeInTwo) AppendKey(dst []byte, v *pair) []byte { return append(dst, v.Key...) }
func (placeInTwo) Shards() int                          { return 2 }

// A mirrorInTwo is a sink with two shards that maintains a table from its changelog.
type mirrorInTwo struct{ placeInTwo }

func (mirrorInTwo) Changelog() (sink.Changelog, string) { return sink.Appends, "" }
func (mirrorInTwo) Mirrors()                            {}

// lateUpdateStrategy returns a windowing strategy in which late elements update earlier results.
func lateUpdateStrategy(panes model.PaneMode) strategy {
	return strategy{Windows: minutes, Lateness: day, Panes: panes}
}

func toFlight(kv pair) flight { return flight{From: kv.Key} }

func toRecord(kv pair) kafkaio.Record { return kafkaio.Record{Key: []byte(kv.Key)} }

var testKafkaCluster = kafkaio.Cluster{Brokers: []string{"localhost:9092"}}

// changelogSinkCases are cases that write updating results to sinks that cannot accept them.
var changelogSinkCases = []mistake{
	{"retractions to an append-only sink", func(p *model.Pipeline) {
		sums := transforms.CombinePerKey(transforms.Window(somePairs(p), lateUpdateStrategy(model.Retracting)), transforms.Sum)
		transforms.Write(sums, place[pair]{})
	}},
	{"retractions to a text sink", func(p *model.Pipeline) {
		sums := transforms.CombinePerKey(transforms.Window(somePairs(p), lateUpdateStrategy(model.Retracting)), transforms.Sum)
		textio.Write(transforms.Keys(sums), "out", textio.WriteOptions{})
	}},
	{"a table to a CSV sink", func(p *model.Pipeline) {
		table := transforms.Table(somePairs(p))
		csvio.Write(transforms.Map(table, toFlight), "out", csvio.WriteOptions{})
	}},
	{"a table to a Kafka sink", func(p *model.Pipeline) {
		table := transforms.Table(somePairs(p))
		kafkaio.Write(transforms.Map(table, toRecord), kafkaio.WriteOptions{Cluster: testKafkaCluster, Topic: "sums"})
	}},
	{"accumulating panes to CSV with ChangeColumn", func(p *model.Pipeline) {
		sums := transforms.CombinePerKey(transforms.Window(somePairs(p), lateUpdateStrategy(model.Accumulating)), transforms.Sum)
		csvio.Write(transforms.Map(sums, toFlight), "out", csvio.WriteOptions{ChangeColumn: "change"})
	}},
	{"ChangeColumn collides with a field", func(p *model.Pipeline) {
		csvio.Write(transforms.Create[flight](p), "out", csvio.WriteOptions{ChangeColumn: "from"})
	}},
	{"discarding panes to a Kafka upsert sink", func(p *model.Pipeline) {
		sums := transforms.CombinePerKey(transforms.Window(somePairs(p), lateUpdateStrategy(model.Discarding)), transforms.Sum)
		kafkaio.Write(transforms.Map(sums, toRecord), kafkaio.WriteOptions{Cluster: testKafkaCluster, Topic: "sums", Upserts: true})
	}},
	{"reordered panes to a Kafka upsert sink", func(p *model.Pipeline) {
		sums := transforms.CombinePerKey(transforms.Window(somePairs(p), lateUpdateStrategy(model.Accumulating)), transforms.Sum)
		records := transforms.Map(transforms.Reshuffle(sums), toRecord)
		kafkaio.Write(records, kafkaio.WriteOptions{Cluster: testKafkaCluster, Topic: "sums", Upserts: true})
	}},
	{"upserts without keys", func(p *model.Pipeline) { transforms.Write(somePairs(p), placeByKey[pair]{}) }},
	{"upserts in several shards", func(p *model.Pipeline) { transforms.Write(somePairs(p), placeInTwo{}) }},
	{"a mirroring sink with several shards", func(p *model.Pipeline) { transforms.Write(somePairs(p), mirrorInTwo{}) }},
}
