package kafkaio_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"

	"github.com/millrace/millrace/io/kafkaio"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/sink"
	"github.com/millrace/millrace/runners"
	"github.com/millrace/millrace/runners/direct"
	"github.com/millrace/millrace/transforms"
)

var ctx = context.Background()

// A process simulates one task of a job that writes to Kafka. Each process has its own sink.
type process struct {
	t *testing.T
	sink.Sink[kafkaio.Record]
	w sink.Writer[kafkaio.Record]
}

const owner = "0123456789abcdef"

func start(t *testing.T, opts kafkaio.WriteOptions) *process {
	t.Helper()
	s := kafkaio.Sink(opts)
	w, err := s.Open(ctx, sink.Shard{Of: 1, Owner: owner})
	if err != nil {
		t.Fatal(err)
	}
	return &process{t, s, w}
}

// write writes values, with event times that start at timestampAtSecond(0).
func (p *process) write(values ...string) {
	p.t.Helper()
	for i, v := range values {
		m := &model.Meta{Timestamp: model.TimestampOf(timestampAtSecond(i))}
		if err := p.w.Write(ctx, &kafkaio.Record{Key: []byte(v), Value: []byte(v)}, m); err != nil {
			p.t.Fatal(err)
		}
	}
}

func (p *process) prepare() []sink.Committable {
	p.t.Helper()
	data, err := p.w.Prepare(ctx)
	if err != nil {
		p.t.Fatal(err)
	}
	if data == nil {
		return nil
	}
	return []sink.Committable{{Data: data}}
}

func (p *process) commit(prepared []sink.Committable) {
	p.t.Helper()
	if err := p.Commit(ctx, prepared); err != nil {
		p.t.Fatal(err)
	}
}

// want checks the values that read_committed consumers see in a topic, ignoring order. It retries, because a real
// broker makes records visible shortly after it acknowledges the commit.
func (c *testCluster) want(t *testing.T, topic, when string, want ...string) {
	t.Helper()
	slices.Sort(want)
	for deadline := time.Now().Add(10 * time.Second); ; {
		got := c.committed(t, topic)
		if slices.Equal(got, want) {
			return
		}
		if len(got) >= len(want) || time.Now().After(deadline) {
			t.Errorf("%s: the topic has %q, want %q", when, got, want)
			return
		}
	}
}

// committed returns the committed values of a topic, sorted.
func (c *testCluster) committed(t *testing.T, topic string) []string {
	t.Helper()
	var p model.Pipeline
	records := kafkaio.Read(&p, kafkaio.ReadOptions{Cluster: c.Cluster, Topics: []string{topic}, Start: kafkaio.Earliest(), ToEnd: true})
	got, err := direct.Collect(ctx, transforms.Map(records, func(r kafkaio.Record) string { return string(r.Value) }))
	if err != nil {
		t.Fatal(err)
	}
	slices.Sort(got)
	return got
}

func TestRecordsAreSeenOnceCommitted(t *testing.T) {
	everyBroker(t, func(t *testing.T, c *testCluster) {
		topic := c.topic(t, 2)
		p := start(t, kafkaio.WriteOptions{Cluster: c.Cluster, Topic: topic})
		p.write("a", "b", "c")
		first := p.prepare()
		p.write("d")
		c.want(t, topic, "prepared")
		p.commit(first)
		c.want(t, topic, "the first is committed", "a", "b", "c")
		second := p.prepare()

		other := kafkaio.Sink(kafkaio.WriteOptions{Cluster: c.Cluster, Topic: topic}) // simulates the sink of a process that starts after the first has crashed
		for range 2 {
			if err := other.Commit(ctx, append(first, second...)); err != nil {
				t.Fatal(err)
			}
			c.want(t, topic, "both are committed by another process", "a", "b", "c", "d")
		}
		if none := p.prepare(); none != nil {
			t.Errorf("nothing was written, and there is %s to commit", none[0].Data)
		}
	})
}

