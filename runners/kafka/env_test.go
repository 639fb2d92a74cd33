package kafka_test

import (
	"bytes"
	"context"
	"encoding/binary"
	"fmt"
	"log/slog"
	"net"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"

	"github.com/millrace/millrace/internal/runner/program"
	"github.com/millrace/millrace/io/kafkaio"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/source"
	"github.com/millrace/millrace/runners"
	"github.com/millrace/millrace/runners/direct"
	"github.com/millrace/millrace/runners/kafka"
	"github.com/millrace/millrace/runners/restart"
	"github.com/millrace/millrace/transforms"
	"github.com/millrace/millrace/windowing"
)

const groups = 4

// kafkaTestEnv is a test environment: an in-process Kafka cluster with the input and outputs of one application.
type kafkaTestEnv struct {
	t       *testing.T
	cluster *kfake.Cluster
	brokers []string
	feed    *feed
	ledger  *ledger
	build   func(*model.Pipeline)
	// arguments stands for the executable and its flags. A test changes it to simulate another program.
	arguments []string
}

func newKafkaTestEnv(t *testing.T, opts ...kfake.Opt) *kafkaTestEnv {
	t.Parallel()
	cluster := kfake.MustCluster(append([]kfake.Opt{kfake.NumBrokers(2), kfake.GroupMinSessionTimeout(time.Millisecond), kfake.SeedTopics(3, "results")}, opts...)...)
	t.Cleanup(cluster.Close)
	w := &kafkaTestEnv{t: t, cluster: cluster, brokers: cluster.ListenAddrs(), feed: &feed{each: 3000}, ledger: new(ledger)}
	w.build = func(p *model.Pipeline) { w.write(sums(p, w.feed)) }
	return w
}

// kafka3 configures a cluster without KIP-890, in which a transaction begins with AddPartitionsToTxn.
func kafka3() kfake.Opt { return kfake.MaxVersions(kversion.V3_7_0()) }

// sums sums the numbers in ten-second windows, using two shuffles.
func sums(p *model.Pipeline, f *feed) model.PCollection[string] { return sumsOf(p, f) }

func sumsOf(p *model.Pipeline, f source.Source[int64]) model.PCollection[string] {
	windowed := transforms.Window(transforms.Read(p, f, model.Name("numbers")), model.WindowingStrategy{Windows: windowing.Fixed{Size: 10 * time.Second}})
	fine := transforms.CombinePerKey(transforms.KeyBy(windowed, func(n int64) int64 { return n % 50 }), transforms.Sum, model.Name("fine"))
	again := transforms.Map(fine, func(kv model.KV[int64, int64]) model.KV[int64, int64] { return model.KVOf(kv.Key%5, kv.Value) })
	return lines(transforms.CombinePerKey(again, transforms.Sum, model.Name("coarse")))
}

func lines(c model.PCollection[model.KV[int64, int64]]) model.PCollection[string] {
	return transforms.MapElement(c, func(e model.Element[model.KV[int64, int64]]) string {
		return fmt.Sprint(e.Window, " ", e.Value.Key, " ", e.Value.Value)
	})
}

// write writes c to a two-phase commit sink and to a topic.
func (w *kafkaTestEnv) write(c model.PCollection[string]) { w.writeAs(c, model.Name("ledger")) }

func (w *kafkaTestEnv) writeAs(c model.PCollection[string], ledger ...model.Option) {
	transforms.Write(c, w.ledger, ledger...)
	records := transforms.Map(c, func(s string) kafkaio.Record { return kafkaio.Record{Key: []byte(s), Value: []byte(s)} })
	kafkaio.Write(records, kafkaio.WriteOptions{Cluster: kafkaio.Cluster{Brokers: w.brokers}, Topic: "results"}, model.Name("topic"))
}

// expected returns the direct runner's results for the entire input.
func (w *kafkaTestEnv) expected(build func(*model.Pipeline, *feed) model.PCollection[string]) []string {
	var p model.Pipeline
	all, into := &feed{each: w.feed.each}, new(ledger)
	all.release(all.each)
	transforms.Write(build(&p, all), into)
	if _, err := (direct.Runner{}).Run(w.t.Context(), &p); err != nil {
		w.t.Fatal(err)
	}
	return into.lines()
}

// finish lets the workers read the entire input, and compares both outputs with the direct runner's results.
func (w *kafkaTestEnv) finish(members ...*member) {
	w.t.Helper()
	w.finishAs(sums, members...)
}

func (w *kafkaTestEnv) finishAs(build func(*model.Pipeline, *feed) model.PCollection[string], members ...*member) {
	w.t.Helper()
	w.feed.release(w.feed.each)
	for _, m := range members {
		if r, err := m.wait(); err != nil || r.Dropped() > 0 {
			w.t.Fatalf("a worker dropped %d elements and ended with: %v", r.Dropped(), err)
		}
	}
	want := w.expected(build)
	for name, got := range map[string][]string{"ledger": w.ledger.lines(), "topic": w.results()} {
		if !slices.Equal(got, want) {
			w.t.Errorf("the %s has %d lines, which differ from the direct runner's %d lines", name, len(got), len(want))
		}
	}
}

