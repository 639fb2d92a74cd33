package kafkaio_test

import (
	"context"
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/millrace/millrace/io/kafkaio"
	"github.com/millrace/millrace/io/textio"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/source"
	"github.com/millrace/millrace/runners/direct"
	"github.com/millrace/millrace/transforms"
	"github.com/millrace/millrace/windowing"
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

func TestOffsetsAreNotCommittedPastStateThatAStopWouldLose(t *testing.T) {
	everyBroker(t, func(t *testing.T, c *testCluster) {
		topic := c.topic(t, 1)
		c.put(t, topic, 0, "a")
		errRead := errors.New("a record was read")
		run := func(r direct.Runner, hasState bool) error {
			var p model.Pipeline
			opts := kafkaio.ReadOptions{Cluster: c.Cluster, Topics: []string{topic}, Group: topic + ".group", Start: kafkaio.Committed()}
			records := transforms.Read(&p, source.WithWatermarks(kafkaio.Source(opts), source.Monotonic()))
			text := transforms.Map(records, func(r kafkaio.Record) string { return string(r.Value) })
			transforms.ForEachElement(text, func(context.Context, model.Element[string]) error { return transforms.Permanent(errRead) })
			if hasState {
				text = transforms.Map(transforms.CombineGlobally(transforms.Window(text, model.WindowingStrategy{Windows: windowing.Fixed{Size: time.Minute}}), transforms.Top(1, strings.Compare)),
					func(top []string) string { return top[0] })
			}
			textio.Write(text, t.TempDir()+"/out", textio.WriteOptions{})
			_, err := r.Run(t.Context(), &p)
			return err
		}

		if err := run(direct.Runner{}, true); err == nil || !strings.Contains(err.Error(), "set -state-dir") {
			t.Errorf("with a window, got %v; want a refusal", err)
		}
		if err := run(direct.Runner{}, false); !errors.Is(err, errRead) {
			t.Errorf("without state, got %v; want the job to start", err)
		}
		if err := run(direct.Runner{Checkpoints: direct.Checkpoints{Dir: t.TempDir()}}, true); !errors.Is(err, errRead) {
			t.Errorf("with a state directory, got %v; want the job to start", err)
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
