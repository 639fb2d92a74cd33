// Package kafkaio reads and writes Apache Kafka topics.
//
// # Reading
//
// Each partition is a split with its own watermark, and checkpoints store its offset. A restored job resumes only
// from the checkpoint; consumer group offsets are committed for monitoring.
//
// Invariant: a reader emits each record of its partition from its position onward, once and in order. Records that
// the broker no longer has cause an error, or a logged gap if [ReadOptions.OnGap] allows it.
//
// One client fetches all partitions of a source in a process (fetcher.go), and readers consume the fetched batches
// (reader.go). For speed, most batches pass through the client undecoded, each disguised as a single record
// (envelope.go), and the readers decode them.
//
// # Writing
//
// A transaction holds the records that one task writes between two checkpoints. The checkpoint stores its ID, so any
// process can commit it.
//
// Invariant: a transaction is committed only after its checkpoint is durable, and its ID is not reused until the
// next checkpoint is durable.
package kafkaio

import (
	"fmt"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/io/message"
)

// A Record is a Kafka record. Key, Value and header values must not be modified. They share memory with the fetched
// batch, so retaining a record retains the whole batch.
type Record struct {
	Topic     string
	Partition int32
	Offset    int64
	// Key is nil if there is none, and Value is nil in a tombstone.
	Key, Value []byte
	Headers    []Header
}

// Payload implements [message.Raw]. It returns the record's value.
func (r Record) Payload() []byte { return r.Value }

// Message implements [message.Raw]. The ID has the form PARTITION@OFFSET, and Time is zero.
func (r Record) Message() message.Message {
	m := message.Message{ID: fmt.Sprintf("%d@%d", r.Partition, r.Offset), Topic: r.Topic, Key: string(r.Key), Data: r.Value}
	if len(r.Headers) > 0 {
		m.Attributes = make(map[string]string, len(r.Headers))
	}
	for _, h := range r.Headers {
		m.Attributes[h.Key] = string(h.Value)
	}
	return m
}

// A Header is a key-value pair attached to a record.
type Header = kgo.RecordHeader
