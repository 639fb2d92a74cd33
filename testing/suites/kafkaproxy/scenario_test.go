package kafkaproxy_test

import (
	"context"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kversion"

	"github.com/millrace/millrace/io/kafkaio"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/source"
	"github.com/millrace/millrace/runners"
	"github.com/millrace/millrace/runners/direct"
	"github.com/millrace/millrace/runners/kafka"
	"github.com/millrace/millrace/testing/suites/internal/kafkaproxy"
	"github.com/millrace/millrace/transforms"
	"github.com/millrace/millrace/windowing"
)

// hangLimit is a timeout for tests that hang. It exceeds the transaction timeout.
const hangLimit = 100 * time.Second

// A scenario is a pipeline that sums numbers from one topic into another, through a proxy. It uses the cluster in
// MILLRACE_KAFKA, which must have two brokers, or an in-process cluster if that variable is unset.
type scenario struct {
	t                  *testing.T
	brokers            []string // the direct addresses, which bypass the proxy
	proxy              *kafkaproxy.Proxy
	client             *kgo.Client
	app, input, output string

	partitions atomic.Int32 // the number of partitions that receive input
	written    int64        // numbers

	mu      sync.Mutex
	results []string // the results committed so far
}

// eachProtocol runs a test with the current Kafka protocol and with that of Kafka 3.7, in which consecutive
// transactions share a producer epoch.
func eachProtocol(t *testing.T, test func(s *scenario, kafka3 bool)) {
	t.Run("current", func(t *testing.T) { test(newScenario(t, nil), false) })
	t.Run("3.7", func(t *testing.T) { test(newScenario(t, kversion.V3_7_0()), true) })
}

func newScenario(t *testing.T, most *kversion.Versions) *scenario {
	s := &scenario{t: t, brokers: strings.Split(os.Getenv("MILLRACE_KAFKA"), ","), app: fmt.Sprintf("proxy-%08x", rand.Uint32())}
	inProcess := s.brokers[0] == ""
	if inProcess {
		cluster := kfake.MustCluster(kfake.NumBrokers(2), kfake.GroupMinSessionTimeout(time.Millisecond))
		t.Cleanup(cluster.Close)
		s.brokers = cluster.ListenAddrs()
	}
	s.input, s.output, s.proxy = s.app+"-input", s.app+"-output", kafkaproxy.Start(t, s.brokers[0], most)
	var err error
	s.client, err = kgo.NewClient(kgo.SeedBrokers(s.brokers...), kgo.MetadataMinAge(10*time.Millisecond), kgo.UnknownTopicRetries(-1), kgo.ProducerLinger(0),
		kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.FetchIsolationLevel(kgo.ReadCommitted()), kgo.FetchMaxWait(50*time.Millisecond))
	s.must(err)
	admin := kadm.NewClient(s.client)
	var reading sync.WaitGroup
	t.Cleanup(func() {
		reading.Wait()
		if !inProcess { // kfake panics if a delayed request writes to two deleted topics
			_, _ = admin.DeleteTopics(context.Background(), s.input, s.output, s.app+"-blocks", s.app+"-state", s.app+"-plans")
		}
		s.client.Close()
	})
	s.partitions.Store(4)
	created, err := admin.CreateTopics(t.Context(), 4, -1, nil, s.input, s.output)
	s.must(err)
	s.must(created.Error())
	s.await("the topics have leaders", func() bool {
		ends, err := admin.ListEndOffsets(t.Context(), s.input, s.output)
		return err == nil && ends.Error() == nil && len(ends) == 2
	})
	s.client.AddConsumeTopics(s.output)
	reading.Go(func() {
		for t.Context().Err() == nil {
			s.client.PollFetches(t.Context()).EachRecord(func(r *kgo.Record) {
				s.mu.Lock()
				defer s.mu.Unlock()
				s.results = append(s.results, string(r.Value))
			})
		}
	})
	return s
}

func (s *scenario) must(err error) {
	s.t.Helper()
	if err != nil {
		s.t.Fatal(err)
	}
}

func (s *scenario) await(what string, holds func() bool) {
	s.t.Helper()
	for end := time.Now().Add(hangLimit); !holds(); time.Sleep(5 * time.Millisecond) {
		if time.Now().After(end) || s.t.Failed() {
			s.t.Fatalf("gave up waiting until %s", what)
		}
	}
}

func (s *scenario) committed() []string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Sorted(slices.Values(s.results))
}

// write writes the next 40 numbers, which fill one window. Each has a later event time than the one before.
func (s *scenario) write() {
	var records []*kgo.Record
	for range 40 {
		n := s.written
		s.written++
		records = append(records, &kgo.Record{
			Topic: s.input, Partition: int32(n) % s.partitions.Load(), Value: strconv.AppendInt(nil, n, 10), Timestamp: time.UnixMilli(1_700_000_000_000 + 25*n),
		})
	}
	s.must(s.client.ProduceSync(s.t.Context(), records...).FirstErr())
}

// writeUntil keeps writing input until holds returns true.
func (s *scenario) writeUntil(what string, holds func() bool) {
	s.t.Helper()
	s.await(what, func() bool { s.write(); return holds() })
}

