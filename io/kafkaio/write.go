package kafkaio

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"runtime/debug"
	"sync"
	"sync/atomic"
	"time"
	"unicode/utf8"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/internal/kafkautil"
	"github.com/millrace/millrace/internal/sinkcontract/mirror"
	"github.com/millrace/millrace/io/internal/rejects"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/sink"
)

// WriteOptions configure a Kafka sink.
type WriteOptions struct {
	Cluster
	// Topic is the topic for all records. If it is "", Record.Topic is used.
	Topic string
	// Partition returns the partition of a record, in [0, n). If it is nil, Partitioner hashes the key, and records
	// without a key go to any partition.
	Partition func(r *Record, n int) int
	// Partitioner selects the key hash. It should match the other producers of the topic and of co-partitioned
	// topics. The default is [Murmur2], as in the Java client.
	Partitioner Partitioner
	// Timestamp returns the timestamp of a record, except for a retraction. If it is nil or returns the zero time, the
	// record has the default that [Sink] describes. A timestamp that is older than the topic's retention fails the job,
	// because the brokers would delete its record within minutes.
	Timestamp func(r *Record) time.Time
	// AllowExpiredTimestamps writes such records instead.
	AllowExpiredTimestamps bool
	// Upserts treats the topic as a keyed table, which may be compacted: the last record for a key wins. The sink
	// then accepts retractions; see [Sink]. With at-least-once writes, a crash may leave records that should have
	// been deleted. Each record needs a key, and Partition must depend only on the key.
	Upserts bool
	// AtLeastOnce writes without transactions. Consumers see records immediately instead of after the next
	// checkpoint, and may see duplicates after a failure.
	AtLeastOnce bool
	// TransactionTimeout is how long the cluster keeps a transaction open. It must exceed the checkpoint interval
	// plus the time to restart a failed job. 0 means 15 minutes, the brokers' default maximum.
	TransactionTimeout time.Duration
	// Transactions is the transactional ID prefix; "" means "millrace". The Kafka user needs WRITE and DESCRIBE on
	// transactional IDs with this prefix.
	Transactions string
}

// Write writes records, as [Sink] describes. Like message.Write, it accepts a transforms.DeadLetters for the records
// that the sink rejects.
//
// The size limit counts 128 bytes per record and 10 per header. If the sink cannot look up the limit because of a fault
// of the cluster, a record above 1,000,012 bytes fails the job and produces no dead letter. With Upserts, a rejected
// retraction goes to the dead letters and also deletes its row, provided that the tombstone (the key and headers) fits
// the topic's limit.
func Write(c model.PCollection[Record], opts WriteOptions, transformOpts ...model.Option) {
	rejects.Write(c, Sink(opts), transformOpts)
}

// Sink returns a sink that writes records to topics. It ignores a record's Partition and Offset. The Kafka timestamp
// is the event time, clamped between 1970 and the present because brokers reject other values.
//
// Brokers apply retention by timestamp. A record whose event time is older than half of its topic's retention therefore
// has the current time instead, and its event time in the header "millrace.event-time", as decimal Unix milliseconds.
// If the sink may not describe the topic's configuration, that applies to every record older than a minute. [Source]
// takes the event time from the header.
//
// Consumers with isolation level read_committed see each record exactly once, after the next checkpoint: each task
// writes one transaction per checkpoint, which is committed when the checkpoint is durable. If the process dies between
// the checkpoint and the commit, the restarted job commits the transaction. If TransactionTimeout has expired by then,
// the cluster has aborted the transaction, and the job fails with instructions for reproducing the records.
//
// Without a state directory there are no transactions, as with AtLeastOnce. On the Kafka runner, if the topics are in
// the runner's cluster, the records are written in the runner's transactions and with the runner's credentials.
//
// With Upserts, the sink accepts retractions, from tables and from windows with Retracting panes. An updated result
// is a record with the same key. A result that is retracted and not replaced becomes a tombstone. Only one result
// per key may exist at a time, so per-window results must include the window in the key. The job fails if
// different rows of a table, or of a bounded aggregation, keep sharing a key.
//
// A quarantine record has the key and the value in base64, and no id. On the Kafka runner, it has only the start of the
// element if it would exceed 512 KiB or the limit of the topic APP-set-aside, which must allow at least 1 KiB. If an
// outage prevents the sink from looking up a topic's size limit, the job fails and quarantines nothing.
//
// Cost: each task buffers up to 10,000 unacknowledged records or 64 MiB, and Write blocks above that. A record may
// be as large as its topic's max.message.bytes before compression, and at most 64 MiB. A larger one fails the job, or is
// quarantined if the runner has quarantine enabled.
func Sink(opts WriteOptions) sink.Sink[Record] {
	s := &topicSink{WriteOptions: opts, ids: map[shardID]*transactionalIDs{}}
	if s.TransactionTimeout == 0 {
		s.TransactionTimeout = 15 * time.Minute
	}
	if s.Transactions == "" {
		s.Transactions = "millrace"
	}
	return s
}

