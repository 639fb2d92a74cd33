package kafkaio_test

import (
	"flag"
	"fmt"
	"maps"
	"os"
	"runtime"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/io/kafkaio"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/source"
	"github.com/millrace/millrace/runners"
	"github.com/millrace/millrace/runners/direct"
	"github.com/millrace/millrace/transforms"
	"github.com/millrace/millrace/windowing"
)

var (
	steady = flag.Duration("steady", 0, "how long TestASteadyStream writes to the real broker; 0 writes a few thousand records at once")
	rate   = flag.Int("rate", 20_000, "the number of records written per second with -steady")
)

// A steadyStream writes records to a topic while a pipeline counts them.
type steadyStream struct {
	*testCluster
	topic      string
	partitions int
	written    int
	perSecond  int           // records per second of event time
	pause      time.Duration // the pause after writing each second's records; 0 for none
	heaps      []uint64
}

// Partitions move between brokers and new partitions are added, while a pipeline counts a topic's records exactly once.
// At the end, no record is missing, counted twice or still pending. In a long test, memory use must not grow.
func TestASteadyStream(t *testing.T) {
	if *steady == 0 {
		t.Run("in process", func(t *testing.T) { newSteadyStream(t, inProcess(t, kfake.NumBrokers(2)), 100).run(t, 20_000) })
	}
	t.Run("real", func(t *testing.T) {
		c := realBroker(t)
		if *steady == 0 {
			newSteadyStream(t, c, 100).run(t, 20_000)
			return
		}
		s := newSteadyStream(t, c, *rate)
		s.pause = time.Second
		s.forget(t)
		s.run(t, int(steady.Seconds()*float64(*rate)))
		s.checkMemory(t)
	})
}

func newSteadyStream(t *testing.T, c *testCluster, perSecond int) *steadyStream {
	s := &steadyStream{testCluster: c, partitions: 2, perSecond: perSecond}
	s.topic = c.topic(t, int32(s.partitions))
	c.create(t, s.topic+".counts", 2)
	return s
}

// forget sets a retention limit on the topic, so that the disk does not fill up.
func (s *steadyStream) forget(t *testing.T) {
	most, segment := "200000000", "50000000"
	if _, err := s.admin.AlterTopicConfigs(t.Context(), []kadm.AlterConfig{
		{Name: "retention.bytes", Value: &most}, {Name: "segment.bytes", Value: &segment},
	}, s.topic); err != nil {
		t.Fatal(err)
	}
}

// run writes n records in twenty parts, and changes the topic's partitions before each part.
func (s *steadyStream) run(t *testing.T, n int) {
	const parts = 20
	read := make(chan runners.Report)
	job := direct.Runner{
		Parallelism: 2, ProgressEvery: 10 * time.Millisecond, Progress: func(r runners.Report) {
			select {
			case read <- r:
			default:
			}
		},
		Checkpoints: direct.Checkpoints{Dir: t.TempDir(), Every: max(s.pause, 50*time.Millisecond)},
	}.Start(t.Context(), s.count())
	for part := range parts {
		s.change(t, part)
		s.write(t, n/parts)
		var heap runtime.MemStats
		runtime.GC()
		runtime.ReadMemStats(&heap)
		s.heaps = append(s.heaps, heap.HeapAlloc)
		if s.pause > 0 {
			src := job.Report().Sources[0]
			t.Logf("%d records written, backlog %d; heap: %d MB, resident: %d MB", s.written, src.Total-src.Done, heap.HeapAlloc>>20, residentMemoryBytes()>>20)
		}
	}
	begun := time.Now()
	for deadline := time.After(time.Minute); ; {
		select {
		case r := <-read:
			if src := r.Sources[0]; src.Elements < int64(s.written) || src.Done < src.Total {
				continue
			}
		case <-job.Done():
			_, err := job.Wait()
			t.Fatalf("the pipeline has ended: %v", err)
		case <-deadline:
			t.Fatalf("a minute after the last record, the pipeline has not read all %d: %v", s.written, job.Report())
		}
		break
	}
	t.Logf("reading finished %v after the last record was written", time.Since(begun).Round(time.Millisecond))
	if _, err := job.StopWithSavepoint(t.Context(), "end", true); err != nil {
		t.Fatal(err)
	}
	if _, err := job.Wait(); err != nil {
		t.Fatal(err)
	}
	s.checkCounts(t)
}

// count returns the pipeline. The windows allow lateness, because the records of a new partition may be late. Panes are
// discarding, so each counts only the records since the previous pane.
func (s *steadyStream) count() *model.Pipeline {
	var p model.Pipeline
	records := transforms.Read(&p, source.WithWatermarks(kafkaio.Source(kafkaio.ReadOptions{
		Cluster: s.Cluster, Topics: []string{s.topic}, RefreshEvery: max(10*s.pause, 100*time.Millisecond),
	}), source.BoundedOutOfOrderness(10*time.Second)))
	keys := transforms.Map(records, func(r kafkaio.Record) string { return string(r.Key) })
	minutes := transforms.Window(keys, model.WindowingStrategy{Windows: windowing.Fixed{Size: time.Minute}, Lateness: 24 * time.Hour, Panes: model.Discarding})
	kafkaio.Write(transforms.MapElement(transforms.Count(minutes), func(e model.Element[model.KV[string, int64]]) kafkaio.Record {
		return kafkaio.Record{Key: []byte(e.Value.Key), Value: fmt.Appendf(nil, "%d %s %d", e.Window.MaxTimestamp(), e.Value.Key, e.Value.Value)}
	}), kafkaio.WriteOptions{Cluster: s.Cluster, Topic: s.topic + ".counts"})
	return &p
}

