package kafkaio_test

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/millrace/millrace/internal/testutil/thorough"
	"github.com/millrace/millrace/io/kafkaio"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/source"
	"github.com/millrace/millrace/runners"
	"github.com/millrace/millrace/runners/direct"
	"github.com/millrace/millrace/transforms"
)

// grow adds partitions to a topic. It returns a cluster whose client has the updated metadata.
func (c *testCluster) grow(t testing.TB, topic string, partitions int) *testCluster {
	t.Helper()
	r, err := c.admin.UpdatePartitions(context.Background(), partitions, topic)
	if err == nil {
		err = r.Error()
	}
	if err != nil {
		t.Fatal(err)
	}
	for {
		topics, err := c.admin.ListTopics(context.Background(), topic)
		if err != nil {
			t.Fatal(err)
		}
		if topics[topic].Err == nil && len(topics[topic].Partitions) == partitions {
			return connect(t, c.fake, c.Brokers...)
		}
	}
}

// A pipeline is a running job that reads records.
type pipeline struct {
	values chan string
	stop   chan struct{}
	ended  chan error
}

// startReading starts a pipeline. If dir is not empty, it is used as the state directory.
func startReading(t *testing.T, opts kafkaio.ReadOptions, dir string) *pipeline {
	r := &pipeline{make(chan string, 1000), make(chan struct{}), make(chan error, 1)}
	var p model.Pipeline
	in := transforms.Read(&p, source.WithWatermarks(kafkaio.Source(opts), source.Monotonic()), model.Name("Topic"))
	transforms.ForEachElement(in, func(_ context.Context, e model.Element[kafkaio.Record]) error {
		r.values <- string(e.Value.Value)
		return nil
	})
	runner := direct.Runner{Parallelism: 2, Stop: r.stop, Logger: slog.New(slog.DiscardHandler)}
	if dir != "" {
		runner.Checkpoints = direct.Checkpoints{Dir: dir, Every: time.Hour} // the final checkpoint is taken regardless of the interval
	}
	go func() {
		_, err := runner.Run(t.Context(), &p)
		r.ended <- err
	}()
	return r
}

// reads waits until the pipeline has read len(wanted) values, and checks them.
func (r *pipeline) reads(t *testing.T, wanted ...string) {
	t.Helper()
	var got []string
	for deadline := time.After(time.Minute); len(got) < len(wanted); {
		select {
		case v := <-r.values:
			got = append(got, v)
		case err := <-r.ended:
			t.Fatalf("the pipeline has ended after %q: %v", got, err)
		case <-deadline:
			t.Fatalf("the pipeline read only %q, want %q", got, wanted)
		}
	}
	slices.Sort(got)
	want(t, got, wanted...)
}

// ends stops the pipeline, and checks that it has read nothing else.
func (r *pipeline) ends(t *testing.T) {
	t.Helper()
	close(r.stop)
	if err := <-r.ended; !errors.Is(err, runners.ErrStopped) {
		t.Fatal(err)
	}
	if n := len(r.values); n > 0 {
		t.Errorf("the pipeline has read %d more records, such as %q", n, <-r.values)
	}
}

// Start has an offset for partition 1, which is ignored because the partition does not exist when the job starts.
func TestAPartitionThatIsAddedWhileThePipelineRunsIsRead(t *testing.T) {
	everyBroker(t, func(t *testing.T, c *testCluster) {
		topic := c.topic(t, 1)
		c.put(t, topic, 0, numbered("a", 3)...)
		r := startReading(t, kafkaio.ReadOptions{
			Cluster: c.Cluster, Topics: []string{topic}, RefreshEvery: 10 * time.Millisecond,
			Start: kafkaio.Offsets(map[string]map[int32]int64{topic: {0: 1, 1: 1}}),
		}, "")
		r.reads(t, "a 1", "a 2")
		c = c.grow(t, topic, 3)
		c.put(t, topic, 1, numbered("b", 3)...)
		c.put(t, topic, 2, numbered("c", 1)...)
		r.reads(t, "b 0", "b 1", "b 2", "c 0")
		c.put(t, topic, 0, "d")
		c.put(t, topic, 1, "e")
		r.reads(t, "d", "e")
		r.ends(t)
	})
}

func TestATopicThatIsMadeWhileThePipelineRunsIsRead(t *testing.T) {
	everyBroker(t, func(t *testing.T, c *testCluster) {
		topic := c.topic(t, 1)
		c.put(t, topic, 0, "a")
		r := startReading(t, kafkaio.ReadOptions{Cluster: c.Cluster, Pattern: topic + ".*", RefreshEvery: 10 * time.Millisecond}, "")
		r.reads(t, "a")
		c.create(t, topic+"-more", 2)
		c.create(t, "not-"+topic, 1)
		c.put(t, "not-"+topic, 0, "b")
		c.put(t, topic+"-more", 1, "c")
		r.reads(t, "c")
		r.ends(t)
	})
}