// results returns the committed records of the output topic, sorted.
func (w *kafkaTestEnv) results() (list []string) {
	w.each("results", func(r *kgo.Record) { list = append(list, string(r.Value)) })
	return slices.Sorted(slices.Values(list))
}

func (w *kafkaTestEnv) each(topic string, take func(*kgo.Record)) {
	cl := w.client(kgo.ConsumeTopics(topic), kgo.FetchIsolationLevel(kgo.ReadCommitted()), kgo.KeepControlRecords(), kgo.FetchMaxWait(20*time.Millisecond))
	ends := map[int32]int64{}
	for _, p := range w.cluster.PartitionInfos(topic) {
		if p.LastStableOffset > p.LogStartOffset {
			ends[p.Partition] = p.LastStableOffset
		}
	}
	for len(ends) > 0 {
		for r := range cl.PollFetches(w.t.Context()).RecordsAll() {
			if !r.Attrs.IsControl() {
				take(r)
			}
			if r.Offset+1 >= ends[r.Partition] {
				delete(ends, r.Partition)
			}
		}
	}
}

func (w *kafkaTestEnv) client(opts ...kgo.Opt) *kgo.Client {
	cl, err := kgo.NewClient(append(opts, kgo.SeedBrokers(w.brokers...))...)
	if err != nil {
		w.t.Fatal(err)
	}
	w.t.Cleanup(cl.Close)
	return cl
}

// holdFetches blocks new fetch requests for a topic until release is called.
func (w *kafkaTestEnv) holdFetches(topic string) (release func()) {
	id := w.cluster.TopicInfo(topic).TopicID
	held, release := context.WithCancel(w.t.Context())
	w.cluster.ControlKey(kmsg.Fetch.Int16(), func(r kmsg.Request) (kmsg.Response, error, bool) {
		if held.Err() == nil && slices.ContainsFunc(r.(*kmsg.FetchRequest).Topics, func(t kmsg.FetchRequestTopic) bool { return t.TopicID == id }) {
			w.cluster.SleepControl(func() { <-held.Done() })
		}
		return nil, nil, false
	})
	return release
}

// testHangTimeout is a timeout for tests that hang. It is less than the transaction timeout.
const testHangTimeout = 50 * time.Second

func (w *kafkaTestEnv) until(what string, holds func() bool) {
	w.t.Helper()
	for end := time.Now().Add(testHangTimeout); !holds(); time.Sleep(5 * time.Millisecond) {
		if time.Now().After(end) {
			w.t.Fatalf("timed out waiting until %s", what)
		}
	}
}

// member is a worker whose network connections the test controls.
type member struct {
	runners.Job
	w *kafkaTestEnv
	// After cancel, the worker still leaves its consumer group. After kill, it sends no more requests.
	cancel, kill func()

	mu   sync.Mutex
	log  bytes.Buffer
	held map[kmsg.Key]chan struct{} // requests of each type block until the channel is closed
	hits map[kmsg.Key]int           // the number of requests of each type that have been blocked
	cuts map[kmsg.Key]bool          // the next request of this type gets no response
	dead bool
}

// withShortSessionTimeout shortens the session timeout, so that an unresponsive worker is replaced quickly.
func withShortSessionTimeout(r *kafka.Runner) { r.SessionTimeout = 3 * time.Second }

func (w *kafkaTestEnv) runner() kafka.Runner {
	return kafka.Runner{
		Brokers: w.brokers, App: "app", KeyGroups: groups, TransactionEvery: 20 * time.Millisecond, CommitEvery: 30 * time.Millisecond,
		SessionTimeout: time.Minute, Restart: restart.FixedDelay{Attempts: 5},
	}
}

func (w *kafkaTestEnv) pipeline() *model.Pipeline {
	var p model.Pipeline
	w.build(&p)
	return &p
}

// start starts a worker. The optional change function modifies its Runner.
func (w *kafkaTestEnv) start(change func(*kafka.Runner)) *member {
	ctx, cancel := context.WithCancel(program.WithArguments(context.Background(), w.arguments))
	m := &member{w: w, cancel: cancel, held: map[kmsg.Key]chan struct{}{}, hits: map[kmsg.Key]int{}, cuts: map[kmsg.Key]bool{}}
	m.kill = func() {
		m.mu.Lock()
		m.dead = true
		m.mu.Unlock()
		cancel()
		m.release()
	}
	r := w.runner()
	r.Dial, r.Logger = m.dial, slog.New(slog.NewTextHandler(m, nil))
	if change != nil {
		change(&r)
	}
	m.Job = r.Start(ctx, w.pipeline())
	w.t.Cleanup(func() {
		m.release()
		cancel()
		if <-m.Done(); w.t.Failed() {
			w.t.Logf("worker log:\n%s", m.said())
		}
	})
	return m
}