func TestUnfinishedTransactionsDoNotHoldReadersBack(t *testing.T) {
	everyBroker(t, func(t *testing.T, c *testCluster) {
		topic := c.topic(t, 1)
		opts := kafkaio.WriteOptions{Cluster: c.Cluster, Topic: topic}
		if _, err := kafkaio.Sink(opts).(sink.Sweeper).Sweep(ctx, owner); err != nil { // abort transactions that other tests left on this broker
			t.Fatal(err)
		}
		dead := start(t, opts)
		dead.write("lost with its process")
		if err := kafkaio.Flush(dead.w); err != nil {
			t.Fatal(err)
		}

		next := start(t, opts)
		n, err := next.Sink.(sink.Sweeper).Sweep(ctx, owner)
		if n != 1 || err != nil {
			t.Errorf("%d transactions were aborted, want 1: %v", n, err)
		}
		if n, err := next.Sink.(sink.Sweeper).Sweep(ctx, "another"); n != 0 || err != nil {
			t.Errorf("%d transactions of other owners were aborted: %v", n, err)
		}
		next.write("a")
		next.commit(next.prepare())
		c.want(t, topic, "the next process has committed", "a")

		dead.write("by a process that was thought to be dead") // fenced
		if _, err := dead.w.Prepare(ctx); err == nil || !strings.Contains(err.Error(), "the cluster has aborted the transaction") {
			t.Errorf("a replaced process was not fenced: %v", err)
		}
	})
}

// If an InitProducerID request is retried and the original arrives late, the broker aborts the transaction. No data is
// lost, because the failure occurs at the checkpoint and not at the commit.
func TestATransactionThatWasAbortedIsNotPrepared(t *testing.T) {
	everyBroker(t, func(t *testing.T, c *testCluster) {
		p := start(t, kafkaio.WriteOptions{Cluster: c.Cluster, Topic: c.topic(t, 1)})
		p.write("a")
		if err := kafkaio.Flush(p.w); err != nil {
			t.Fatal(err)
		}
		open, err := c.admin.ListTransactions(ctx, nil, []string{"Ongoing"})
		if err != nil {
			t.Fatal(err)
		}
		for id := range open {
			if !strings.Contains(id, owner) {
				continue
			}
			late := kmsg.NewPtrInitProducerIDRequest()
			late.TransactionalID, late.TransactionTimeoutMillis = &id, 10_000
			if _, err := late.RequestWith(ctx, c.client); err != nil {
				t.Fatal(err)
			}
		}
		if _, err := p.w.Prepare(ctx); err == nil || !strings.Contains(err.Error(), "before it was prepared") {
			t.Errorf("Prepare returned %v", err)
		}
	})
}

func TestTransactionsThatTheClusterHasAbortedAreLost(t *testing.T) {
	everyBroker(t, func(t *testing.T, c *testCluster) {
		topic := c.topic(t, 1)
		p := start(t, kafkaio.WriteOptions{Cluster: c.Cluster, Topic: topic})
		p.write("a", "b")
		prepared := p.prepare()
		if n, err := p.Sink.(sink.Sweeper).Sweep(ctx, owner); n != 1 || err != nil { // abort the transaction, as the cluster does after a timeout
			t.Fatal(n, err)
		}
		err := p.Commit(ctx, prepared)
		var gone *sink.MissingOutputError
		if !errors.As(err, &gone) || !gone.Lost || !strings.Contains(err.Error(), "2 records in transaction millrace-"+owner) {
			t.Errorf("the error is %v; want one that names the lost output", err)
		}
	})
}

func TestAbortedRecordsAreNeverSeen(t *testing.T) {
	everyBroker(t, func(t *testing.T, c *testCluster) {
		topic := c.topic(t, 1)
		p := start(t, kafkaio.WriteOptions{Cluster: c.Cluster, Topic: topic})
		p.write("prepared for a checkpoint that failed")
		prepared := p.prepare()
		p.write("not prepared")
		if err := p.w.Close(); err != nil {
			t.Fatal(err)
		}
		for range 2 {
			if err := p.Abort(ctx, prepared); err != nil {
				t.Fatal(err)
			}
		}
		next := start(t, kafkaio.WriteOptions{Cluster: c.Cluster, Topic: topic})
		next.write("a")
		next.commit(next.prepare())
		c.want(t, topic, "all else is aborted", "a")
	})
}

