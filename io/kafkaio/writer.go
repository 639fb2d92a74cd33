package kafkaio

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/internal/kafkautil"
	"github.com/millrace/millrace/model"
)

// A writer writes the records of one task. Each transaction has its own client, so that a new transaction can begin
// while the previous one waits for its checkpoint to complete. A non-transactional writer keeps one client.
type writer struct {
	sink             *topicSink
	shard            shardID
	nonTransactional bool // records are written without transactions

	client          *kgo.Client           // nil until there is a record to write
	currentTxn      transaction           // the transaction in progress
	txnStartedAt    time.Time             // wall clock only, because the monotonic clock may stop during suspend
	firstProduceErr atomic.Pointer[error] // the first produce error

	batchLimits kafkautil.BatchLimits
	admission   admission
}

func (s *topicSink) newWriter(shard shardID) *writer {
	w := &writer{sink: s, shard: shard, nonTransactional: s.AtLeastOnce || shard.owner == ""}
	w.admission = admission{sink: s, limits: &w.batchLimits, fetchLimit: w.fetchLimit, maxBytes: maxBufferedBytes}
	return w
}

// fetchLimit does not begin a transaction, because the cluster would not know one whose only record is rejected.
func (w *writer) fetchLimit(ctx context.Context, topic string) (int32, error) {
	if w.client != nil {
		return w.batchLimits.Fetch(ctx, w.client, topic)
	}
	client, err := w.sink.newLazyClient()
	if err != nil {
		return 0, err
	}
	defer client.Close()
	return w.batchLimits.Fetch(ctx, client, topic)
}

// Write implements [sink.Writer]. It blocks while too many records are unacknowledged.
func (w *writer) Write(ctx context.Context, r *Record, m *model.Meta) error {
	if err := w.firstProduceErr.Load(); err != nil {
		return w.withRemedy(*err)
	}
	out, err := w.admission.admit(ctx, r, m)
	if err != nil {
		return err
	}
	if w.client == nil {
		if err := w.begin(ctx); err != nil {
			return err
		}
	}
	w.currentTxn.Records++
	w.client.Produce(ctx, out, w.onProduced)
	return nil
}

// maxTopicLength is Kafka's limit for a topic name. The client's own error for a longer name looks like a cluster
// failure.
const maxTopicLength = 249

// toClientRecord converts r to a client record.
func (s *topicSink) toClientRecord(r *Record, m *model.Meta) (*kgo.Record, error) {
	out := &kgo.Record{Topic: s.Topic, Key: r.Key, Value: r.Value, Headers: r.Headers, Timestamp: recordTimestamp(m.Timestamp)}
	if out.Topic == "" {
		if out.Topic = r.Topic; out.Topic == "" {
			return nil, errors.New("kafkaio: neither the record nor WriteOptions has a Topic; set one of them")
		}
	}
	if len(out.Topic) > maxTopicLength {
		return nil, fmt.Errorf("kafkaio: topic name %.40q... has %d bytes, but Kafka allows %d; check the code that sets Topic", out.Topic, len(out.Topic), maxTopicLength)
	}
	if s.Upserts {
		if r.Key == nil {
			return nil, fmt.Errorf("kafkaio: a record for topic %s has no key, which WriteOptions.Upserts requires; set its Key", out.Topic)
		}
		if m.Pane.Retraction {
			out.Value = nil
		}
	}
	return out, nil
}

// chosenTimestamp returns the result of WriteOptions.Timestamp, or the zero time if the record has the default.
func (s *topicSink) chosenTimestamp(r *Record, m *model.Meta) time.Time {
	if s.Timestamp == nil || m.Pane.Retraction {
		return time.Time{}
	}
	return s.Timestamp(r)
}

// recordTimestamp returns the timestamp of a record with event time t.
func recordTimestamp(t model.Timestamp) time.Time {
	now := time.Now()
	if t == model.MinTimestamp || t > model.TimestampOf(now) {
		return now
	}
	return max(t, 0).Time()
}

// onProduced is the produce callback. The client calls it from any goroutine.
func (w *writer) onProduced(r *kgo.Record, err error) {
	if err != nil {
		w.fail(r, err)
	}
}

func (w *writer) fail(r *kgo.Record, err error) {
	err = fmt.Errorf("writing the record with the key %.40q for topic %s: %w", r.Key, r.Topic, err)
	w.firstProduceErr.CompareAndSwap(nil, &err)
}

