package kafka_test

import (
	"regexp"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/transforms"
)

// needsLevel1 marks the pipeline of the next workers as SQL, which does not change its fingerprint.
func (w *kafkaTestEnv) needsLevel1() {
	build := w.build
	w.build = func(p *model.Pipeline) {
		build(p)
		plan.Annotate(p.Nodes()[0], &plan.Operator{Title: "numbers"})
	}
}

func (w *kafkaTestEnv) lastVersion() (record string) {
	w.each("app-plans", func(r *kgo.Record) { record = string(r.Value) })
	return record
}

func (w *kafkaTestEnv) recordVersion(record string) {
	w.must(w.client().ProduceSync(w.t.Context(), &kgo.Record{Topic: "app-plans", Value: []byte(record)}).FirstErr())
}

func TestAWorkerWaitsForThoseOfALowerLevel(t *testing.T) {
	for name, raisesLevel := range map[string]bool{"directly": true, "after a release that records no level": false} {
		t.Run(name, func(t *testing.T) {
			w := newKafkaTestEnv(t)
			old := w.start(nil)
			w.reads(500)
			record := w.lastVersion()
			w.recordVersion(regexp.MustCompile(`,"program":"[^"]*"`).ReplaceAllString(record, "")) // as release eaefd6e8 does
			if !raisesLevel {
				w.recordVersion(record)
			}
			before := w.lastVersion()

			w.needsLevel1()
			startWaiting := func() *member {
				m := w.start(withShortSessionTimeout)
				w.until("the worker waits", func() bool { return strings.HasPrefix(m.about().Waits, "workers with another pipeline") })
				return m
			}
			canary := startWaiting()
			w.reads(1000)
			canary.stop()
			if got := w.lastVersion(); got != before {
				t.Errorf("the waiting worker has recorded %s", got)
			}

			first, second := startWaiting(), startWaiting()
			old.stop()
			first.has(groups / 2)
			second.has(groups / 2)
			w.finish(first, second)
			if got := w.lastVersion(); strings.Contains(got, `"level":1`) != raisesLevel {
				t.Errorf("the last version is %s", got)
			}
		})
	}
}

// The format 3 sample contains a format level, and the digests of the keys of a sink.
func TestStoredTopicsOfFormat3(t *testing.T) {
	const sample = "testdata/format3.json.gz"
	w := newKafkaTestEnv(t)
	to := mirror{w.ledger}
	deploy := func(name string, addedToKey, addedToValue int64) {
		w.deploy(name, to, func(c pairs) pairs {
			return transforms.Map(c, func(kv pair) pair { return model.KVOf(kv.Key+addedToKey, kv.Value+addedToValue) })
		})
		w.needsLevel1()
	}
	if *store {
		deploy("stored", 0, 0)
		w.updatesRows(20, to, nil)
		w.store(sample, t.TempDir())
		return
	}

	w.load(sample, "")
	deploy("other keys", 1, 0)
	w.start(nil).fails("now give other rows")
	deploy("other values", 0, 1)
	if log := w.updatesRows(40, to, nil); !strings.Contains(log, "now give other values") {
		t.Errorf("the stored digests of the keys were not compared:\n%s", log)
	}
	if got := w.lastVersion(); !strings.Contains(got, `"level":1`) {
		t.Errorf("the last version is %s", got)
	}
}