func (m *member) Write(p []byte) (int, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.log.Write(p)
}

func (m *member) said() string {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.log.String()
}

func (m *member) wait() (runners.Report, error) {
	m.w.t.Helper()
	select {
	case <-m.Done():
	case <-time.After(testHangTimeout):
		m.w.t.Fatalf("a worker did not terminate: %v", m.Report())
	}
	return m.Wait()
}

func (m *member) stop() {
	m.w.t.Helper()
	m.Stop()
	if _, err := m.wait(); err != runners.ErrStopped {
		m.w.t.Fatalf("a stopped worker ended with: %v", err)
	}
}

// fails checks that the worker ends with an error that contains all the given texts.
func (m *member) fails(texts ...string) {
	m.w.t.Helper()
	_, err := m.wait()
	for _, text := range texts {
		if err == nil || !strings.Contains(err.Error(), text) {
			m.w.t.Errorf("the error lacks %q: %v", text, err)
		}
	}
}

// about returns the Member field of the worker's report, which is empty until the worker joins the group.
func (m *member) about() runners.MemberReport {
	if r := m.Report().Member; r != nil {
		return *r
	}
	return runners.MemberReport{}
}

// has waits until the worker owns n key groups and has restored all of them.
func (m *member) has(n int) {
	m.w.t.Helper()
	m.w.until(fmt.Sprint("a member has ", n, " key groups"), func() bool {
		select {
		case <-m.Done():
			_, err := m.Wait()
			m.w.t.Fatalf("a worker ended before it had %d key groups: %v", n, err)
		default:
		}
		list := m.about().KeyGroups
		return len(list) == n && !slices.ContainsFunc(list, func(g runners.KeyGroupReport) bool { return g.Restoring })
	})
}

// hasRead waits until the worker has read the given number of splits up to position n.
func (m *member) hasRead(n int64, splits int) {
	m.w.t.Helper()
	m.w.until(fmt.Sprint("a member has read ", splits, " splits up to ", n), func() bool {
		r := m.Report()
		return len(r.Sources) > 0 && len(slices.DeleteFunc(slices.Clone(r.Sources[0].Splits), func(s runners.SplitReport) bool { return s.Done < n })) >= splits
	})
}

// reads releases each split's input up to position n, and waits until more results are committed.
func (w *kafkaTestEnv) reads(n int64) {
	w.t.Helper()
	before := len(w.ledger.lines())
	w.feed.release(n)
	w.until("more results are committed", func() bool { return len(w.ledger.lines()) > before })
}

func (m *member) hold(keys ...kmsg.Key) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, k := range keys {
		if m.held[k] == nil {
			m.held[k] = make(chan struct{})
		}
	}
}

// release unblocks requests of the given types, or of all types if none is given.
func (m *member) release(keys ...kmsg.Key) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for k, c := range m.held {
		if keys == nil || slices.Contains(keys, k) {
			close(c)
			delete(m.held, k)
		}
	}
}

// stalls blocks requests of the given type, releases input up to position n, and waits until such a request is blocked.
func (m *member) stalls(key kmsg.Key, n int64) {
	m.w.t.Helper()
	m.hold(key)
	m.w.feed.release(n)
	m.waitsWith(key)
}

// waitsWith waits until a request of the given type is blocked.
func (m *member) waitsWith(key kmsg.Key) {
	m.w.t.Helper()
	m.w.until("a member sends "+key.Name(), func() bool {
		m.mu.Lock()
		defer m.mu.Unlock()
		return m.hits[key] > 0
	})
}

// losesAnswer releases input up to position n, and closes the connection right after the next request of the given type
// is sent.
func (m *member) losesAnswer(key kmsg.Key, n int64) {
	m.w.t.Helper()
	m.mu.Lock()
	m.cuts[key] = true
	m.mu.Unlock()
	m.w.reads(n)
	m.w.until("a member sends "+key.Name(), func() bool {
		m.mu.Lock()
		defer m.mu.Unlock()
		return !m.cuts[key]
	})
}

func (m *member) dial(ctx context.Context, network, address string) (net.Conn, error) {
	c, err := new(net.Dialer).DialContext(ctx, network, address)
	if err != nil {
		return nil, err
	}
	return conn{c, m}, nil
}

type conn struct {
	net.Conn
	m *member
}

// Write assumes that p contains exactly one request.
func (c conn) Write(p []byte) (int, error) {
	m, key := c.m, kmsg.Key(binary.BigEndian.Uint16(p[4:]))
	m.mu.Lock()
	if held := m.held[key]; held != nil {
		m.hits[key]++
		m.mu.Unlock()
		<-held
		m.mu.Lock()
	}
	dead, cut := m.dead, m.cuts[key]
	delete(m.cuts, key)
	if m.mu.Unlock(); dead {
		return 0, net.ErrClosed
	}
	if cut {
		defer c.Conn.Close()
	}
	return c.Conn.Write(p)
}
