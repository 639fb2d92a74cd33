package kafka_test

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/internal/testutil/thorough"
	"github.com/millrace/millrace/io/kafkaio"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/source"
	"github.com/millrace/millrace/runners"
	"github.com/millrace/millrace/transforms"
	"github.com/millrace/millrace/windowing"
)

// inputTopicEnv is a test environment that counts the records of the topic "input" in ten-second windows. Each partition
// has one record per second.
type inputTopicEnv struct {
	*kafkaTestEnv
	began time.Time
}

const inputPartitions = 2

func newInputTopicEnv(t *testing.T, toEnd bool) inputTopicEnv {
	w := inputTopicEnv{newKafkaTestEnv(t, kfake.SeedTopics(inputPartitions, "input")), time.Now().Add(-time.Hour).Truncate(time.Minute)}
	w.build = func(p *model.Pipeline) {
		records := transforms.Read(p, source.WithWatermarks(kafkaio.Source(kafkaio.ReadOptions{
			Cluster: kafkaio.Cluster{Brokers: w.brokers}, Topics: []string{"input"}, ToEnd: toEnd,
		}), source.BoundedOutOfOrderness(time.Second)), model.Name("input"))
		ones := transforms.Map(applyWindowFn(records, windowing.Fixed{Size: 10 * time.Second}), func(kafkaio.Record) pair { return pair{Value: 1} })
		w.write(transforms.MapElement(transforms.CombinePerKey(ones, transforms.Sum, model.Name("count")), func(e model.Element[pair]) string {
			return fmt.Sprintf("%d: %d", int(e.Timestamp.Time().Sub(w.began).Seconds())/10*10, e.Value.Value)
		}))
	}
	return w
}

func (w inputTopicEnv) at(second int) time.Time {
	return w.began.Add(time.Duration(second) * time.Second)
}

// produce writes the records of the seconds [from, to), each in its own batch.
func (w inputTopicEnv) produce(from, to int) {
	cl := w.client(kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ProducerLinger(0))
	for second := from; second < to; second++ {
		for p := range int32(inputPartitions) {
			w.must(cl.ProduceSync(w.t.Context(), &kgo.Record{Topic: "input", Partition: p, Timestamp: w.at(second)}).FirstErr())
		}
	}
}

// run runs a worker until it has read the given number of records, and checks that both outputs then equal want.
func (w inputTopicEnv) run(records int64, want ...string) {
	w.t.Helper()
	m := w.start(nil)
	w.until("the input is read, and the results are committed", func() bool {
		r := m.Report()
		return r.State == runners.Failed || len(r.Sources) > 0 && r.Sources[0].Elements >= records && len(w.ledger.lines()) >= len(want)
	})
	m.Stop()
	if r, err := m.wait(); err != nil && err != runners.ErrStopped || r.Dropped() > 0 {
		w.t.Fatalf("the worker has dropped %d elements, and ended with: %v", r.Dropped(), err)
	}
	if slices.Sort(want); !slices.Equal(w.ledger.lines(), want) || !slices.Equal(w.results(), want) {
		w.t.Fatalf("the sink has %q and the topic %q, want %q", w.ledger.lines(), w.results(), want)
	}
}

func TestRewindRecomputesResultsFromATime(t *testing.T) {
	w := newInputTopicEnv(t, false)
	w.produce(0, 35)
	w.run(70, "0: 20", "10: 20", "20: 20")
	rewind, err := w.runner().PlanRewind(t.Context(), w.at(10))
	w.must(err)
	wantEffect(t, rewind, "source input, topic input, partition 1: move from offset 35 to 10")
	w.must(rewind.Apply(t.Context()))
	wantError(t, rewind.Apply(t.Context()), "has changed since")
	w.produce(35, 45)
	w.run(70, "0: 20", "10: 20", "20: 20", "10: 20", "20: 20", "30: 20") // the open window does not count records twice
}

func TestRewindReopensFinishedInput(t *testing.T) {
	thorough.SkipUnlessEnabled(t, "it starts many workers in turn")
	w := newInputTopicEnv(t, true)
	w.produce(0, 25)
	w.start(nil).endsWell()
	rewind, err := w.runner().PlanRewind(t.Context(), w.at(10))
	w.must(err)
	wantEffect(t, rewind, "move from its end to 10")
	w.must(rewind.Apply(t.Context()))
	w.run(30, "0: 20", "10: 20", "20: 10", "10: 20", "20: 10")
}