// The cluster retains each transactional ID for a week, so the sink reuses a few IDs.
func TestTransactionalIDsAreUsedAgain(t *testing.T) {
	c := inProcess(t)
	topic := c.topic(t, 1)
	p := start(t, kafkaio.WriteOptions{Cluster: c.Cluster, Topic: topic, Transactions: "shop"})
	var ids []string
	for i := range 8 {
		p.write(fmt.Sprint(i))
		prepared := p.prepare()
		p.commit(prepared)
		ids = append(ids, transactionID(t, prepared[0]))
	}
	slices.Sort(ids)
	if ids = slices.Compact(ids); len(ids) > 3 || !strings.HasPrefix(ids[0], "shop-"+owner+"-") {
		t.Errorf("8 transactions have the IDs %q", ids)
	}
	c.want(t, topic, "all are committed", "0", "1", "2", "3", "4", "5", "6", "7")
}

// Several writers of a sink share one process. After a failure, the runner repeats commits that have already succeeded.
func TestNoTwoWritersShareATransaction(t *testing.T) {
	c := inProcess(t)
	topic := c.topic(t, 1)
	s := kafkaio.Sink(kafkaio.WriteOptions{Cluster: c.Cluster, Topic: topic})
	var tasks []*process
	for i := range 5 {
		w, err := s.Open(ctx, sink.Shard{Index: i, Of: 5, Owner: owner})
		if err != nil {
			t.Fatal(err)
		}
		tasks = append(tasks, &process{t, s, w})
	}
	var want []string
	before := map[string]bool{}
	random := rand.New(rand.NewPCG(1, 1))
	for round := range 40 {
		writing := tasks[:1+random.IntN(5)]
		for i, task := range writing {
			v := fmt.Sprint(round, i)
			task.write(v)
			want = append(want, v)
		}
		var prepared []sink.Committable
		ids := map[string]bool{}
		for _, task := range writing {
			p := task.prepare()
			prepared = append(prepared, p...)
			id := transactionID(t, p[0])
			if ids[id] || before[id] {
				t.Fatalf("round %d: transaction %s is used by two writers, or again too soon", round, id)
			}
			ids[id] = true
		}
		s.Commit(ctx, prepared)
		tasks[0].commit(prepared)
		before = ids
	}
	c.want(t, topic, "all are committed", want...)
}

func transactionID(t *testing.T, c sink.Committable) string {
	t.Helper()
	var is struct{ ID string }
	if err := json.Unmarshal(c.Data, &is); err != nil {
		t.Fatal(err)
	}
	return is.ID
}

// Otherwise, a process that was paused for a long time would prepare a transaction that the cluster has already
// aborted.
func TestATransactionThatIsTooOldIsNotPrepared(t *testing.T) {
	c := inProcess(t)
	p := start(t, kafkaio.WriteOptions{Cluster: c.Cluster, Topic: c.topic(t, 1)})
	p.write("a")
	kafkaio.BackdateTransaction(p.w, 15*time.Minute)
	if _, err := p.w.Prepare(ctx); err == nil || !strings.Contains(err.Error(), "take checkpoints more often") {
		t.Errorf("got %v", err)
	}
}

func TestClustersThatDoNotListTransactions(t *testing.T) {
	c := inProcess(t, kfake.MaxVersions(kversion.V2_8_0()))
	topic := c.topic(t, 1)
	p := start(t, kafkaio.WriteOptions{Cluster: c.Cluster, Topic: topic})
	if n, err := p.Sink.(sink.Sweeper).Sweep(ctx, owner); n != 0 || err != nil {
		t.Errorf("%d transactions were aborted: %v", n, err)
	}
	p.write("a")
	p.commit(p.prepare())
	c.want(t, topic, "it is committed", "a")
}

func TestAPanicInPartitionIsAnError(t *testing.T) {
	c := inProcess(t)
	p := start(t, kafkaio.WriteOptions{Cluster: c.Cluster, Topic: c.topic(t, 1), Partition: func(*kafkaio.Record, int) int { panic("no idea") }})
	p.write("a")
	if _, err := p.w.Prepare(ctx); err == nil || !strings.Contains(err.Error(), "panic in WriteOptions.Partition: no idea") {
		t.Errorf("got %v", err)
	}
}