// The second job discovers the new partition at startup, not through periodic discovery.
func TestAPartitionThatIsAddedWhileThePipelineIsStoppedIsRead(t *testing.T) {
	everyBroker(t, func(t *testing.T, c *testCluster) {
		topic, dir := c.topic(t, 1), t.TempDir()
		c.put(t, topic, 0, numbered("a", 3)...)
		opts := kafkaio.ReadOptions{Cluster: c.Cluster, Topics: []string{topic}, RefreshEvery: time.Hour}
		r := startReading(t, opts, dir)
		r.reads(t, numbered("a", 3)...)
		r.ends(t)
		c = c.grow(t, topic, 2)
		c.put(t, topic, 0, "d")
		c.put(t, topic, 1, numbered("b", 3)...)
		opts.Start = kafkaio.Latest() // Start applies only to jobs without a checkpoint
		r = startReading(t, opts, dir)
		r.reads(t, "b 0", "b 1", "b 2", "d")
		r.ends(t)
		r = startReading(t, opts, dir)
		c.put(t, topic, 1, "e")
		r.reads(t, "e")
		r.ends(t)
	})
}

// Records written to a new partition before its discovery are not lost, even if the source starts at the latest
// offsets.
func TestNewPartitionsAreReadFromTheirFirstRecord(t *testing.T) {
	c := inProcess(t)
	topic := c.topic(t, 1)
	c.put(t, topic, 0, "a")
	src := kafkaio.Source(kafkaio.ReadOptions{Cluster: c.Cluster, Topics: []string{topic}, Start: kafkaio.Latest()})
	if values := read(t, src); len(values) > 0 {
		t.Errorf("the source read %q instead of starting at the latest offset", values)
	}
	c = c.grow(t, topic, 2)
	c.put(t, topic, 1, "b")
	splits, err := src.(source.Growing).NewSplits(t.Context(), func(id string) bool { return id == topic+"/0" })
	if err != nil || len(splits) != 1 {
		t.Fatalf("the new splits are %v: %v", splits, err)
	}
	r, err := src.Open(t.Context(), splits[0])
	if err != nil {
		t.Fatal(err)
	}
	defer r.Close()
	got, err := pollUntilRecords(t, r)
	if err != nil {
		t.Fatal(err)
	}
	want(t, got, "b")
}

// All readers share a client, which is closed with the last reader. The client must stay open for a reader that is
// being opened concurrently.
func TestAReaderIsOpenedWhileTheOthersEnd(t *testing.T) {
	rounds := 100
	if thorough.Quick() {
		rounds = 10
	}
	c := inProcess(t)
	a, b := c.topic(t, 1), c.topic(t, 1)
	for range rounds {
		src := kafkaio.Source(kafkaio.ReadOptions{Cluster: c.Cluster, Topics: []string{a, b}, Start: kafkaio.Earliest()})
		splits, err := src.Splits(t.Context(), 1)
		if err != nil {
			t.Fatal(err)
		}
		first, err := src.Open(t.Context(), splits[0])
		if err != nil {
			t.Fatal(err)
		}
		closed := make(chan error)
		go func() { closed <- first.Close() }()
		second, err := src.Open(t.Context(), splits[1])
		if err := errors.Join(err, <-closed); err != nil {
			t.Fatal(err)
		}
		if err := second.Close(); err != nil {
			t.Fatal(err)
		}
	}
}

func TestMissingTopicFailsAResumedJob(t *testing.T) {
	c := inProcess(t)
	topic, dir := c.topic(t, 1), t.TempDir()
	c.create(t, topic+"-more", 1)
	c.put(t, topic+"-more", 0, "a")
	opts := kafkaio.ReadOptions{Cluster: c.Cluster, Pattern: topic + ".*"}
	r := startReading(t, opts, dir)
	r.reads(t, "a")
	r.ends(t)
	if _, err := c.admin.DeleteTopics(t.Context(), topic+"-more"); err != nil {
		t.Fatal(err)
	}
	wantError(t, <-startReading(t, opts, dir).ended, "Topic", topic+"-more", "there is no such topic")
}

func TestWhichSourcesLookForNewPartitions(t *testing.T) {
	one := map[string][]int32{"t": {0}}
	for _, tc := range []struct {
		opts kafkaio.ReadOptions
		want time.Duration
	}{
		{kafkaio.ReadOptions{Topics: []string{"t"}}, 30 * time.Second},
		{kafkaio.ReadOptions{Pattern: "t.*", RefreshEvery: time.Minute}, time.Minute},
		{kafkaio.ReadOptions{Topics: []string{"t"}, RefreshEvery: -1}, 0},
		{kafkaio.ReadOptions{Topics: []string{"t"}, ToEnd: true}, 0},
		{kafkaio.ReadOptions{Partitions: one, RefreshEvery: time.Minute}, 0},
	} {
		src := source.WithWatermarks(kafkaio.Source(tc.opts), source.Monotonic())
		g, _ := source.As[source.Growing](src)
		if got := g.RefreshEvery(); got != tc.want {
			t.Errorf("%s, with RefreshEvery %v: the discovery interval is %v, want %v", strings.TrimSpace(tc.opts.Pattern+"t"), tc.opts.RefreshEvery, got, tc.want)
		}
	}
}
