package kafka_test

import (
	"context"
	"fmt"
	"hash/crc32"
	"log/slog"
	"os"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"

	"github.com/millrace/millrace/internal/kafkautil"
	"github.com/millrace/millrace/internal/testutil/thorough"
	"github.com/millrace/millrace/io/kafkaio"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/runners"
	"github.com/millrace/millrace/runners/direct"
	"github.com/millrace/millrace/runners/kafka"
	"github.com/millrace/millrace/transforms"
)

// loseMarkers makes the coordinator claim that it has committed the only open transaction, until restore is called.
func (w *kafkaTestEnv) loseMarkers() (open kadm.DescribedTransaction, restore func()) {
	admin := kadm.NewClient(w.client())
	listed, err := admin.ListTransactions(w.t.Context(), nil, []string{"Ongoing"})
	w.must(err)
	described, err := admin.DescribeTransactions(w.t.Context(), listed.TransactionalIDs()...)
	w.must(err)
	open = described.Sorted()[0]
	var restored atomic.Bool
	w.cluster.Control(func(r kmsg.Request) (kmsg.Response, error, bool) {
		if restored.Load() {
			return nil, nil, false
		}
		switch req := r.(type) {
		case *kmsg.ListTransactionsRequest:
			if len(req.StateFilters) > 0 {
				w.cluster.KeepControl()
				return r.ResponseKind(), nil, true
			}
		case *kmsg.DescribeTransactionsRequest:
			w.cluster.KeepControl()
			resp := r.ResponseKind().(*kmsg.DescribeTransactionsResponse)
			resp.TransactionStates = []kmsg.DescribeTransactionsResponseTransactionState{{TransactionalID: open.TxnID, State: "CompleteCommit", TimeoutMillis: open.TimeoutMillis, ProducerID: open.ProducerID, ProducerEpoch: open.ProducerEpoch}}
			return resp, nil, true
		}
		return nil, nil, false
	})
	return open, func() { restored.Store(true) }
}

// awaitHangingTransaction waits until a hanging transaction is a job's only diagnostic, and checks its texts.
func (w *kafkaTestEnv) awaitHangingTransaction(job runners.Job, producer int64, topic string) {
	w.t.Helper()
	var list []runners.Diagnostic
	w.until("the hanging transaction is diagnosed", func() bool {
		list = job.Report().Findings
		return len(list) == 1 && list[0].Kind == "transaction-hangs"
	})
	if f := list[0]; !strings.Contains(f.What, fmt.Sprintf("producer %d ", producer)) || !strings.Contains(f.What, " of topic "+topic) || f.Stuck ||
		!strings.Contains(f.ToDo[0], fmt.Sprint("millrace end-transaction -brokers ADDRESSES -producer ", producer)) {
		w.t.Errorf("the diagnostic is %+v", f)
	}
}

func (w *kafkaTestEnv) endTransaction(producer int64, outcome kafka.Outcome) {
	w.t.Helper()
	o, err := w.runner().PlanEndTransaction(w.t.Context(), producer, outcome)
	w.must(err)
	w.must(o.Apply(w.t.Context()))
}

func TestHangingTransactionOfAWorkerIsNamedAndCommitted(t *testing.T) {
	thorough.SkipUnlessEnabled(t, "it starts many workers in turn")
	w := newKafkaTestEnv(t)
	a := w.start(withShortSessionTimeout)
	a.has(groups)
	w.reads(300)
	a.stalls(kmsg.EndTxn, 600)
	open, restore := w.loseMarkers()
	a.kill()
	b := w.start(nil)
	w.awaitHangingTransaction(b.Job, open.ProducerID, "app-")
	if !strings.Contains(b.said(), "finding=transaction-hangs") {
		t.Error("the diagnostic is not logged")
	}
	if _, err := w.runner().PlanEndTransaction(t.Context(), open.ProducerID, ""); err == nil || !strings.Contains(err.Error(), "in the state CompleteCommit") {
		t.Errorf("without an outcome, the error is: %v", err)
	}
	if o, err := w.runner().PlanEndTransaction(t.Context(), open.ProducerID, kafka.Abort); err != nil || !strings.Contains(o.Effects[len(o.Effects)-1], "lose or duplicate") {
		t.Errorf("the plan for the wrong outcome is %v, %v", o, err)
	}
	w.endTransaction(open.ProducerID, kafka.Commit)
	for _, topic := range []string{"app-blocks", "app-state", "results"} {
		if slices.ContainsFunc(w.cluster.PartitionInfos(topic), func(p *kfake.PartitionInfo) bool { return p.LastStableOffset < p.HighWatermark }) {
			t.Fatalf("the topic %s is still blocked", topic)
		}
	}
	// The in-process broker has no offsets topic to receive a marker, so only EndTxn releases the offsets.
	end := kmsg.EndTxnRequest{TransactionalID: open.TxnID, ProducerID: open.ProducerID, ProducerEpoch: open.ProducerEpoch, Commit: true}
	_, err := end.RequestWith(t.Context(), w.client())
	w.must(err)
	restore()
	w.finish(b)
}

