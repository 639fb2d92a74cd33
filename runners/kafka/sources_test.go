package kafka_test

import (
	"context"
	"fmt"
	"slices"
	"sync"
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

func (w *kafkaTestEnv) produce(partition int32, seconds ...int64) {
	cl := w.client(kgo.RecordPartitioner(kgo.ManualPartitioner()))
	for _, s := range seconds {
		w.must(cl.ProduceSync(w.t.Context(), &kgo.Record{Topic: "in", Partition: partition, Timestamp: time.Unix(s, 0)}).FirstErr())
	}
}

// idleSplitSource is a source whose splits become idle. If stuck is not nil, opening split 1 blocks until that channel is
// closed.
type idleSplitSource struct {
	*feed
	stuck chan struct{}
}

func (idleSplitSource) IdleAfter() time.Duration { return 10 * time.Millisecond }

func (f idleSplitSource) Open(ctx context.Context, s source.Split) (source.Reader[int64], error) {
	if s.ID == "1" && f.stuck != nil {
		select {
		case <-f.stuck:
		case <-ctx.Done():
		}
	}
	return f.feed.Open(ctx, s)
}

func TestTheWatermarkWaitsForAnIdleSplitThatIsBeingRestored(t *testing.T) {
	w := newKafkaTestEnv(t)
	w.feed.each = 1500
	src := idleSplitSource{feed: w.feed}
	w.build = func(p *model.Pipeline) { w.write(sumsOf(p, src)) }
	idle := func(m *member, n int) {
		w.until(fmt.Sprint(n, " splits are idle"), func() bool {
			r := m.Report()
			return len(r.Sources) > 0 && len(slices.DeleteFunc(r.Sources[0].Splits, func(s runners.SplitReport) bool { return !s.Idle })) == n
		})
	}
	w.feed.release(500)
	first := w.start(nil)
	idle(first, 3)
	first.stop()

	w.feed.release(1499) // all splits get elements while nobody reads them
	src.stuck = make(chan struct{})
	second := w.start(nil)
	idle(second, 2)
	close(src.stuck)
	w.finish(second)
}

// acknowledged is a source that records the last acknowledged position of each split.
type acknowledged struct {
	*feed
	told *sync.Map
}

func (acknowledged) Acknowledges() bool { return true }

func (f acknowledged) Acknowledge(_ context.Context, left []source.Split) error {
	for _, s := range left {
		f.told.Store(s.ID, string(s.Position))
	}
	return nil
}

func TestASplitThatEndsJustBeforeItsKeyGroupMovesIsAcknowledged(t *testing.T) {
	thorough.SkipUnlessFull(t, "it waits for session timeouts")
	w := newKafkaTestEnv(t)
	src := acknowledged{w.feed, new(sync.Map)}
	w.build = func(p *model.Pipeline) { w.write(sumsOf(p, src)) }
	told := func(position string) {
		w.until("the short split is acknowledged at "+position, func() bool { at, _ := src.told.Load("3"); return at == position })
	}
	w.feed.release(5)
	a := w.start(withShortSessionTimeout)
	told("5")
	w.reads(500)
	a.kill()
	told("10")
}

// The topic has fewer partitions than there are key groups, and one of them stays empty.
func TestTopicGrowsAndIdlesAcrossAHandover(t *testing.T) {
	for first := range groups {
		t.Run(fmt.Sprint("from key group ", first), func(t *testing.T) { growAndIdle(t, first) })
	}
}

func (w *kafkaTestEnv) readSinglePartition(p *model.Pipeline) model.PCollection[kafkaio.Record] {
	return transforms.Read(p, kafkaio.Source(kafkaio.ReadOptions{Cluster: kafkaio.Cluster{Brokers: w.brokers}, Topics: []string{"single"}, Start: kafkaio.Earliest()}))
}

func TestWorkersShareSourcesOfOnePartition(t *testing.T) {
	w := newKafkaTestEnv(t, kfake.SeedTopics(1, "single"))
	w.build = func(p *model.Pipeline) {
		for range 6 {
			w.readSinglePartition(p)
			transforms.Create[int64](p, 1)
		}
	}
	for _, m := range []*member{w.start(nil), w.start(nil)} {
		m.has(groups / 2)
		w.until("a worker reads three partitions", func() bool {
			splits := 0
			for _, s := range m.Report().Sources {
				splits += len(s.Splits)
			}
			return splits == 3
		})
	}
}

func growAndIdle(t *testing.T, firstKeyGroup int) {
	w := newKafkaTestEnv(t, kfake.SeedTopics(2, "in"), kfake.SeedTopics(1, "single"))
	w.build = func(p *model.Pipeline) {
		for range firstKeyGroup {
			w.readSinglePartition(p)
		}
		topic := kafkaio.Source(kafkaio.ReadOptions{Cluster: kafkaio.Cluster{Brokers: w.brokers}, Topics: []string{"in"}, Start: kafkaio.Earliest(), RefreshEvery: 50 * time.Millisecond, Group: "readers"})
		records := transforms.Read(p, source.WithWatermarks(topic, source.Monotonic().IdleAfter(200*time.Millisecond)))
		partitions := transforms.Map(records, func(r kafkaio.Record) int64 { return int64(r.Partition) })
		w.write(lines(transforms.Count(transforms.Window(partitions, model.WindowingStrategy{Windows: windowing.Fixed{Size: 10 * time.Second}}))))
	}
	var want []string
	comes := func(second, partition, count int64) {
		t.Helper()
		want = append(want, fmt.Sprint(model.Window{Start: model.TimestampOf(time.Unix(second, 0)), End: model.TimestampOf(time.Unix(second+10, 0))}, " ", partition, " ", count))
		w.until(fmt.Sprint("the results are ", want), func() bool { return slices.Equal(w.ledger.lines(), want) })
	}
	w.produce(0, 1, 2, 11)
	first := w.start(nil)
	comes(0, 0, 2)
	first.stop()
	admin := kadm.NewClient(w.client())
	offsets, err := admin.FetchOffsets(t.Context(), "readers")
	if at, _ := offsets.Lookup("in", 0); err != nil || at.At != 3 {
		t.Errorf("the source's group is at offset %d: %v", at.At, err)
	}

	w.start(nil)
	w.produce(0, 12, 21)
	comes(10, 0, 2)
	_, err = admin.CreatePartitions(t.Context(), 1, "in")
	w.must(err)
	w.produce(2, 31)
	comes(20, 0, 1)
	w.produce(2, 41)
	comes(30, 2, 1)
}
