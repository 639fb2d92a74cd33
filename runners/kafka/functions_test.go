package kafka_test

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/millrace/millrace/internal/runner/program"
	"github.com/millrace/millrace/internal/testutil/thorough"
	"github.com/millrace/millrace/io/kafkaio"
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
	rekeyed := func(c pairs, n int64) pairs {
		return transforms.Map(c, func(kv pair) pair { return model.KVOf(kv.Key+n, kv.Value) })
	}
	spills := func(r *kafka.Runner) {
		r.LocalDir = t.TempDir()
		r.StateMemory = 64 << 20
	}
	for name, c := range map[string]struct {
		compute  func(table pairs, version int64) pairs
		consumer string
		runner   func(*kafka.Runner)
	}{
		"keys":               {rekeyed, sinkHelper, nil},
		"keys with spilling": {rekeyed, sinkHelper, spills},
		"filter before a sink": {consumer: "rows", compute: func(c pairs, n int64) pairs {
			return transforms.Filter(c, func(kv pair) bool { return kv.Key != n })
		}},
		"values before a sum": {consumer: "sum", compute: func(c pairs, n int64) pairs {
			return transforms.CombinePerKey(plus(func() int64 { return n })(c), transforms.Sum, model.Name("sum"))
		}},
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
	thorough.SkipUnlessEnabled(t, "it starts many workers in turn")
	w, to := newKafkaTestEnv(t), mirror{new(ledger)}
	var day atomic.Int64
	keyedByDay := func(c pairs) pairs {
		return transforms.Map(c, func(kv pair) pair { return model.KVOf(kv.Key+100*day.Load(), kv.Value) })
	}
	// An unmatched retraction that is still in flight would change the digests again after the permission.
	updatesAllRows := func(n int64, change func(*kafka.Runner)) {
		w.feed.release(n)
		m := w.start(change)
		w.until("all rows are written", func() bool {
			rows := to.rows()
			for key := range int64(20) {
				got, want := rows[key+100*day.Load()], n*splits-20+key
				if key%splits == splits-1 { // this split ends on the first day
					got, want = rows[key], 20+key
				}
				if got != want {
					return false
				}
			}
			return true
		})
		m.stop()
	}
	w.deploy("first", to, keyedByDay)
	updatesAllRows(20, nil)
	day.Add(1)
	updatesAllRows(40, nil)

	// In another program, the function cannot be told from a changed one. The permission is needed only once.
	w.deploy("second", to, keyedByDay)
	w.start(nil).fails(`-allow-partial "` + sinkHelper)
	updatesAllRows(60, func(r *kafka.Runner) { r.AllowPartial = sinkHelper + ",rows" })
	w.deploy("third", to, keyedByDay)
	w.updatesRows(80, to, nil)
}

func TestAnUnchangedProgramLogsThatItIsNotChecked(t *testing.T) {
	w, to := newKafkaTestEnv(t), mirror{new(ledger)}
	w.deploy("first", to, plus(func() int64 { return 1 }))
	for start := range int64(2) {
		log := w.updatesRows(20*(start+1), to, nil)
		if strings.Contains(log, "environment variable") != (start > 0) {
			t.Errorf("start %d has logged:\n%s", start, log)
		}
	}
}

func TestOtherValuesOfASinkOnlyCauseAWarning(t *testing.T) {
	type stamped struct{ Key, At int64 }
	writeLog := func(w *kafkaTestEnv, c model.PCollection[string]) { transforms.Write(c, w.ledger, model.Name("other")) }
	writeTopic := func(opts ...model.Option) func(*kafkaTestEnv, pairs, func() int64) {
		return func(w *kafkaTestEnv, c pairs, now func() int64) {
			records := transforms.Map(c, func(kv pair) kafkaio.Record {
				return kafkaio.Record{Key: fmt.Append(nil, kv.Key), Value: fmt.Append(nil, kv.Value, now())}
			}, opts...)
			kafkaio.Write(records, kafkaio.WriteOptions{Cluster: kafkaio.Cluster{Brokers: w.brokers}, Topic: "results", Upserts: true}, model.Name("other"))
		}
	}
	for name, write := range map[string]func(w *kafkaTestEnv, table pairs, now func() int64){
		"topic":                writeTopic(),
		"topic with kept keys": writeTopic(transforms.KeepsKeys()),
		"changelog": func(w *kafkaTestEnv, c pairs, now func() int64) {
			writeLog(w, transforms.Map(transforms.Changes(plus(now)(c)), func(c transforms.Change[pair]) string { return fmt.Sprint(c) }))
		},
		"changelog without keys": func(w *kafkaTestEnv, c pairs, now func() int64) {
			rows := transforms.Map(c, func(kv pair) stamped { return stamped{kv.Key, now()} })
			writeLog(w, transforms.Map(transforms.Changes(rows), func(c transforms.Change[stamped]) string { return fmt.Sprint(c) }))
		},
	} {
		t.Run(name, func(t *testing.T) {
			w, to := newKafkaTestEnv(t), mirror{new(ledger)}
			var clock atomic.Int64
			for i := range int64(3) {
				w.deploy(fmt.Sprint("build ", i), to, func(table pairs) pairs {
					write(w, table, clock.Load)
					return table
				})
				log := w.updatesRows(20*(i+1), to, nil)
				if warns := strings.Contains(log, "now give other values"); warns != (i > 0) {
					t.Errorf("build %d has a warning: %v\n%s", i, warns, log)
				}
				clock.Add(1)
			}
		})
	}
}

func TestAnUpgradeCorrectsEditedValuesAfterTheWarning(t *testing.T) {
	thorough.SkipUnlessEnabled(t, "it starts many workers in turn")
	const added = 1 << 40
	w, to, dir := newKafkaTestEnv(t), mirror{new(ledger)}, t.TempDir()
	deploy := func(n int64) { w.deploy(fmt.Sprint(n), to, plus(func() int64 { return n })) }
	deploy(0)
	w.updatesRows(20, to, nil)
	deploy(added)
	if log := w.updatesRows(21, to, nil); !strings.Contains(log, "to correct all rows") {
		t.Errorf("the edit has no warning:\n%s", log)
	}

	deploy(0)
	w.upgradeHalf(kafka.Runner.PrepareUpgrade, dir)
	deploy(added)
	w.upgradeHalf(kafka.Runner.CompleteUpgrade, dir)
	values := slices.Collect(maps.Values(to.rows()))
	if len(values) != 20 || slices.Min(values) < added {
		t.Errorf("the sink has the rows %v, want 20 edited ones", to.rows())
	}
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