// beginTransaction writes a record to the topic "in", and leaves its transaction open.
func (w *kafkaTestEnv) beginTransaction() (producer int64) {
	cl := w.client(kgo.TransactionalID("upstream"), kgo.TransactionTimeout(2*time.Minute))
	w.must(cl.BeginTransaction())
	w.must(cl.ProduceSync(w.t.Context(), &kgo.Record{Topic: "in", Value: []byte("open")}).FirstErr())
	producer, _, err := cl.ProducerID(w.t.Context())
	w.must(err)
	return producer
}

func TestHangingTransactionInTheInputIsNamedAndEnded(t *testing.T) {
	t.Parallel()
	for outcome, want := range map[kafka.Outcome]int64{kafka.Commit: 2, kafka.Abort: 1} {
		t.Run(string(outcome), func(t *testing.T) {
			w := newKafkaTestEnv(t, kfake.SeedTopics(1, "in"))
			producer := w.beginTransaction()
			if _, err := w.runner().PlanEndTransaction(t.Context(), producer, outcome); err == nil || !strings.Contains(err.Error(), "still in progress") {
				t.Errorf("for a transaction in progress, the error is: %v", err)
			}
			w.loseMarkers()
			w.recoverInput("in", producer, outcome, want)
		})
	}
}

func TestALaterTransactionDoesNotConfirmAnOutcome(t *testing.T) {
	w := newKafkaTestEnv(t, kfake.SeedTopics(1, "in"))
	producer := w.beginTransaction()
	described, err := kadm.NewClient(w.client()).DescribeTransactions(t.Context(), "upstream")
	w.must(err)
	var bumps atomic.Int32
	w.cluster.ControlKey(int16(kmsg.DescribeTransactions), func(r kmsg.Request) (kmsg.Response, error, bool) {
		w.cluster.KeepControl()
		resp := r.ResponseKind().(*kmsg.DescribeTransactionsResponse)
		resp.TransactionStates = []kmsg.DescribeTransactionsResponseTransactionState{{TransactionalID: "upstream", State: "CompleteCommit", ProducerID: producer, ProducerEpoch: described["upstream"].ProducerEpoch + int16(bumps.Load())}}
		return resp, nil, true
	})
	for n, later := range []bool{false, false, true} {
		bumps.Store(int32(n))
		o, err := w.runner().PlanEndTransaction(t.Context(), producer, kafka.Commit)
		w.must(err)
		if plan := strings.Join(o.Effects, "\n"); strings.Contains(plan, "does not confirm") != later || !strings.Contains(plan, "latest transaction of upstream") {
			t.Errorf("%d epochs later, the plan is:\n%s", n, plan)
		}
		if _, err := w.runner().PlanEndTransaction(t.Context(), producer, ""); strings.Contains(fmt.Sprint(err), "-outcome commit") == later {
			t.Errorf("%d epochs later, the advice is: %v", n, err)
		}
	}
}

// recoverInput checks that jobs on both runners diagnose a hanging transaction in their input, and that they read the
// wanted number of records once it has ended.
func (w *kafkaTestEnv) recoverInput(topic string, producer int64, outcome kafka.Outcome, want int64) {
	w.must(w.client().ProduceSync(w.t.Context(), &kgo.Record{Topic: topic, Value: []byte("later")}).FirstErr())
	w.build = func(p *model.Pipeline) {
		transforms.ForEach(kafkaio.Read(p, kafkaio.ReadOptions{Cluster: kafkaio.Cluster{Brokers: w.brokers}, Topics: []string{topic}, Start: kafkaio.Earliest()}), func(kafkaio.Record) {})
	}
	jobs := []runners.Job{
		w.start(func(r *kafka.Runner) { r.App = topic + "-reader" }).Job,
		direct.Runner{Logger: slog.New(slog.DiscardHandler)}.Start(w.t.Context(), w.pipeline()),
	}
	for _, job := range jobs {
		w.awaitHangingTransaction(job, producer, topic)
	}
	w.endTransaction(producer, outcome)
	for _, job := range jobs {
		w.until("the input is read, and the diagnostic is gone", func() bool {
			r := job.Report()
			return len(r.Findings) == 0 && r.Sources[0].Elements == want
		})
	}
}

