package kafkaio_test

import (
	"slices"
	"strings"
	"testing"

	"github.com/millrace/millrace/io/kafkaio"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/source"
	"github.com/millrace/millrace/runners/direct"
	"github.com/millrace/millrace/transforms"
)

// A nightly job reads the records written since the previous one.
func TestOffsetsOfAGroupMatchTheJob(t *testing.T) {
	everyBroker(t, func(t *testing.T, c *testCluster) {
		topic := c.topic(t, 2)
		opts := kafkaio.ReadOptions{Cluster: c.Cluster, Topics: []string{topic}, Group: topic + ".group", Start: kafkaio.Committed(), ToEnd: true}
		night := func(r direct.Runner) (values []string) {
			t.Helper()
			var p model.Pipeline
			records := transforms.Read(&p, source.WithWatermarks(kafkaio.Source(opts), source.Monotonic()))
			text := transforms.Map(records, func(r kafkaio.Record) string { return string(r.Value) })
			transforms.ForEach(transforms.CombineGlobally(text, transforms.Top(100, func(a, b string) int { return strings.Compare(b, a) })), func(all []string) { values = all })
			if _, err := r.Run(t.Context(), &p); err != nil {
				t.Fatal(err)
			}
			return values
		}
		saved := func() direct.Runner {
			return direct.Runner{Checkpoints: direct.Checkpoints{Dir: t.TempDir()}}
		}
		for i, r := range []direct.Runner{{}, saved(), {}, saved()} {
			values := numbered(string(rune('a'+i)), 6)
			c.put(t, topic, 0, values[:2]...)
			c.put(t, topic, 1, values[2:]...)
			if got := night(r); !slices.Equal(got, values) {
				t.Errorf("nightly job %d read %q, want %q", i, got, values)
			}
		}
		if got := night(direct.Runner{}); got != nil {
			t.Errorf("read %q, although no new records were written", got)
		}
	})
}

// An idle reader calls its wake function when new records arrive.
func TestNewRecordsWakeTheReader(t *testing.T) {
	everyBroker(t, func(t *testing.T, c *testCluster) {
		topic := c.topic(t, 1)
		src := kafkaio.Source(kafkaio.ReadOptions{Cluster: c.Cluster, Topics: []string{topic}})
		splits, err := src.Splits(ctx, 1)
		if err != nil {
			t.Fatal(err)
		}
		r, err := src.Open(ctx, splits[0])
		if err != nil {
			t.Fatal(err)
		}
		defer r.Close()
		woken := make(chan struct{}, 1)
		r.(source.Waking).WakeBy(func() {
			select {
			case woken <- struct{}{}:
			default:
			}
		})
		if got, err := drain(r); len(got) > 0 || err != nil {
			t.Fatalf("%q, %v", got, err)
		}
		c.put(t, topic, 0, "a")
		for {
			<-woken // an empty fetch response may also cause a wakeup
			if got, err := drain(r); len(got) > 0 || err != nil {
				want(t, got, "a")
				return
			}
		}
	})
}