// topicSink implements the sink.
type topicSink struct {
	WriteOptions
	hasOpened     atomic.Bool           // Open has reached the cluster
	checkedLimits kafkautil.BatchLimits // the size limits that CheckElement applies

	mu                 sync.Mutex
	ids                map[shardID]*transactionalIDs
	clusterUnreachable atomic.Bool // no broker responded when a writer was closed
}

// Validate implements [sink.Validator].
func (s *topicSink) Validate() error {
	errs := []error{s.Cluster.validate()}
	if s.TransactionTimeout < time.Second {
		errs = append(errs, fmt.Errorf("kafkaio: TransactionTimeout is %v; it must be at least a second, and 0 means 15 minutes", s.TransactionTimeout))
	}
	if s.Partitioner > FNV1a {
		errs = append(errs, fmt.Errorf("kafkaio: Partitioner is %v; it must be Murmur2, CRC32 or FNV1a", s.Partitioner))
	}
	if s.Partition != nil && s.Partitioner != Murmur2 {
		errs = append(errs, errors.New("kafkaio: Partition and Partitioner are both set; set only one of them"))
	}
	return errors.Join(errs...)
}

func (s *topicSink) String() string {
	if s.Topic == "" {
		return "the topic of each record"
	}
	return s.Topic
}

// Describe implements [sink.Described].
func (s *topicSink) Describe() string { return "kafka: " + s.String() }

// MirrorDestination implements [mirror.Sink]. The brokers are not part of the location, because their list changes.
func (s *topicSink) MirrorDestination() *mirror.Destination {
	if !s.Upserts {
		return nil
	}
	location := s.String()
	if s.Topic != "" {
		location = "topic " + s.Topic
	}
	return &mirror.Destination{Location: location, IsEmpty: s.isEmpty, KeyRows: mirror.NewKeyRows(copyTombstone)}
}

// copyTombstone sets *to to the parts of a record that its tombstone has.
func copyTombstone(to, from *Record) {
	*to = *from
	to.Value = nil
}

// FormatRow implements [mirror.RowFormatter].
func (*topicSink) FormatRow(row any) string {
	r := row.(*Record)
	if !utf8.Valid(r.Key) || !utf8.Valid(r.Value) || bytes.IndexByte(r.Value, 0) >= 0 {
		return fmt.Sprintf("%.100q=%.500q", r.Key, r.Value)
	}
	return fmt.Sprintf("%.100s=%.500s", r.Key, r.Value)
}

// isEmpty reports whether the topic is known to have no records.
func (s *topicSink) isEmpty(ctx context.Context) (bool, error) {
	if s.Topic == "" {
		return false, nil
	}
	cl, err := s.newCheckedClient(ctx)
	if err != nil {
		return false, err
	}
	defer cl.Close()
	admin := kadm.NewClient(cl)
	starts, err := admin.ListStartOffsets(ctx, s.Topic)
	if errors.Is(errors.Join(err, starts.Error()), kerr.UnknownTopicOrPartition) { // opening the sink reports it
		return true, nil
	}
	if err != nil {
		return false, err
	}
	ends, err := admin.ListEndOffsets(ctx, s.Topic)
	if err != nil {
		return false, err
	}
	for partition, end := range ends[s.Topic] {
		if end.Offset > starts[s.Topic][partition].Offset {
			return false, nil
		}
	}
	return true, errors.Join(starts.Error(), ends.Error())
}