// advance writes until more results are committed.
func (s *scenario) advance() {
	s.t.Helper()
	before := len(s.committed())
	s.writeUntil("more results are committed", func() bool { return len(s.committed()) > before })
}

// sums sums the numbers in one-second windows, using two shuffles.
func sums(p *model.Pipeline, opts kafkaio.ReadOptions) model.PCollection[string] {
	records := transforms.Read(p, source.WithWatermarks(kafkaio.Source(opts), source.BoundedOutOfOrderness(time.Second)))
	numbers := transforms.Map(records, func(r kafkaio.Record) model.KV[int64, int64] {
		n, _ := strconv.ParseInt(string(r.Value), 10, 64)
		return model.KVOf(n%20, n)
	})
	fine := transforms.CombinePerKey(transforms.Window(numbers, model.WindowingStrategy{Windows: windowing.Fixed{Size: time.Second}}), transforms.Sum, model.Name("fine"))
	merged := transforms.Map(fine, func(kv model.KV[int64, int64]) model.KV[int64, int64] { return model.KVOf(kv.Key%5, kv.Value) })
	return transforms.MapElement(transforms.CombinePerKey(merged, transforms.Sum, model.Name("coarse")), func(e model.Element[model.KV[int64, int64]]) string {
		return fmt.Sprint(e.Window, " ", e.Value)
	})
}

func (s *scenario) pipeline() *model.Pipeline {
	var p model.Pipeline
	cluster := kafkaio.Cluster{Brokers: s.proxy.Brokers()}
	lines := sums(&p, kafkaio.ReadOptions{Cluster: cluster, Topics: []string{s.input}, Group: s.app + "-readers"})
	records := transforms.Map(lines, func(line string) kafkaio.Record { return kafkaio.Record{Key: []byte(line), Value: []byte(line)} })
	kafkaio.Write(records, kafkaio.WriteOptions{Cluster: cluster, Topic: s.output})
	return &p
}

// A worker runs the pipeline until it is stopped.
type worker struct {
	stop func() // blocks until the worker has exited
}

// A starter starts the pipeline on one of the runners.
type starter func(context.Context, *slog.Logger) runners.Job

func (s *scenario) onKafka(ctx context.Context, log *slog.Logger) runners.Job {
	return kafka.Runner{Brokers: s.proxy.Brokers(), App: s.app, KeyGroups: 6, TransactionEvery: 20 * time.Millisecond, Logger: log}.Start(ctx, s.pipeline())
}

func (s *scenario) onDirect() starter {
	dir := s.t.TempDir()
	return func(ctx context.Context, log *slog.Logger) runners.Job {
		return direct.Runner{Parallelism: 6, Checkpoints: direct.Checkpoints{Dir: dir, Every: 100 * time.Millisecond}, Logger: log}.Start(ctx, s.pipeline())
	}
}

// start starts a worker. If it fails with an error that tolerated accepts, it is started again, as a supervisor would.
func (s *scenario) start(start starter, tolerated func(error) bool) worker {
	stopping, stop := context.WithCancel(s.t.Context())
	var running sync.WaitGroup
	running.Go(func() {
		for stopping.Err() == nil {
			job := start(s.t.Context(), slog.New(slog.NewTextHandler(s.t.Output(), &slog.HandlerOptions{Level: slog.LevelWarn})))
			context.AfterFunc(stopping, job.Stop)
			report, err := job.Wait()
			switch {
			case report.Dropped() > 0:
				s.t.Errorf("a worker dropped %d elements", report.Dropped())
				return
			case stopping.Err() != nil:
			case tolerated != nil && tolerated(err):
				s.t.Logf("restarting a worker after: %v", err)
			default:
				s.t.Errorf("a worker ended with: %v", err)
				return
			}
		}
	})
	s.t.Cleanup(running.Wait)
	return worker{func() { stop(); running.Wait() }}
}

// finish compares the committed results with those of a fault-free job on the same input.
func (s *scenario) finish() {
	s.t.Helper()
	var p model.Pipeline
	var want []string
	transforms.ForEach(sums(&p, kafkaio.ReadOptions{Cluster: kafkaio.Cluster{Brokers: s.brokers}, Topics: []string{s.input}, ToEnd: true}), func(line string) { want = append(want, line) })
	_, err := direct.Runner{Parallelism: 1}.Run(s.t.Context(), &p)
	s.must(err)
	slices.Sort(want)
	if len(want) != int(s.written/40*5) {
		s.t.Fatalf("the fault-free job produced %d results for %d numbers", len(want), s.written)
	}
	// Later windows sort after those that are compared, and each key commits its windows in order.
	s.writeUntil("results of later windows are committed", func() bool { return len(s.committed()) >= len(want)+50 })
	s.await("all results are committed", func() bool { return len(s.committed()) >= int(s.written/40-3)*5 })
	got := s.committed()[:len(want)]
	if !slices.Equal(got, want) {
		wrong := slices.DeleteFunc(slices.Clone(want), func(line string) bool { return slices.Contains(got, line) })
		s.t.Fatalf("%d of %d results are missing, wrong or displaced by duplicates, such as %q", len(wrong), len(want), wrong[:min(3, len(wrong))])
	}
	s.t.Logf("%d results equal those of an undisturbed run", len(want))
}