func TestOpenTransactionHangsAfterItsTimeout(t *testing.T) {
	for name, c := range map[string]struct {
		denied           []kmsg.Key
		timeout          time.Duration
		producer, remedy string
	}{
		"known to the coordinator": {nil, 2 * time.Minute, "of producer ", "restart broker"},
		"ID not visible":           {[]kmsg.Key{kmsg.ListTransactions}, 15 * time.Minute, "of producer ", "-producer "},
		"producers not visible":    {[]kmsg.Key{kmsg.DescribeProducers}, 15 * time.Minute, "an unknown producer", "describe-producers"},
	} {
		t.Run(name, func(t *testing.T) {
			w := newKafkaTestEnv(t, kfake.SeedTopics(1, "in"))
			w.beginTransaction()
			w.cluster.Control(func(r kmsg.Request) (kmsg.Response, error, bool) {
				if !slices.Contains(c.denied, kmsg.Key(r.Key())) {
					return nil, nil, false
				}
				w.cluster.KeepControl()
				resp := r.ResponseKind()
				if resp, ok := resp.(*kmsg.DescribeProducersResponse); ok {
					resp.Topics = []kmsg.DescribeProducersResponseTopic{{Topic: "in", Partitions: []kmsg.DescribeProducersResponseTopicPartition{{ErrorCode: kerr.TopicAuthorizationFailed.Code}}}}
				}
				return resp, nil, true
			})
			watcher := kafkautil.TransactionWatcher{Client: w.client(), DefaultTimeout: 15 * time.Minute}
			partitions, start := kadm.TopicsSet{"in": {0: {}}, "results": {0: {}}}, time.Now()
			if list := watcher.Check(t.Context(), partitions, start); list != nil {
				t.Errorf("the first check returns %+v", list)
			}
			if list := watcher.Check(t.Context(), partitions, start.Add(c.timeout)); len(list) != 1 || list[0].Hangs {
				t.Errorf("within the timeout, the check returns %+v", list)
			}
			list := watcher.Check(t.Context(), partitions, start.Add(c.timeout+time.Minute))
			if len(list) != 1 || !list[0].Hangs || !strings.Contains(list[0].What, c.producer) || !strings.Contains(list[0].ToDo, c.remedy) {
				t.Errorf("after the timeout, the check returns %+v", list)
			}
		})
	}
}

// The test creates the fault by writing a record and an offset without telling the coordinator.
func TestHangingTransactionOnARealBroker(t *testing.T) {
	address := os.Getenv("MILLRACE_KAFKA")
	if address == "" {
		t.Skip("needs a broker in MILLRACE_KAFKA; run .ci/soak kafka")
	}
	w, ctx := &kafkaTestEnv{t: t, brokers: []string{address}}, t.Context()
	name := fmt.Sprint("hanging-", time.Now().UnixNano())
	cl := w.client(kgo.MaxVersions(kversion.V3_7_0()), kgo.TransactionalID(name))
	admin := kadm.NewClient(w.client())
	verify := func(value string) {
		_, err := admin.AlterBrokerConfigs(context.Background(), []kadm.AlterConfig{{Name: "transaction.partition.verification.enable", Value: &value}})
		w.must(err)
	}
	verify("false")
	defer verify("true")
	_, err := admin.CreateTopic(ctx, 1, 1, nil, name)
	w.must(err)
	producer, epoch, err := cl.ProducerID(ctx)
	w.must(err)

	record := kmsg.Record{Value: []byte("open")}
	record.Length = int32(len(record.AppendTo(nil)) - 1)
	const transactional = 0x10
	batch := kmsg.RecordBatch{PartitionLeaderEpoch: -1, Magic: 2, Attributes: transactional, ProducerID: producer, ProducerEpoch: epoch, NumRecords: 1, Records: record.AppendTo(nil)}
	encoded := batch.AppendTo(nil)
	batch.Length, batch.CRC = int32(len(encoded)-12), int32(crc32.Checksum(encoded[21:], crc32.MakeTable(crc32.Castagnoli)))
	w.until("the record is written", func() bool {
		req := kmsg.ProduceRequest{TransactionID: &name, Acks: -1, TimeoutMillis: 10000,
			Topics: []kmsg.ProduceRequestTopic{{Topic: name, Partitions: []kmsg.ProduceRequestTopicPartition{{Records: batch.AppendTo(nil)}}}}}
		resp, err := req.RequestWith(ctx, cl)
		return err == nil && resp.Topics[0].Partitions[0].ErrorCode == 0
	})
	w.until("the offset is written", func() bool {
		req := kmsg.TxnOffsetCommitRequest{TransactionalID: name, Group: name, ProducerID: producer, ProducerEpoch: epoch, Generation: -1,
			Topics: []kmsg.TxnOffsetCommitRequestTopic{{Topic: name, Partitions: []kmsg.TxnOffsetCommitRequestTopicPartition{{Offset: 7, LeaderEpoch: -1}}}}}
		resp, err := req.RequestWith(ctx, cl)
		return err == nil && resp.Topics[0].Partitions[0].ErrorCode == 0
	})
	stableOffset := func() kmsg.OffsetFetchResponseTopicPartition {
		req := kmsg.OffsetFetchRequest{Group: name, RequireStable: true, Topics: []kmsg.OffsetFetchRequestTopic{{Topic: name, Partitions: []int32{0}}}}
		resp, err := req.RequestWith(ctx, w.client(kgo.RequestRetries(0)))
		w.must(err)
		return resp.Topics[0].Partitions[0]
	}
	if p := stableOffset(); p.ErrorCode != kerr.UnstableOffsetCommit.Code {
		t.Fatalf("the offset is not blocked: %+v", p)
	}
	w.recoverInput(name, producer, kafka.Commit, 2)
	if p := stableOffset(); p.ErrorCode != 0 || p.Offset != 7 {
		t.Errorf("the offset is not committed: %+v", p)
	}
}