// Repeats implements [sink.Repeating]. It returns the reason why records may be duplicated, or "".
func (s *topicSink) Repeats() string {
	if s.AtLeastOnce {
		return "records are written immediately and may be duplicated after a failure; unset AtLeastOnce to write them in transactions"
	}
	return ""
}

// Changelog implements [sink.Changing]. It returns the changelog mode that the sink accepts, which depends on Upserts.
func (s *topicSink) Changelog() (takes sink.Changelog, option string) {
	if s.Upserts {
		return sink.Upserts, ""
	}
	return sink.Appends, "kafkaio.WriteOptions.Upserts"
}

// AppendKey implements [sink.Keyed]. Keys are scoped to their topic.
func (s *topicSink) AppendKey(dst []byte, r *Record) []byte {
	if s.Topic == "" {
		dst = append(append(dst, r.Topic...), 0) // a zero byte cannot occur in a topic name
	}
	return append(dst, r.Key...)
}

// Immediate implements [sink.Immediate]. Without a state directory, records are visible without waiting for a commit.
func (s *topicSink) Immediate() bool { return true }

// Open implements [sink.Sink]. It checks that the cluster can be reached and has the topic.
func (s *topicSink) Open(ctx context.Context, shard sink.Shard) (sink.Writer[Record], error) {
	s.checkedLimits.Clear() // the job may be restarting because an operator has lowered a limit
	if to := kafkautil.RecordCollectorFor(ctx, s); to != nil {
		return s.newKafkaRunnerWriter(to), nil
	}
	if err := s.retryStaleMetadata(ctx, s.isMissingOnReachableBrokers, func() error { return s.checkTopic(ctx, "WRITE and DESCRIBE") }); err != nil {
		return nil, err
	}
	s.clusterUnreachable.Store(false)
	s.hasOpened.Store(true)
	return s.newWriter(shardID{shard.Owner, shard.Index}), nil
}

// checkTopic verifies that the cluster is reachable and, if Topic is set, that the topic exists. If access is denied,
// the error names the given ACL operations as the required permissions.
func (s *topicSink) checkTopic(ctx context.Context, operations string) error {
	cl, err := s.newCheckedClient(ctx)
	if err != nil {
		return err
	}
	defer cl.Close()
	if s.Topic == "" {
		return nil
	}
	admin := kadm.NewClient(cl)
	ctx, cancel := context.WithTimeout(ctx, kafkautil.RequestTimeout)
	defer cancel()
	return kafkautil.Retry(ctx, func() error {
		found, err := admin.ListTopics(ctx, s.Topic)
		if err == nil {
			err = found[s.Topic].Err
		}
		if err != nil {
			err = kafkautil.WrapPermissionError(err, kerr.TopicAuthorizationFailed, operations, "the topic "+s.Topic)
			return wrapUnknownPartition(s.Topic, 0, fmt.Errorf("topic %s: %w", s.Topic, s.withRemedy(err)))
		}
		return nil
	})
}

// producerOptions returns the options common to all clients of w.
func (s *topicSink) producerOptions(w *writer) []kgo.Opt {
	opts := []kgo.Opt{kgo.DisableClientMetrics(), kgo.MaxBufferedRecords(10_000), kgo.MaxBufferedBytes(maxBufferedBytes), kgo.ProducerBatchMaxBytesFn(w.batchLimits.Limit), s.Partitioner.clientOption()}
	if s.Partition != nil {
		opts = append(opts, kgo.RecordPartitioner(kgo.BasicConsistentPartitioner(func(string) func(*kgo.Record, int) int {
			return func(r *kgo.Record, n int) (partition int) {
				defer func() { // the client may call Partition from its own goroutine
					if p := recover(); p != nil {
						w.fail(r, fmt.Errorf("panic in WriteOptions.Partition: %v\n%s", p, debug.Stack()))
						partition = -1
					}
				}()
				return s.Partition(&Record{Topic: r.Topic, Key: r.Key, Value: r.Value, Headers: r.Headers}, n)
			}
		})))
	}
	return opts
}