// change moves a partition to another broker. Every fifth call also adds a partition.
func (s *steadyStream) change(t *testing.T, part int) {
	if part%5 == 4 {
		s.partitions++
		s.testCluster = s.grow(t, s.topic, s.partitions)
	}
	s.move(t, int32(part%s.partitions))
}

// move transfers a partition's leadership to another broker, unless the cluster has only one broker.
func (s *steadyStream) move(t *testing.T, partition int32) {
	topics, err := s.admin.ListTopics(t.Context(), s.topic)
	if err != nil {
		t.Fatal(err)
	}
	brokers, err := s.admin.ListBrokers(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	leader := topics[s.topic].Partitions[partition].Leader
	ids := brokers.NodeIDs()
	next := ids[(slices.Index(ids, leader)+1)%len(ids)]
	switch {
	case next == leader:
		t.Log("partitions cannot move with only one broker; to start two brokers: go run ./testing/services/kafka up -nodes 2")
		return
	case s.fake != nil:
		err = s.fake.MoveTopicPartition(s.topic, partition, next)
	default:
		var to kadm.AlterPartitionAssignmentsReq
		to.Assign(s.topic, partition, []int32{next})
		var moved kadm.AlterPartitionAssignmentsResponses
		if moved, err = s.admin.AlterPartitionAssignments(t.Context(), to); err == nil {
			err = moved.Error()
		}
	}
	if err != nil {
		t.Fatal(err)
	}
}

// write writes n records to the partitions in round-robin order.
func (s *steadyStream) write(t *testing.T, n int) {
	var tick <-chan time.Time
	if s.pause > 0 {
		ticker := time.NewTicker(s.pause)
		defer ticker.Stop()
		tick = ticker.C
	}
	for range n {
		if tick != nil && s.written%s.perSecond == 0 {
			<-tick
		}
		s.client.Produce(t.Context(), &kgo.Record{
			Topic: s.topic, Partition: int32(s.written % s.partitions), Key: steadyKey(s.written), Timestamp: timestampAtSecond(s.written / s.perSecond),
		}, func(_ *kgo.Record, err error) {
			if err != nil {
				t.Error(err)
			}
		})
		s.written++
	}
	if err := s.client.Flush(t.Context()); err != nil {
		t.Fatal(err)
	}
}

func steadyKey(i int) []byte { return fmt.Append(nil, "key ", i%97) }

// checkCounts checks the counts in the output topic against the input.
func (s *steadyStream) checkCounts(t *testing.T) {
	want := map[string]int{}
	minute := windowing.Fixed{Size: time.Minute}
	for i := range s.written {
		w := minute.AssignWindows(nil, model.TimestampOf(timestampAtSecond(i/s.perSecond)))[0]
		want[fmt.Sprintf("%d %s", w.MaxTimestamp(), steadyKey(i))]++
	}
	if err := waitUntilVisible(s.Cluster, s.topic+".counts"); err != nil {
		t.Fatal(err)
	}
	var p model.Pipeline
	values, err := direct.Collect(t.Context(), transforms.Map(readAll(&p, s.Cluster, s.topic+".counts"), func(r kafkaio.Record) string { return string(r.Value) }))
	if err != nil {
		t.Fatal(err)
	}
	got := map[string]int{}
	for _, v := range values {
		var n int
		end := strings.LastIndexByte(v, ' ')
		if _, err := fmt.Sscan(v[end+1:], &n); err != nil {
			t.Fatalf("%q: %v", v, err)
		}
		got[v[:end]] += n
	}
	if !maps.Equal(got, want) {
		for k := range want {
			if got[k] != want[k] {
				t.Fatalf("%s: counted %d, want %d", k, got[k], want[k])
			}
		}
		t.Fatalf("there are %d windows with keys, want %d", len(got), len(want))
	}
}

// residentMemoryBytes returns the process's resident memory, or 0 if it is unknown.
func residentMemoryBytes() int {
	var all, pages int
	if f, err := os.Open("/proc/self/statm"); err == nil {
		defer f.Close()
		_, _ = fmt.Fscan(f, &all, &pages)
	}
	return pages * os.Getpagesize()
}

// checkMemory compares the heap size in the last quarter of the test with that in the second quarter. It ignores the
// first quarter, in which caches fill up.
func (s *steadyStream) checkMemory(t *testing.T) {
	n := len(s.heaps)
	early, late := slices.Max(s.heaps[n/4:n/2]), slices.Min(s.heaps[3*n/4:])
	if late > early+early/4 {
		t.Errorf("the heap has grown from %d to %d MB", early>>20, late>>20)
	}
}
