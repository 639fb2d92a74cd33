// Package kafkaio reads and writes the topics of Apache Kafka.
//
// # Reading
//
// A partition is a split: it has a watermark of its own, and a checkpoint stores its
// offset. Nothing else decides where reading goes on; the offsets of a group are for people
// to look at.
//
// The invariant: a reader hands over each record of its partition from its position on,
// once, in order. If the broker does not have some of them any more, that is an error, or a
// gap that [ReadOptions.OnGap] allows and the log reports.
//
// One client fetches all partitions of a source that a process reads (fetcher.go). The
// readers take what it has fetched (reader.go). They decode most records themselves, since the
// client gets whole batches in envelopes (envelope.go).
//
// # Writing
//
// A transaction has the records that one task writes between two checkpoints. The checkpoint
// stores its ID, and any process can commit it.
//
// The invariant: a transaction is committed only after its checkpoint is durable, and its ID
// is not used again before the next checkpoint is.
package kafkaio

import (
	"github.com/twmb/franz-go/pkg/kgo"
)

// A Record is a record of a topic. Key, Value and the values of Headers must not be
// changed. They share memory with the batch that they were fetched in, so that a record
// that is kept keeps the whole batch in memory.
type Record struct {
	Topic     string
	Partition int32
	Offset    int64
	// Key is nil if there is none, and Value is nil in a tombstone.
	Key, Value []byte
	Headers    []Header
}

// A Header is a name and a value that a record has beside its own.
type Header = kgo.RecordHeader
