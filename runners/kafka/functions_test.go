package kafka_test

import (
	"strings"
	"sync/atomic"
	"testing"

	"github.com/millrace/millrace/internal/runner/program"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/runners/kafka"
	"github.com/millrace/millrace/transforms"
)

type pairs = model.PCollection[pair]

// sinkHelper is the transform that receives the rows for the upsert sink.
const sinkHelper = "rows by key/Rows"

// deploy makes the workers run a program that writes a function of a table.
func (w *kafkaTestEnv) deploy(name string, to mirror, compute func(table pairs) pairs) {
	w.arguments = []string{name}
	w.build = func(p *model.Pipeline) {
		keyed := transforms.KeyBy(transforms.Read(p, w.feed, model.Name("numbers")), func(n int64) int64 { return n % 20 })
		transforms.Write(compute(transforms.Table(keyed, model.Name("table"))), to, model.Name("rows"))
	}
}

// updatesRows runs a worker until it has updated the table with the input up to position n, and returns its log.
func (w *kafkaTestEnv) updatesRows(n int64, to mirror, change func(*kafka.Runner)) string {
	w.t.Helper()
	written := len(to.lines())
	w.feed.release(n)
	m := w.start(change)
	m.hasRead(n, splits-1)
	w.until("rows are written", func() bool { return len(to.lines()) > written })
	m.stop()
	return m.said()
}

func plus(n func() int64) func(pairs) pairs {
	return func(c pairs) pairs {
		return transforms.Map(c, func(kv pair) pair { return model.KVOf(kv.Key, kv.Value+n()) })
	}
}

func TestChangedFunctionsAreRefused(t *testing.T) {
	mapped := func(c pairs, n int64) pairs { return plus(func() int64 { return n })(c) }
	spills := func(r *kafka.Runner) {
		r.LocalDir = t.TempDir()
		r.StateMemory = 64 << 20
	}
	for name, c := range map[string]struct {
		compute  func(table pairs, version int64) pairs
		consumer string
		runner   func(*kafka.Runner)
	}{
		"map":               {mapped, sinkHelper, nil},
		"map with spilling": {mapped, sinkHelper, spills},
		"filter before a sum": {consumer: "sum", compute: func(c pairs, n int64) pairs {
			return transforms.CombinePerKey(transforms.Filter(c, func(kv pair) bool { return kv.Key != n }), transforms.Sum, model.Name("sum"))
		}},
		"join function": {consumer: "join", compute: func(c pairs, n int64) pairs {
			return transforms.Join(c, c, func(key, left, right int64) pair { return model.KVOf(key, left+n*right) }, model.Name("join"))
		}},
	} {
		t.Run(name, func(t *testing.T) {
			w, to := newKafkaTestEnv(t), mirror{new(ledger)}
			deploy := func(name string, version int64) {
				w.deploy(name, to, func(table pairs) pairs { return c.compute(table, version) })
			}
			deploy("first", 1)
			w.updatesRows(20, to, c.runner)

			deploy("built again", 1)
			if log := w.updatesRows(40, to, c.runner); strings.Contains(log, "a result may differ") {
				t.Errorf("the unchanged functions are not verified:\n%s", log)
			}

			deploy("changed", 2)
			w.start(c.runner).fails(" "+c.consumer+": ", "now give", "millrace upgrade")
			diff, err := w.runner().Diff(program.WithArguments(t.Context(), w.arguments), w.pipeline())
			if err != nil || diff.Err(false) == nil {
				t.Errorf("the diff accepts the change: %v\n%v", err, diff)
			}

			// The refusal has changed nothing.
			deploy("built a third time", 1)
			w.updatesRows(60, to, c.runner)
		})
	}
}

func TestAFunctionThatReadsTheClockDoesNotPreventARestart(t *testing.T) {
	w, to := newKafkaTestEnv(t), mirror{new(ledger)}
	var day atomic.Int64
	w.deploy("first", to, plus(day.Load))
	w.updatesRows(20, to, nil)
	day.Add(1)
	w.updatesRows(40, to, nil)

	// In another program, the function cannot be told from a changed one. The permission is needed only once.
	w.deploy("second", to, plus(day.Load))
	w.start(nil).fails(`-allow-partial "` + sinkHelper)
	w.updatesRows(60, to, func(r *kafka.Runner) { r.AllowPartial = sinkHelper })
	w.deploy("third", to, plus(day.Load))
	w.updatesRows(80, to, nil)
}

func TestConsumersThatCannotBeCheckedAreListed(t *testing.T) {
	var calls atomic.Int64
	for reason, compute := range map[string]func(pairs) pairs{
		"is not deterministic":         plus(func() int64 { return calls.Add(1) }),
		"is downstream of a reshuffle": func(c pairs) pairs { return plus(func() int64 { return 1 })(transforms.Reshuffle(c)) },
	} {
		t.Run(reason, func(t *testing.T) {
			w, to := newKafkaTestEnv(t), mirror{new(ledger)}
			w.deploy("first", to, compute)
			w.updatesRows(20, to, nil)
			if log := w.updatesRows(40, to, nil); strings.Contains(log, "unverified") {
				t.Errorf("an unchanged program is unverified:\n%s", log)
			}

			w.deploy("second", to, compute)
			diff, err := w.runner().Diff(program.WithArguments(t.Context(), w.arguments), w.pipeline())
			w.must(err)
			for _, text := range []string{diff.String(), w.updatesRows(60, to, nil)} {
				if !strings.Contains(text, "unverified") || !strings.Contains(text, reason) {
					t.Errorf("the sink is not listed as unverified:\n%s", text)
				}
			}
		})
	}
}
