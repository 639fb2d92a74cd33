package kafka_test

import (
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/internal/testutil/thorough"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/source"
	"github.com/millrace/millrace/runners/kafka"
	"github.com/millrace/millrace/transforms"
	"github.com/millrace/millrace/windowing"
)

const poisonPill = 401

func panicOnPoisonPill(n int64) int64 {
	if n == poisonPill {
		panic("it chokes")
	}
	return n
}

type poisonPillCombiner struct{}

func (poisonPillCombiner) New() int64             { return 0 }
func (poisonPillCombiner) Add(a, n int64) int64   { return a + panicOnPoisonPill(n) }
func (poisonPillCombiner) Merge(a, b int64) int64 { return a + b }
func (poisonPillCombiner) Result(a int64) int64   { return a }

func withoutPill(c model.PCollection[int64]) model.PCollection[int64] {
	return transforms.Filter(c, func(n int64) bool { return n != poisonPill })
}

func quarantining(r *kafka.Runner) { r.QuarantineAfter = 2 }

func (w *kafkaTestEnv) wantOneQuarantined() {
	w.t.Helper()
	var got []string
	w.each("app-set-aside", func(r *kgo.Record) { got = append(got, string(r.Value)) })
	if len(got) != 1 || !strings.Contains(got[0], fmt.Sprint(poisonPill)) {
		w.t.Errorf("the quarantine topic has %q", got)
	}
}

func TestAPanicInAnEventTimeFunctionIsQuarantined(t *testing.T) {
	w := newKafkaTestEnv(t)
	w.feed.each = 300
	w.runs(func(p *model.Pipeline, f *feed) model.PCollection[string] {
		at := func(n int64) model.Timestamp { return model.Timestamp(panicOnPoisonPill(n)) }
		return tagged("number", transforms.Read(p, source.WithEventTime(f, at, source.BoundedOutOfOrderness(0))))
	})
	w.finishAs(func(p *model.Pipeline, f *feed) model.PCollection[string] {
		return tagged("number", withoutPill(transforms.Read(p, f)))
	}, w.start(quarantining))
	w.wantOneQuarantined()
}

func TestAPanicInCombineOverIsQuarantined(t *testing.T) {
	w := newKafkaTestEnv(t)
	w.feed.each = 300
	over := func(c model.PCollection[int64]) model.PCollection[string] {
		keyed := transforms.KeyBy(c, func(n int64) int64 { return n % 7 })
		return tagged("sum", transforms.CombineOver(keyed, transforms.Preceding{Time: time.Second}, func() model.Combiner[int64, int64, int64] { return poisonPillCombiner{} }))
	}
	w.runs(func(p *model.Pipeline, f *feed) model.PCollection[string] { return over(transforms.Read(p, f)) })
	w.finishAs(func(p *model.Pipeline, f *feed) model.PCollection[string] {
		return over(withoutPill(transforms.Read(p, f)))
	}, w.start(quarantining))
	w.wantOneQuarantined()
}

func TestAQuarantinedRowIsNotRetractedAfterTheCodeIsFixed(t *testing.T) {
	for _, exported := range []bool{false, true} {
		t.Run(fmt.Sprint("through a savepoint: ", exported), func(t *testing.T) {
			w := newKafkaTestEnv(t)
			w.feed.each = 300
			// The number 801 replaces the row of 401.
			changes := func(fn func(int64) int64) func(*model.Pipeline, *feed) model.PCollection[string] {
				return func(p *model.Pipeline, f *feed) model.PCollection[string] {
					table := transforms.Table(transforms.KeyBy(transforms.Read(p, f), func(n int64) int64 { return n % 400 }))
					mapped := transforms.Map(table, func(kv pair) int64 { return fn(kv.Value) })
					return transforms.Map(transforms.Changes(mapped), func(c transforms.Change[int64]) string { return fmt.Sprint(c.Old, ">", c.New) })
				}
			}
			w.runs(changes(panicOnPoisonPill))
			m := w.start(quarantining)
			w.feed.release(150)
			w.until("the row is quarantined", func() bool { return m.Report().SetAside == 1 })
			m.stop()

			w.runs(changes(func(n int64) int64 { return n }))
			var resume func(*kafka.Runner)
			if dir := filepath.Join(t.TempDir(), "saved"); exported {
				if _, err := w.start(func(r *kafka.Runner) { r.SaveTo = dir }).wait(); err != nil {
					t.Fatal(err)
				}
				resume = func(r *kafka.Runner) { r.App, r.Restore = "restored", dir }
			}
			m = w.start(resume)
			w.feed.release(w.feed.each)
			if _, err := m.wait(); err != nil {
				t.Fatal(err)
			}
			got := slices.DeleteFunc(w.results(), func(s string) bool { return !strings.HasPrefix(s, "401>") && !strings.HasSuffix(s, ">801") })
			if !slices.Equal(got, []string{"0>801"}) {
				t.Errorf("the changes of the row are %q, want only its insertion", got)
			}
		})
	}
}

func TestDroppedElementsAreCountedAcrossRestarts(t *testing.T) {
	thorough.SkipUnlessEnabled(t, "it starts many workers in turn")
	w := newKafkaTestEnv(t)
	w.feed.each = 300
	w.runs(func(p *model.Pipeline, f *feed) model.PCollection[string] {
		numbers := transforms.WithTimestamps(transforms.Read(p, f), func(n int64) model.Timestamp {
			if n == 600 || n == 1000 {
				return 0
			}
			return model.Timestamp(n / splits * 100_000)
		})
		return tagged("count", transforms.Count(applyWindowFn(numbers, windowing.Fixed{Size: time.Second})))
	})
	m := w.start(nil)
	w.reads(100)
	w.feed.release(200)
	w.until("an element is dropped", func() bool { return m.Report().Dropped() == 1 })
	m.stop()

	m = w.start(nil)
	w.feed.release(w.feed.each)
	if r, err := m.wait(); err != nil || r.Dropped() != 2 {
		t.Errorf("%d elements were dropped, want 2: %v", r.Dropped(), err)
	}
}

func TestIndistinguishableTransformsNeedNames(t *testing.T) {
	thorough.SkipUnlessEnabled(t, "it starts many workers in turn")
	w := newKafkaTestEnv(t)
	w.feed.each = 20
	build := func(p *model.Pipeline, f *feed) model.PCollection[string] {
		numbers := transforms.Read(p, f)
		multiples := func(of int64) model.PCollection[string] {
			return tagged("count", transforms.Count(transforms.Filter(numbers, func(n int64) bool { return n%of == 0 })))
		}
		return transforms.Flatten(multiples(2), multiples(3))
	}
	w.runs(build)
	m := w.start(nil)
	if w.finishAs(build, m); strings.Count(m.said(), "need names") != 1 {
		t.Error("the log must warn once")
	}
}
