package kafka_test

import (
	"context"
	"encoding/json"
	"errors"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/testutil/thorough"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/runners/kafka"
	"github.com/millrace/millrace/runners/restart"
	"github.com/millrace/millrace/transforms"
)

var poison = []int64{0, 401, 402, 2002}

func failOnPoison(n int64, out transforms.Output[int64]) error {
	if slices.Contains(poison, n) {
		return errors.New("no good")
	}
	out.Emit(n)
	return nil
}

func TestElementsThatAlwaysFailAreQuarantinedOnce(t *testing.T) {
	t.Run("within a stage", func(t *testing.T) {
		checkQuarantine(t, func(c model.PCollection[int64]) model.PCollection[int64] {
			return transforms.Do(c, func(_ context.Context, e model.Element[int64], out transforms.Output[int64]) error {
				return failOnPoison(e.Value, out)
			}, model.Name("picky"))
		})
	})
	t.Run("after the shuffle topic", func(t *testing.T) {
		checkQuarantine(t, func(c model.PCollection[int64]) model.PCollection[int64] {
			keyed := transforms.KeyBy(c, func(n int64) int64 { return n % 7 })
			return transforms.DoKeyed(keyed, nil, func(_ context.Context, e *transforms.Keyed[int64, int64], out transforms.Output[int64]) error {
				return failOnPoison(e.Value, out)
			}, model.Name("picky"))
		})
	})
}

func checkQuarantine(t *testing.T, picky func(model.PCollection[int64]) model.PCollection[int64]) {
	w := newKafkaTestEnv(t)
	w.feed.each = 600
	through := func(pass func(model.PCollection[int64]) model.PCollection[int64]) func(*model.Pipeline, *feed) model.PCollection[string] {
		return func(p *model.Pipeline, f *feed) model.PCollection[string] {
			return tagged("number", pass(transforms.Reshuffle(transforms.Read(p, f))))
		}
	}
	w.runs(through(picky))
	m := w.start(func(r *kafka.Runner) { r.QuarantineAfter, r.Restart = 2, restart.None{} })
	w.finishAs(through(func(c model.PCollection[int64]) model.PCollection[int64] {
		return transforms.Filter(c, func(n int64) bool { return !slices.Contains(poison, n) })
	}), m)
	var got []int64
	w.each("app-set-aside", func(r *kgo.Record) {
		var record struct {
			Transform, Error string
			Failures         int64
			Element          json.RawMessage
		}
		if err := json.Unmarshal(r.Value, &record); err != nil || record.Transform != "picky" || record.Error != "no good" || record.Failures != 2 {
			t.Errorf("the record %s: %v", r.Value, err)
		}
		var element struct{ Value int64 }
		if json.Unmarshal(record.Element, &element.Value) != nil {
			w.must(json.Unmarshal(record.Element, &element))
		}
		got = append(got, element.Value)
	})
	if slices.Sort(got); !slices.Equal(got, poison) || m.Report().SetAside != 4 {
		t.Errorf("%v are quarantined, and the report counts %d", got, m.Report().SetAside)
	}
}

func TestWorkerLearnsOfItsCommitDespiteAUserError(t *testing.T) {
	thorough.SkipUnlessEnabled(t, "it waits for the retries of the client")
	w := newKafkaTestEnv(t, kafka3()) // in Kafka 3, Produce requests identify topics by name
	w.feed.each = 200
	w.feed.release(1) // only the first bad element
	failed, fail := context.WithCancel(t.Context())
	w.runs(func(p *model.Pipeline, f *feed) model.PCollection[string] {
		return tagged("number", transforms.Do(transforms.Read(p, f), func(ctx context.Context, e model.Element[int64], out transforms.Output[int64]) error {
			if e.Value == 401 {
				context.AfterFunc(ctx, fail) // call fail when the worker's session ends
			}
			return failOnPoison(e.Value, out)
		}))
	})
	// Block the commit that quarantines the first element until the next element has failed.
	var written atomic.Bool
	w.cluster.ControlKey(kmsg.Produce.Int16(), func(r kmsg.Request) (kmsg.Response, error, bool) {
		if slices.ContainsFunc(r.(*kmsg.ProduceRequest).Topics, func(t kmsg.ProduceRequestTopic) bool { return t.Topic == "app-set-aside" }) {
			written.Store(true)
		}
		return nil, nil, false
	})
	w.cluster.ControlKey(kmsg.EndTxn.Int16(), func(kmsg.Request) (kmsg.Response, error, bool) {
		if written.Load() && failed.Err() == nil {
			w.feed.release(w.feed.each)
			w.cluster.SleepControl(func() { <-failed.Done() })
		}
		return nil, nil, false
	})
	m := w.start(func(r *kafka.Runner) { r.QuarantineAfter, r.Restart = 1, restart.None{} })
	r, err := m.wait()
	records := 0
	w.each("app-set-aside", func(*kgo.Record) { records++ })
	if told := strings.Count(m.said(), "an element is quarantined"); err != nil || records != 3 || r.SetAside != 3 || told != 3 {
		t.Errorf("the topic has %d elements, the report %d and the log %d, want 3 each; the worker ended with: %v", records, r.SetAside, told, err)
	}
}
