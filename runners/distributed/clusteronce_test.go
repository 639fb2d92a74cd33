package distributed_test

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/io/kafkaio"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/runners"
	"github.com/millrace/millrace/runners/distributed"
)

// copyStory is the story of a worker whose further arguments are those of topicCopy.
const copyStory = "copy"

// topicCopy copies records. Its arguments are the broker, the output topic and the input topics.
func topicCopy(args ...string) *model.Pipeline {
	var p model.Pipeline
	broker := kafkaio.Cluster{Brokers: args[:1]}
	records := kafkaio.Read(&p, kafkaio.ReadOptions{Cluster: broker, Topics: args[2:]})
	kafkaio.Write(records, kafkaio.WriteOptions{Cluster: broker, Topic: args[1], Transactions: args[1]})
	return &p
}

// A copyTrial feeds a topicCopy with ten numbers a second, and reads its committed output.
type copyTrial struct {
	cluster
	t             *testing.T
	name          string // of the job and of its output topic
	broker, input string
	client        *kgo.Client
	runner        distributed.Runner

	inputs atomic.Int32 // the number of topics that receive numbers

	mu       sync.Mutex
	produced int
	received map[int]int // how often each number has arrived
}

func newCopyTrial(t *testing.T) *copyTrial {
	broker := os.Getenv("MILLRACE_KAFKA")
	if broker == "" {
		t.Skip("enable with MILLRACE_KAFKA and a Flink cluster; .ci/soak once does it")
	}
	name := fmt.Sprint("copy", time.Now().UnixNano())
	c := &copyTrial{cluster: requireFlinkCluster(t), t: t, name: name, broker: broker, input: name + "-in", received: map[int]int{}}
	c.runner = distributed.Runner{
		Name: name, Endpoint: endpoint(t), Flink: c.rest, KeyGroups: 4, CheckpointEvery: 5 * time.Second,
		Workers: "process:" + os.Args[0], WorkerBinary: "none", Arguments: []string{t.TempDir(), copyStory, broker, name, c.input},
	}
	c.cancels(t, name)

	var err error
	c.client, err = kgo.NewClient(kgo.SeedBrokers(broker), kgo.FetchIsolationLevel(kgo.ReadCommitted()))
	if err != nil {
		t.Fatal(err)
	}
	created, err := kadm.NewClient(c.client).CreateTopics(t.Context(), 1, 1, nil, name, c.input, c.input+"2")
	if err := errors.Join(err, created.Error()); err != nil {
		t.Fatal(err)
	}
	c.client.AddConsumeTopics(name)

	c.inputs.Store(1)
	var running sync.WaitGroup
	running.Go(c.produce)
	running.Go(c.consume)
	t.Cleanup(func() {
		running.Wait()
		c.client.Close()
	})
	return c
}

func (c *copyTrial) produce() {
	for n := 0; c.t.Context().Err() == nil; n++ {
		topic := []string{c.input, c.input + "2"}[n%int(c.inputs.Load())]
		c.client.Produce(context.Background(), &kgo.Record{Topic: topic, Value: fmt.Append(nil, n)}, nil)
		c.mu.Lock()
		c.produced = n + 1
		c.mu.Unlock()
		time.Sleep(100 * time.Millisecond)
	}
}

func (c *copyTrial) consume() {
	for c.t.Context().Err() == nil {
		c.client.PollFetches(c.t.Context()).EachRecord(func(r *kgo.Record) {
			n, _ := strconv.Atoi(string(r.Value)) // other values would count as repetitions of 0
			c.mu.Lock()
			defer c.mu.Unlock()
			c.received[n]++
		})
	}
}

func (c *copyTrial) pipeline() *model.Pipeline { return topicCopy(c.runner.Arguments[2:]...) }

func (c *copyTrial) start() runners.Job {
	c.t.Helper()
	job, err := c.runner.Start(c.t.Context(), c.pipeline())
	if err != nil {
		c.t.Fatal(err)
	}
	return job
}