func TestRewindRejectsUnsafeRequests(t *testing.T) {
	thorough.SkipUnlessEnabled(t, "it starts many workers in turn")
	w := newInputTopicEnv(t, false)
	_, err := w.runner().PlanRewind(t.Context(), w.at(0))
	wantError(t, err, "check -app")
	w.produce(0, 15)
	w.run(30, "0: 20")
	_, err = w.runner().PlanRewind(t.Context(), time.Now().Add(time.Hour))
	wantError(t, err, "between 1970 and now")
	_, err = w.runner().PlanRewind(t.Context(), w.at(0), "typo")
	wantError(t, err, `no Kafka source "typo"; it has ["input"]`)

	rewind, err := w.runner().PlanRewind(t.Context(), w.at(0))
	w.must(err)
	m := w.start(nil)
	m.has(groups)
	wantError(t, rewind.Apply(t.Context()), "1 running worker")
	w.produce(15, 25)
	w.until("another result is committed", func() bool { return len(w.ledger.lines()) == 2 })
	m.stop()
	wantError(t, rewind.Apply(t.Context()), "has changed since")

	admin := kadm.NewClient(w.client())
	_, err = admin.DeleteTopic(t.Context(), "input")
	w.must(err)
	_, err = admin.CreateTopic(t.Context(), inputPartitions, 1, nil, "input")
	w.must(err)
	_, err = w.runner().PlanRewind(t.Context(), w.at(0))
	wantError(t, err, "deleted or recreated")
}

func TestRewindRejectsAnApplicationWithoutKafkaSources(t *testing.T) {
	w := newKafkaTestEnv(t)
	w.ran()
	_, err := w.runner().PlanRewind(t.Context(), time.Unix(0, 0))
	wantError(t, err, "no positions of a Kafka source")
}

func TestSkipGapKeepsTheState(t *testing.T) {
	thorough.SkipUnlessEnabled(t, "it starts many workers in turn")
	w := newInputTopicEnv(t, false)
	w.produce(0, 15)
	w.run(30, "0: 20")
	skip, err := w.runner().PlanSkipGap(t.Context())
	if w.must(err); len(skip.Effects) > 0 {
		t.Errorf("without a gap, the effects are %q", skip.Effects)
	}

	w.produce(15, 25)
	deleted := kadm.Offsets{}
	deleted.AddOffset("input", 0, 12, -1) // already read
	deleted.AddOffset("input", 1, 18, -1)
	_, err = kadm.NewClient(w.client()).DeleteRecords(t.Context(), deleted)
	w.must(err)
	w.start(nil).fails("cannot resume at offset 15")

	skip, err = w.runner().PlanSkipGap(t.Context())
	if w.must(err); len(skip.Effects) != 1 {
		t.Errorf("the effects are %q", skip.Effects)
	}
	wantEffect(t, skip, "partition 1: move from offset 15 to 18, and lose up to 3 deleted records")
	w.must(skip.Apply(t.Context()))
	w.run(7, "0: 20", "10: 17")
}

func TestRewindOfOneSourceRestartsTheOthers(t *testing.T) {
	thorough.SkipUnlessEnabled(t, "it starts many workers in turn")
	w, table := newInputTopicEnv(t, true), new(ledger)
	counting := w.build
	w.build = func(p *model.Pipeline) {
		counting(p)
		rows := transforms.Read(p, kafkaio.Source(kafkaio.ReadOptions{Cluster: kafkaio.Cluster{Brokers: w.brokers}, Topics: []string{"input"}, ToEnd: true}), model.Name("table"))
		transforms.Write(transforms.Map(rows, func(kafkaio.Record) string { return "row" }), table, model.Name("rows"))
	}
	w.produce(0, 20)
	w.start(nil).endsWell()
	rewind, err := w.runner().PlanRewind(t.Context(), w.at(10), "input")
	w.must(err)
	wantEffect(t, rewind, "source table: start as in a new application")
	w.must(rewind.Apply(t.Context()))
	w.start(nil).endsWell()
	if got := w.results(); !slices.Equal(got, []string{"0: 20", "10: 20", "10: 20"}) || len(table.lines()) != 2*40 {
		t.Errorf("the counts are %q, and the table was read as %d rows", got, len(table.lines()))
	}
}

func TestRewindPlansToSkipUnreadRecords(t *testing.T) {
	thorough.SkipUnlessEnabled(t, "it starts many workers in turn")
	w := newInputTopicEnv(t, false)
	w.produce(0, 15)
	w.run(30, "0: 20")
	w.produce(15, 35)
	rewind, err := w.runner().PlanRewind(t.Context(), w.at(20))
	w.must(err)
	wantEffect(t, rewind, "partition 1: move from offset 15 to 20, and skip up to 5 unread records")
	w.must(rewind.Apply(t.Context()))
	w.run(30, "0: 20", "20: 20")
}
