package kafkaio

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"regexp"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/source"
	"github.com/millrace/millrace/transforms"
)

// ReadOptions configure a Kafka source. Set exactly one of Topics, Pattern and Partitions.
type ReadOptions struct {
	Cluster
	Topics []string
	// Pattern is a regular expression that must match the whole name of a topic.
	//
	// Topics that the user may not describe are ignored.
	Pattern    string
	Partitions map[string][]int32
	// Start is the initial position if there is no checkpoint to restore. Partitions that are added later are read
	// from their first record.
	Start Start
	// RefreshEvery is the longest interval between two checks for new partitions, and for new
	// topics that match Pattern. 0 means 30 seconds. The source also checks before the watermark
	// advances, so that their records are not late. If RefreshEvery is negative, it never checks,
	// and reads only the partitions that existed at the first start.
	//
	// Discovery adds up to 100 ms of latency, or 1 s with Pattern. It adds one more transaction interval on the Kafka
	// runner, and 1 to 2 s on Flink. An empty new partition holds the watermark like any idle partition.
	RefreshEvery time.Duration
	// ToEnd makes the input bounded: each partition is read up to its end offset at the job's first start.
	ToEnd bool
	// Until ends each partition before its first record whose event time is Until or later. It requires ToEnd.
	// Combine it with [At] to reprocess a time range.
	Until time.Time
	// Uncommitted also reads the records of open and aborted transactions.
	Uncommitted bool
	// Group is a consumer group whose offsets show the job's progress. They are committed after each checkpoint or,
	// without a state directory, when the job ends. [Committed] starts from them, but a job restored from a
	// checkpoint ignores them. The source does not join the group. If the group has active consumers, its offsets
	// are left unchanged and the failure is logged. A commit that the cluster denies is also only logged.
	Group string
	// OnGap selects what happens when unread records have been deleted.
	OnGap Gap
	// MaxBufferedBytes limits the size of prefetched keys, values and headers; one fetch may exceed it. A compressed batch
	// is decompressed only when it is read, and counts with its compressed size. 0 means 64 MiB.
	//
	// The source also holds one decompressed batch per active partition. A retained record keeps its whole batch in
	// memory, or about 8 MiB if the batch was uncompressed. Record headers and small producer batches slow down reading.
	MaxBufferedBytes int64
	// Logger receives warnings about gaps; nil means slog.Default.
	Logger *slog.Logger
}

// Read reads records, as [Source] describes.
func Read(p *model.Pipeline, opts ReadOptions, transformOpts ...model.Option) model.PCollection[Record] {
	return transforms.Read(p, Source(opts), transformOpts...)
}

// Source returns a source that reads Kafka topics. Each partition is a split. The event time of a record is its
// producer or broker timestamp, or [model.NoTimestamp] if it has none. If [Sink] has moved the event time to a header,
// the source takes it from there, and removes the header.
//
// The source has no watermark of its own, because the order of timestamps is unknown. Add one with
// [source.WithWatermarks], or with [source.WithEventTime] if the event time is in the payload. Otherwise windows
// fire only at the end of the input, and never if it is unbounded.
//
// The source discovers new partitions, and new topics that match Pattern. It checks for them before the watermark
// advances, every RefreshEvery, and at each restart, and reads them from their first record, regardless of Start. With
// ToEnd or Partitions, it reads only the partitions that existed at the job's first start.
//
// Split progress is measured in offsets. The total grows with the partition, so total minus done is the consumer
// lag.
//
// Prefetched records are held in memory, up to MaxBufferedBytes. Above that limit, only partitions with an empty
// queue are fetched. Reading a record does not allocate, except for its headers.
func Source(opts ReadOptions) source.Source[Record] {
	return &topicSource{ReadOptions: opts, offsetRangesByTopic: map[string]topicOffsetRanges{}}
}

// topicSource implements the source. Its readers in this process share the fields below, which mu guards.
type topicSource struct {
	ReadOptions

	mu                  sync.Mutex
	fetchers            []*fetcher
	offsetRangesByTopic map[string]topicOffsetRanges

	deletionMu     sync.Mutex // held while confirming a topic's deletion with the brokers
	deletionChecks map[topicKey]partitionCount
}

