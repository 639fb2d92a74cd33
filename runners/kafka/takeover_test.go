package kafka_test

import (
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/internal/testutil/thorough"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/runners/kafka/internal/versions"
	"github.com/millrace/millrace/transforms"
)

func (w *kafkaTestEnv) lastVersion() (record string) {
	w.each("app-plans", func(r *kgo.Record) { record = string(r.Value) })
	return record
}

func (w *kafkaTestEnv) recordVersion(record string) {
	w.must(w.client().ProduceSync(w.t.Context(), &kgo.Record{Topic: "app-plans", Value: []byte(record)}).FirstErr())
}

// An earlierBalancer has the consumer group protocol of an earlier release.
type earlierBalancer struct {
	kgo.GroupBalancer
	protocol string
}

func (b earlierBalancer) ProtocolName() string { return b.protocol }

func TestAWorkerWaitsForThoseOfALowerLevel(t *testing.T) {
	thorough.SkipUnlessFull(t, "it waits for session timeouts")
	w := newKafkaTestEnv(t)
	creator := w.start(nil)
	w.reads(500)
	creator.stop()

	// An idle member with the same pipeline stands for a worker of level 2.
	before := strings.Replace(w.lastVersion(), `"level":3`, `"level":2`, 1)
	w.recordVersion(before)
	version, err := versions.Decode([]byte(before))
	w.must(err)
	balancer := earlierBalancer{kgo.RangeBalancer(), "millrace-" + versions.CompatibilityKey([]*versions.Version{version})}
	old := w.client(kgo.ConsumerGroup("app"), kgo.ConsumeTopics("app-blocks"), kgo.Balancers(balancer), kgo.DisableAutoCommit())
	w.until("the old worker has joined", func() bool {
		_, generation := old.GroupMetadata()
		return generation > 0
	})

	startWaiting := func() *member {
		m := w.start(withShortSessionTimeout)
		w.until("the worker waits", func() bool {
			return strings.Contains(m.about().Waits, "cannot read the state that this release writes")
		})
		return m
	}
	startWaiting().stop()
	if got := w.lastVersion(); got != before {
		t.Errorf("the waiting worker has recorded %s", got)
	}

	first, second := startWaiting(), startWaiting()
	old.LeaveGroup()
	first.has(groups / 2)
	second.has(groups / 2)
	w.finish(first, second)
	if got := w.lastVersion(); !strings.Contains(got, `"level":3`) {
		t.Errorf("the last version is %s", got)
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
	if got := w.lastVersion(); !strings.Contains(got, `"level":3`) {
		t.Errorf("the last version is %s", got)
	}
}