// checkOutput waits for the numbers that have been produced so far, and checks that each has arrived once.
func (c *copyTrial) checkOutput(job runners.Job, after string) {
	c.t.Helper()
	c.mu.Lock()
	until := c.produced + 2 // one more for each input
	c.mu.Unlock()
	waitUpTo(c.t, 4*time.Minute, job, "the output after "+after, func() bool {
		c.mu.Lock()
		defer c.mu.Unlock()
		for n := range until {
			if c.received[n] > 1 {
				c.t.Fatalf("after %s, %d has arrived %d times", after, n, c.received[n])
			}
			if c.received[n] == 0 {
				return false
			}
		}
		return true
	})
	c.t.Logf("%d rows once after %s", until, after)
}

// refusal returns the path that an error recommends after the given flag.
func (c *copyTrial) refusal(text, flag string) (path string) {
	c.t.Helper()
	_, rest, ok := strings.Cut(text, flag+" file:")
	if !ok || !strings.Contains(text, "would repeat its output") {
		c.t.Fatalf("want a refusal that recommends %s, got:\n%s", flag, text)
	}
	return "file:" + strings.TrimRight(strings.Fields(rest)[0], ".,")
}

func TestOnceAfterTheCommandIsRepeated(t *testing.T) {
	c := newCopyTrial(t)
	stop := func(job runners.Job) {
		job.Stop() // as SIGTERM does
		if _, err := job.Wait(); !errors.Is(err, runners.ErrStopped) {
			t.Fatalf("the job ended with %v", err)
		}
	}
	job := c.start()
	c.checkOutput(job, "the start")
	stop(job)
	job = c.start()
	c.checkOutput(job, "a stop and the same command")

	edited := c.runner
	edited.Arguments = append(slices.Clone(c.runner.Arguments), c.input+"2")
	_, err := edited.Start(t.Context(), topicCopy(edited.Arguments[2:]...))
	if !strings.Contains(fmt.Sprint(err), "only that input under another name") {
		t.Fatalf("with a second topic, got the error %v", err)
	}
	stop(job)
	_, err = edited.Start(t.Context(), topicCopy(edited.Arguments[2:]...))
	c.runner.Savepoint = c.refusal(fmt.Sprint(err), "-restore")

	// Follow the advice, while the original job continues.
	edited.Name += "-second"
	edited.Arguments = slices.Delete(edited.Arguments, 4, 5)
	if _, err := edited.Start(t.Context(), topicCopy(edited.Arguments[2:]...)); err != nil {
		t.Fatal(err)
	}
	c.inputs.Store(2)
	job = c.start()
	c.checkOutput(job, "a second job for the second topic")

	stop(job)
	job = c.start()
	c.checkOutput(job, "a stop and the same command with -restore")
}

func TestOnceAfterAJarIsRunTwice(t *testing.T) {
	c := newCopyTrial(t)
	jar := t.TempDir() + "/copy.jar"
	c.runner.Flink = ""
	version := os.Getenv("MILLRACE_TEST_FLINK_VERSION")
	if err := c.runner.WriteJar(t.Context(), c.pipeline(), jar, distributed.JarOptions{FlinkVersion: version}); err != nil {
		t.Fatal(err)
	}
	run := func(savepoint string) (string, error) {
		out, err := exec.Command(c.program, "run", "-dir", c.dir, "-version", version, "-jar", jar, "-savepoint", savepoint).CombinedOutput()
		return string(out), err
	}

	var simultaneous sync.WaitGroup
	for range 2 {
		simultaneous.Go(func() {
			if out, err := run(""); err != nil && !strings.Contains(out, "is already running") {
				t.Errorf("%v: %s", err, out)
			}
		})
	}
	simultaneous.Wait()
	if t.Failed() {
		return
	}
	c.checkOutput(nil, "two simultaneous runs")

	ids := c.jobs(t, c.name)
	if out, err := run(""); len(ids) != 1 || err == nil || !strings.Contains(out, "flink stop "+ids[0]) {
		t.Fatalf("beside the jobs %q, another run ended with %v: %s", ids, err, out)
	}
	savepoint := c.stop(t, false)
	waitFor(t, nil, "the end of the job", func() bool { return len(c.jobs(t, c.name)) == 0 })
	if out, _ := run(""); c.refusal(out, "-s") != savepoint {
		t.Fatalf("the refusal does not name %s: %s", savepoint, out)
	}
	if out, err := run(savepoint); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	c.checkOutput(nil, "a stop and a run from the savepoint")
}

