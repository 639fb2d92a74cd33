package kafkaio_test

import (
	"testing"
	"time"

	"github.com/millrace/millrace/io/kafkaio"
	"github.com/millrace/millrace/model/source"
)

// The description identifies the input. It omits the start position and the brokers.
func TestDescriptionListsTheTopics(t *testing.T) {
	for want, o := range map[string]kafkaio.ReadOptions{
		"kafka: a, b":                         {Topics: []string{"b", "a"}, Cluster: kafkaio.Cluster{Brokers: []string{"x:1"}}, Start: kafkaio.Latest()},
		"kafka: topics like f.*, to the end":  {Pattern: "f.*", ToEnd: true, Start: kafkaio.At(time.Unix(1, 0))},
		"kafka: a until 1970-01-01T00:00:02Z": {Topics: []string{"a"}, ToEnd: true, Until: time.Unix(2, 0)},
		"kafka: a [0 1], b [2], uncommitted":  {Partitions: map[string][]int32{"b": {2}, "a": {0, 1}}, Uncommitted: true},
	} {
		src := source.WithWatermarks(kafkaio.Source(o), source.Monotonic())
		if d, ok := source.As[source.Described](src); !ok || d.Describe() != want {
			t.Errorf("got %v, want %s", d, want)
		}
		if m, ok := source.As[source.Movable](src); ok && m.Moves() {
			t.Errorf("%s is movable, but its splits are tied to its topics", want)
		}
	}
}

// A job checkpoints the latest offsets before it reads from them.
func TestOnlyTheLatestRecordsDependOnWhenAJobStarts(t *testing.T) {
	for start, want := range map[string]bool{"from the earliest": false, "from the latest": true} {
		o := kafkaio.ReadOptions{Topics: []string{"a"}}
		if want {
			o.Start = kafkaio.Latest()
		}
		src := source.WithWatermarks(kafkaio.Source(o), source.Monotonic())
		if tailing, ok := source.As[source.Tailing](src); !ok || tailing.Tails() != want {
			t.Errorf("%s: the source is %v; want %t", start, tailing, want)
		}
	}
}