// The transactions of an older checkpoint were committed, and the cluster no longer tracks them. The uploaded
// checkpoint must therefore record that nothing is left to commit.
func TestOlderUploadedCheckpointsNeedNoCommit(t *testing.T) {
	c := inProcess(t)
	from, to := c.topic(t, 2), c.topic(t, 2)
	run := func(o direct.Checkpoints, stop <-chan struct{}) error {
		var p model.Pipeline
		in := kafkaio.Read(&p, kafkaio.ReadOptions{Cluster: c.Cluster, Topics: []string{from}, Start: kafkaio.Earliest()})
		kafkaio.Write(in, kafkaio.WriteOptions{Cluster: c.Cluster, Topic: to})
		o.Dir, o.Every, o.Retain = t.TempDir(), time.Millisecond, 1000
		_, err := direct.Runner{Parallelism: 2, Checkpoints: o, Stop: stop}.Run(ctx, &p)
		return err
	}
	shipped := filepath.Join(t.TempDir(), "shipped")
	stop, ended := make(chan struct{}), make(chan error, 1)
	go func() {
		ended <- run(direct.Checkpoints{Storage: "file://" + filepath.ToSlash(shipped)}, stop)
	}()
	for i := int32(0); ; i++ { // wait until checkpoint 3 is uploaded, so that checkpoint 2 is not the newest
		if newer, err := filepath.Glob(filepath.Join(shipped, "checkpoints", "*-000000000003")); err != nil || len(newer) > 0 {
			break
		}
		if len(ended) > 0 {
			t.Fatal(<-ended)
		}
		c.put(t, from, i%2, "a")
	}
	close(stop)
	if err := <-ended; !errors.Is(err, runners.ErrStopped) {
		t.Fatal(err)
	}
	if err := run(direct.Checkpoints{Restore: "file://" + filepath.ToSlash(shipped) + "#2"}, stop); !errors.Is(err, runners.ErrStopped) {
		t.Error(err)
	}
}

func TestRecordsHaveTheirPartitionHeadersAndTime(t *testing.T) {
	c := inProcess(t)
	topic := c.topic(t, 3)
	p := start(t, kafkaio.WriteOptions{Cluster: c.Cluster, Partition: func(r *kafkaio.Record, n int) int { return len(r.Value) % n }})
	records := []kafkaio.Record{
		{Topic: topic, Value: []byte("12345")},
		{Topic: topic, Key: []byte("k"), Value: nil, Headers: []kafkaio.Header{{Key: "h", Value: []byte("v")}}}, // a tombstone
	}
	future := model.TimestampOf(time.Now().Add(24 * time.Hour)) // such as the end of a window that is not over
	for i, at := range []model.Timestamp{model.TimestampOf(timestampAtSecond(7)), future} {
		if err := p.w.Write(ctx, &records[i], &model.Meta{Timestamp: at}); err != nil {
			t.Fatal(err)
		}
	}
	p.commit(p.prepare())

	var pipeline model.Pipeline
	read := kafkaio.Read(&pipeline, kafkaio.ReadOptions{Cluster: c.Cluster, Topics: []string{topic}, Start: kafkaio.Earliest(), ToEnd: true})
	now := model.TimestampOf(time.Now())
	got, err := direct.Collect(ctx, transforms.MapElement(read, func(e model.Element[kafkaio.Record]) string {
		when := "now"
		if e.Timestamp < now.Add(-time.Hour) {
			when = e.Timestamp.Time().UTC().Format(time.DateTime)
		} else if e.Timestamp > now {
			when = "later"
		}
		r := e.Value
		return fmt.Sprintf("%d %q %q %t %v %s", r.Partition, r.Key, r.Value, r.Value == nil, r.Headers, when)
	}))
	if err != nil {
		t.Fatal(err)
	}
	slices.Sort(got)
	want := []string{
		`0 "k" "" true [{h [118]}] now`,
		`2 "" "12345" false [] ` + timestampAtSecond(7).UTC().Format(time.DateTime),
	}
	if !slices.Equal(got, want) {
		t.Errorf("got\n%s\nwant\n%s", strings.Join(got, "\n"), strings.Join(want, "\n"))
	}
}