// openTransactions returns the producer and epoch of each open transaction of the job.
func (c *copyTrial) openTransactions() map[string]bool {
	c.t.Helper()
	described, err := kadm.NewClient(c.client).DescribeTransactions(c.t.Context())
	if err != nil {
		c.t.Fatal(err)
	}
	open := map[string]bool{}
	for id, d := range described {
		if strings.HasPrefix(id, c.name) && d.State == "Ongoing" {
			open[fmt.Sprint(d.ProducerID, "/", d.ProducerEpoch)] = true
		}
	}
	return open
}

// checkpoints returns the number of completed checkpoints of the running job.
func (c *copyTrial) checkpoints() int {
	var stats struct{ Counts struct{ Completed int } }
	c.ask(c.t, "GET", "/jobs/"+c.jobs(c.t, c.name)[0]+"/checkpoints", nil, &stats)
	return stats.Counts.Completed
}

// killWithAbandonedTransaction kills processes as soon as a transaction has begun, before a checkpoint can contain it.
func (c *copyTrial) killWithAbandonedTransaction(processes ...string) map[string]bool {
	before := c.openTransactions()
	waitFor(c.t, nil, "a new transaction", func() bool {
		open := c.openTransactions()
		return slices.ContainsFunc(slices.Collect(maps.Keys(open)), func(id string) bool { return !before[id] })
	})
	c.do(c.t, append([]string{"kill", "-dir", c.dir}, processes...)...)
	return c.openTransactions()
}

// checkRecovery counts the checkpoints until no transaction of the failed attempt blocks the consumer any more.
func (c *copyTrial) checkRecovery(job runners.Job, blocking map[string]bool, earlierCheckpoints int, after string) {
	c.t.Helper()
	c.mu.Lock()
	received := len(c.received)
	c.mu.Unlock()
	waitUpTo(c.t, 4*time.Minute, job, "the end of the open transactions", func() bool {
		open := c.openTransactions()
		return !slices.ContainsFunc(slices.Collect(maps.Keys(blocking)), func(id string) bool { return open[id] })
	})
	waitFor(c.t, job, "new rows", func() bool {
		c.mu.Lock()
		defer c.mu.Unlock()
		return len(c.received) > received
	})
	count := c.checkpoints()
	c.t.Logf("after %s, %d open transactions had ended and new rows had arrived at checkpoint %d", after, len(blocking), count-earlierCheckpoints)
	if count > earlierCheckpoints+2 {
		c.t.Errorf("the consumer was blocked for more than two checkpoints")
	}
	c.checkOutput(job, after)
	c.t.Logf("the rows produced until then had arrived at checkpoint %d", c.checkpoints()-earlierCheckpoints)
}

func TestOnceAndWithoutDelayAfterKills(t *testing.T) {
	c := newCopyTrial(t)
	job := c.start()
	c.checkOutput(job, "the start")

	blocking := c.killWithAbandonedTransaction("taskmanager1", "taskmanager2")
	waitFor(t, job, "the failure", func() bool { return job.Report().State == runners.Restarting })
	count := c.checkpoints()
	c.up(t)()
	c.checkRecovery(job, blocking, count, "killed task managers")

	// Without high availability, the job ends with its job manager, which then no longer lists it.
	id := c.jobs(t, c.name)[0]
	blocking = c.killWithAbandonedTransaction("jobmanager", "jobservice")
	c.up(t)()
	if _, err := c.runner.Start(t.Context(), c.pipeline()); err == nil || !strings.Contains(err.Error(), "chk-N") {
		t.Fatalf("the same command got the error %v", err)
	}
	c.runner.Savepoint = newestCheckpoint(t, c.dir+"/checkpoints/"+id)
	job = c.start()
	waitFor(t, job, "the job", func() bool { return len(c.jobs(t, c.name)) == 1 })
	c.checkRecovery(job, blocking, 0, "a killed job manager")
}

func newestCheckpoint(t *testing.T, dir string) string {
	for n := 1000; n > 0; n-- {
		path := fmt.Sprintf("%s/chk-%d", dir, n)
		if _, err := os.Stat(path + "/_metadata"); err == nil {
			return path
		}
	}
	t.Fatalf("%s has no checkpoint", dir)
	return ""
}
