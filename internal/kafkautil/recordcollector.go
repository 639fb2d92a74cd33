package kafkautil

import (
	"context"

	"github.com/twmb/franz-go/pkg/kgo"
)

// A Sink writes to Kafka topics. If the topics are in the Kafka runner's own cluster, the sink passes its records to a
// [RecordCollector], so that they are written in the runner's transaction.
type Sink interface {
	// ClusterID returns the ID of the sink's cluster. It returns an error if the sink's topic does not exist.
	ClusterID(ctx context.Context) (string, error)
	// NewRoute returns the Context for the records that the sink adds to a collector.
	NewRoute(*RecordCollector) context.Context
	// WritesUpserts reports whether a record replaces the earlier ones with its key.
	WritesUpserts() bool
}

// A RecordCollector collects the sink records of a key group for one transaction. It is owned by that key group's goroutine.
type RecordCollector struct {
	// Sinks has the transform names of the sinks that write to this collector.
	Sinks map[Sink]string
	// Limits are those of the runner's producer. Client has the runner's credentials, to fetch them.
	Limits *BatchLimits
	Client *kgo.Client

	Records []*kgo.Record
	// Bytes estimates the memory used by Records.
	Bytes int
}

// Add adds a record. Its Context must come from [NewRouteContext].
func (o *RecordCollector) Add(r *kgo.Record) {
	const overhead = 200
	o.Records = append(o.Records, r)
	o.Bytes += overhead + len(r.Key) + len(r.Value)
}

// TakeRecords returns the collected records and empties the collector.
func (o *RecordCollector) TakeRecords() []*kgo.Record {
	records := o.Records
	o.Records, o.Bytes = nil, 0
	return records
}

type recordCollectorKey struct{}

// WithRecordCollector returns the context in which the sinks of a key group are opened.
func WithRecordCollector(ctx context.Context, o *RecordCollector) context.Context {
	return context.WithValue(ctx, recordCollectorKey{}, o)
}

// RecordCollectorFor returns the collector in ctx for the sink s, or nil if s must use its own producer.
func RecordCollectorFor(ctx context.Context, s Sink) *RecordCollector {
	if o, ok := ctx.Value(recordCollectorKey{}).(*RecordCollector); ok && o.Sinks[s] != "" {
		return o
	}
	return nil
}

// A Route is the value of a sink record's Context field. It tells the runner's producer how to partition the record, and
// how to explain a write error.
type Route struct {
	context.Context
	Sink Sink
	// Partition returns the partition of r in a topic with n partitions. It must be safe for concurrent use.
	Partition func(r *kgo.Record, n int) (int, error)
	// Explain adds a remedy to a write error.
	Explain func(error) error
}

// NewRouteContext returns a record Context that carries a Route with the given functions.
func NewRouteContext(s Sink, partition func(r *kgo.Record, n int) (int, error), explain func(error) error) context.Context {
	return &Route{context.Background(), s, partition, explain}
}
