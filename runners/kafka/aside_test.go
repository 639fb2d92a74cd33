package kafka_test

import (
	"context"
	"encoding/json"
	"errors"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/runners/direct"
	"github.com/millrace/millrace/runners/kafka"
	"github.com/millrace/millrace/transforms"
)

var poison = []int64{0, 401, 402, 2002}

func pick(n int64, out transforms.Output[int64]) error {
	if slices.Contains(poison, n) {
		return errors.New("no good")
	}
	out.Emit(n)
	return nil
}

func TestElementsThatAlwaysFailAreSetAsideOnce(t *testing.T) {
	t.Run("within a stage", func(t *testing.T) {
		setsAside(t, func(c model.PCollection[int64]) model.PCollection[int64] {
			return transforms.Do(c, func(_ context.Context, e model.Element[int64], out transforms.Output[int64]) error {
				return pick(e.Value, out)
			}, model.Name("picky"))
		})
	})
	t.Run("when they are in the topic of blocks already", func(t *testing.T) {
		setsAside(t, func(c model.PCollection[int64]) model.PCollection[int64] {
			keyed := transforms.KeyBy(c, func(n int64) int64 { return n % 7 })
			return transforms.DoKeyed(keyed, nil, func(_ context.Context, e *transforms.Keyed[int64, int64], out transforms.Output[int64]) error {
				return pick(e.Value, out)
			}, model.Name("picky"))
		})
	})
}

func setsAside(t *testing.T, picky func(model.PCollection[int64]) model.PCollection[int64]) {
	w := newWorld(t)
	w.feed.each = 600
	through := func(pass func(model.PCollection[int64]) model.PCollection[int64]) func(*model.Pipeline, *feed) model.PCollection[string] {
		return func(p *model.Pipeline, f *feed) model.PCollection[string] {
			return tagged("number", pass(transforms.Reshuffle(transforms.Read(p, f))))
		}
	}
	w.runs(through(picky))
	m := w.start(func(r *kafka.Runner) { r.SetAside, r.Restart = 2, direct.NoRestart{} })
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
		t.Errorf("%v are set aside, and the report has %d", got, m.Report().SetAside)
	}
}