func TestWithoutAStateDirectoryRecordsAreSeenImmediately(t *testing.T) {
	c := inProcess(t)
	topic := c.topic(t, 2)
	var p model.Pipeline
	records := transforms.Map(transforms.Create(&p, "a", "b"), func(v string) kafkaio.Record { return kafkaio.Record{Value: []byte(v)} })
	kafkaio.Write(records, kafkaio.WriteOptions{Cluster: c.Cluster, Topic: topic})
	if _, err := (direct.Runner{}).Run(ctx, &p); err != nil {
		t.Fatal(err)
	}
	c.want(t, topic, "the run has ended", "a", "b")
}

func TestWritingToATopicThatIsNotThere(t *testing.T) {
	c := inProcess(t)
	for _, tt := range []struct {
		opts kafkaio.WriteOptions
		want string
	}{
		{kafkaio.WriteOptions{Cluster: c.Cluster, Topic: "nowhere"}, "topic nowhere: kafkaio: UNKNOWN_TOPIC_OR_PARTITION"},
		{kafkaio.WriteOptions{Cluster: kafkaio.Cluster{Brokers: []string{"127.0.0.1:1"}}, Topic: "t"}, "no response from brokers 127.0.0.1:1"},
	} {
		if _, err := kafkaio.Sink(tt.opts).Open(ctx, sink.Shard{Of: 1}); err == nil || !strings.Contains(err.Error(), tt.want) {
			t.Errorf("got %v, want %q", err, tt.want)
		}
	}
	p := start(t, kafkaio.WriteOptions{Cluster: c.Cluster})
	if err := p.w.Write(ctx, &kafkaio.Record{}, &model.Meta{}); err == nil || !strings.Contains(err.Error(), "neither the record nor WriteOptions has a Topic") {
		t.Errorf("got %v", err)
	}
	wantError(t, p.w.Write(ctx, &kafkaio.Record{Topic: strings.Repeat("t", 250)}, &model.Meta{}), "has 250 bytes, but Kafka allows 249")
}

// One of two transactions temporarily fails to commit, so both commits are retried at each checkpoint. The transaction
// that committed on the first attempt must not be reported as lost.
func TestATransactionIsCommittedAgainBesideOneThatFails(t *testing.T) {
	c := inProcess(t)
	c.create(t, "out", 1)
	p := start(t, kafkaio.WriteOptions{Cluster: c.Cluster, Topic: "out"})
	other, err := p.Open(ctx, sink.Shard{Index: 1, Of: 2, Owner: owner})
	if err != nil {
		t.Fatal(err)
	}
	defer other.Close()
	second := &process{t, p.Sink, other}
	p.write("a")
	second.write("b")
	owed := append(p.prepare(), second.prepare()...)
	var refused struct{ ID string }
	if err := json.Unmarshal(owed[1].Data, &refused); err != nil || refused.ID == "" {
		t.Fatalf("%s: %v", owed[1].Data, err)
	}
	var up atomic.Bool
	c.fake.ControlKey(int16(kmsg.EndTxn), func(r kmsg.Request) (kmsg.Response, error, bool) {
		c.fake.KeepControl()
		req := r.(*kmsg.EndTxnRequest)
		if up.Load() || req.TransactionalID != refused.ID {
			return nil, nil, false
		}
		resp := req.ResponseKind().(*kmsg.EndTxnResponse)
		resp.ErrorCode = kerr.TransactionalIDAuthorizationFailed.Code
		return resp, nil, true
	})
	for _, v := range []string{"c", "d", "e"} {
		if err := p.Commit(ctx, owed); err == nil {
			t.Fatal("all was committed")
		}
		p.write(v)
		owed = append(owed, p.prepare()...)
	}
	up.Store(true)
	p.commit(owed)
	c.want(t, "out", "in the end", "a", "b", "c", "d", "e")
}