// Validate implements source.Validator.
func (s *topicSource) Validate() error {
	var errs []error
	errs = append(errs, s.Cluster.validate())
	numSet := 0
	for _, is := range []bool{len(s.Topics) > 0, s.Pattern != "", len(s.Partitions) > 0} {
		if is {
			numSet++
		}
	}
	if numSet != 1 {
		errs = append(errs, fmt.Errorf("kafkaio: %d of Topics, Pattern and Partitions are set; set exactly one", numSet))
	}
	if _, err := s.topicPattern(); err != nil {
		errs = append(errs, fmt.Errorf("kafkaio: Pattern: %w", err))
	}
	if s.Start.at == atCommitted && s.Group == "" {
		errs = append(errs, errors.New("kafkaio: Start is Committed and Group is empty; set Group to the consumer group that committed the offsets"))
	}
	if !s.Until.IsZero() && !s.ToEnd {
		errs = append(errs, errors.New("kafkaio: Until is set and ToEnd is not; set ToEnd, too"))
	}
	if s.Start.at == atTime && !s.Until.IsZero() && !s.Until.After(s.Start.time) {
		errs = append(errs, fmt.Errorf("kafkaio: Until, %v, is not after Start, %v", s.Until, s.Start.time))
	}
	if s.OnGap > GapToLatest {
		errs = append(errs, fmt.Errorf("kafkaio: OnGap is %v; it must be GapFails, GapToEarliest or GapToLatest", s.OnGap))
	}
	if s.MaxBufferedBytes < 0 {
		errs = append(errs, fmt.Errorf("kafkaio: MaxBufferedBytes is %d; it must not be negative, and 0 means 64 MiB", s.MaxBufferedBytes))
	}
	return errors.Join(errs...)
}

func (s *topicSource) topicPattern() (*regexp.Regexp, error) {
	return regexp.Compile("^(?:" + s.Pattern + ")$")
}

func (s *topicSource) String() string {
	return s.describeInput() + " " + s.Start.String() + s.describeEnd(" to the end")
}

// Describe implements source.Described. It omits the start position, because a checkpoint has its own positions.
func (s *topicSource) Describe() string {
	text := "kafka: " + s.describeInput() + s.describeEnd(", to the end")
	if s.Uncommitted {
		text += ", uncommitted"
	}
	return text
}

// describeEnd describes where reading stops. It returns "" if the source is unbounded, and the text in its argument if
// the source stops at the end of the partitions.
func (s *topicSource) describeEnd(toEnd string) string {
	switch {
	case !s.ToEnd:
		return ""
	case s.Until.IsZero():
		return toEnd
	}
	return " until " + s.Until.UTC().Format(time.RFC3339Nano)
}

// describeInput lists the topics and partitions to read.
func (s *topicSource) describeInput() string {
	description := strings.Join(slices.Sorted(slices.Values(s.Topics)), ", ")
	if s.Pattern != "" {
		description = "topics like " + s.Pattern
	}
	if len(s.Partitions) > 0 {
		var topics []string
		for t, ps := range s.Partitions {
			topics = append(topics, fmt.Sprintf("%s %v", t, ps))
		}
		slices.Sort(topics)
		description = strings.Join(topics, ", ")
	}
	return description
}

// External implements [source.External].
func (*topicSource) External() {}

// Bounded implements source.Source.
func (s *topicSource) Bounded() bool { return s.ToEnd }

// Tails implements source.Tailing. It reports whether the source starts at the latest offsets.
func (s *topicSource) Tails() bool { return s.Start.at == atLatest }

// Concurrent implements source.Concurrent: event time advances in all partitions in parallel.
func (*topicSource) Concurrent() {}

func (s *topicSource) logger() *slog.Logger {
	if s.Logger == nil {
		return slog.Default()
	}
	return s.Logger
}

func (s *topicSource) isolationLevel() kgo.IsolationLevel {
	if s.Uncommitted {
		return kgo.ReadUncommitted()
	}
	return kgo.ReadCommitted()
}

// listEndOffsets lists the partitions' end offsets at the source's isolation level.
func (s *topicSource) listEndOffsets(ctx context.Context, admin *kadm.Client, topics ...string) (kadm.ListedOffsets, error) {
	return listOffsets(ctx, func() (kadm.ListedOffsets, error) {
		if s.Uncommitted {
			return admin.ListEndOffsets(ctx, topics...)
		}
		return admin.ListCommittedOffsets(ctx, topics...)
	})
}