// begin creates the client and, for a transactional writer, begins a transaction.
func (w *writer) begin(ctx context.Context) (err error) {
	hook := w.sink.outageHook(ctx)
	opts := append(w.sink.producerOptions(w), kgo.WithHooks(hook), kgo.WithLogger(hook))
	if w.nonTransactional {
		w.client, err = w.sink.newLazyClient(opts...)
		return err
	}
	for ids := w.sink.transactionalIDsOf(w.shard); ; {
		w.currentTxn = transaction{Version: transactionVersion, ID: ids.acquire()}
		w.txnStartedAt = time.Now().Round(0)
		unanswered := new(kafkautil.UnansweredRequests)
		w.client, err = w.sink.newLazyClient(slices.Concat(opts, transactionalOptions(w.currentTxn.ID, w.sink.TransactionTimeout), []kgo.Opt{kgo.WithHooks(unanswered)})...)
		if err == nil { // BeginTransaction would also request the producer ID, but ignores ctx
			w.currentTxn.Producer, w.currentTxn.Epoch, err = w.client.ProducerID(ctx)
		}
		if err != nil || !unanswered.Any() {
			break
		}
		// Abandon this transactional ID, because an InitProducerID request may still be in flight. That request would abort
		// a transaction with the ID, even a prepared one.
		w.client.Close()
		ids.recordFenced(w.currentTxn.ID)
	}
	if err == nil {
		err = w.client.BeginTransaction()
	}
	return w.withRemedy(err)
}

// Prepare implements [sink.Writer]. It waits until all records are acknowledged.
func (w *writer) Prepare(ctx context.Context) ([]byte, error) {
	if w.client == nil {
		return nil, nil
	}
	if err := w.client.Flush(ctx); err != nil {
		return nil, w.withRemedy(err)
	}
	if err := w.firstProduceErr.Load(); err != nil {
		return nil, w.withRemedy(*err)
	}
	if w.nonTransactional {
		return nil, nil
	}
	if err := w.checkNotAborted(ctx); err != nil {
		return nil, err
	}
	prepared := w.currentTxn.encode()
	w.client.Close() // leaves the transaction open
	w.client, w.currentTxn = nil, transaction{}
	return prepared, nil
}

// checkNotAborted returns an error if the cluster may have aborted all or part of the transaction.
func (w *writer) checkNotAborted(ctx context.Context) error {
	if age := time.Now().Round(0).Sub(w.txnStartedAt); age >= w.sink.TransactionTimeout {
		return fmt.Errorf("kafkaio: transaction %s began %v ago, and the cluster aborts it after %v: take checkpoints more often, or increase WriteOptions.TransactionTimeout", w.currentTxn.ID, age.Round(time.Second), w.sink.TransactionTimeout)
	}
	producer, epoch, err := w.client.ProducerID(ctx)
	if err != nil {
		return w.withRemedy(err)
	}
	if producer != w.currentTxn.Producer || epoch != w.currentTxn.Epoch {
		return fmt.Errorf("kafkaio: the cluster has lost the producer state of transaction %s, and possibly some of its records", w.currentTxn.ID)
	}
	return w.checkTransactionOpen(ctx)
}

// checkTransactionOpen asks the cluster whether the transaction is still open. Without this check, an abort by the
// cluster or an administrator would be noticed only at the commit, too late to write the records again. Clusters older
// than Kafka 3.0 do not support the request.
func (w *writer) checkTransactionOpen(ctx context.Context) error {
	known, err := kadm.NewClient(w.client).DescribeTransactions(ctx, w.currentTxn.ID)
	t, ok := known[w.currentTxn.ID]
	if err != nil || !ok || t.Err != nil {
		return ctx.Err()
	}
	if t.State != "Ongoing" || t.ProducerID != w.currentTxn.Producer || t.ProducerEpoch != w.currentTxn.Epoch {
		return fmt.Errorf("kafkaio: the cluster has aborted the transaction %s before it was prepared", w.currentTxn.ID)
	}
	return nil
}

// Close implements [sink.Writer]. It aborts the open transaction. If no broker responds, the sink's other writers do
// not try to abort theirs. Those transactions time out, or the next job aborts them at startup.
func (w *writer) Close() error {
	if w.client == nil {
		return nil
	}
	defer w.client.Close()
	if w.sink.clusterUnreachable.Load() {
		return nil
	}
	ctx, cancel := context.WithTimeout(context.Background(), kafkautil.RequestTimeout)
	defer cancel()
	if w.nonTransactional {
		err := w.client.Flush(ctx)
		w.sink.clusterUnreachable.Store(err != nil)
		return w.withRemedy(err)
	}
	err := w.client.AbortBufferedRecords(ctx)
	if err == nil {
		err = w.client.EndTransaction(ctx, kgo.TryAbort)
	}
	if err == nil {
		w.sink.recordTransactionEnded(w.currentTxn, false)
	}
	w.sink.clusterUnreachable.Store(ctx.Err() != nil)
	return nil
}

// withRemedy adds a remedy to a write error.
func (w *writer) withRemedy(err error) error {
	if err == nil {
		return nil
	}
	if wasAborted(err) {
		return fmt.Errorf("kafkaio: the cluster has aborted the transaction %s: %w: take checkpoints more often than every %v, or increase WriteOptions.TransactionTimeout", w.currentTxn.ID, err, w.sink.TransactionTimeout)
	}
	return w.sink.withRemedy(err)
}
