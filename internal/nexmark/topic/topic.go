// Package topic stores the benchmark's events in a Kafka topic, so that measurements include fetching and decoding,
// as in a typical deployment.
//
// Invariant: after [Fill], the topic contains each event once, and each partition is in event order.
package topic

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/io/kafkaio"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/source"
	"github.com/millrace/millrace/testing/nexmark"
	"github.com/millrace/millrace/transforms"
)

// Partitions is the default number of partitions. A [Place] can override it.
const Partitions = 4

// A Place identifies the cluster and partition count of the event topics. There is one topic for each number of
// events.
type Place struct {
	Brokers    []string
	Partitions int // 1 or more
}

// firstEventTime is the timestamp of the first event. It is aligned with the benchmark's window boundaries.
var firstEventTime = time.Date(2025, time.January, 1, 0, 0, 0, 0, time.UTC)

// Name returns the name of the topic with the first n events.
func Name(n int64) string { return fmt.Sprint("nexmark-", n) }

// Events is [Place.Events] with the default number of partitions.
func Events(brokers []string) func(p *model.Pipeline, n int64) model.PCollection[nexmark.Event] {
	return Place{brokers, Partitions}.Events
}

// Filled is [Place.Filled] with the default number of partitions.
func Filled(ctx context.Context, brokers []string, n int64) (bool, error) {
	return Place{brokers, Partitions}.Filled(ctx, n)
}

// Fill is [Place.Fill] with the default number of partitions.
func Fill(ctx context.Context, brokers []string, n int64) error {
	return Place{brokers, Partitions}.Fill(ctx, n)
}

// Name returns the name of the topic with the first n events.
func (at Place) Name(n int64) string {
	if at.Partitions == Partitions {
		return Name(n)
	}
	return fmt.Sprint(Name(n), "-in-", at.Partitions)
}

// Events reads the first n events from their topic.
func (at Place) Events(p *model.Pipeline, n int64) model.PCollection[nexmark.Event] {
	records := kafkaio.Source(kafkaio.ReadOptions{Cluster: kafkaio.Cluster{Brokers: at.Brokers}, Topics: []string{at.Name(n)}, ToEnd: true})
	return transforms.FilterMap(transforms.Read(p, source.WithWatermarks(records, source.Monotonic())), decode)
}

// Filled reports whether the topic with the first n events is complete.
func (at Place) Filled(ctx context.Context, n int64) (bool, error) {
	client, err := kgo.NewClient(kgo.SeedBrokers(at.Brokers...))
	if err != nil {
		return false, err
	}
	defer client.Close()
	return isFilled(ctx, kadm.NewClient(client), at.Name(n), n)
}

func isFilled(ctx context.Context, admin *kadm.Client, name string, n int64) (bool, error) {
	topics, err := admin.ListTopics(ctx, name)
	if err != nil || !topics.Has(name) {
		return false, err
	}
	endOffsets, err := admin.ListEndOffsets(ctx, name)
	if err == nil {
		err = endOffsets.Error()
	}
	var total int64
	endOffsets.Each(func(o kadm.ListedOffset) { total += o.Offset })
	return total == n, err
}

// Fill creates and populates the topic with the first n events, unless it is already complete.
func (at Place) Fill(ctx context.Context, n int64) error {
	name := at.Name(n)
	client, err := kgo.NewClient(kgo.SeedBrokers(at.Brokers...), kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.DefaultProduceTopic(name))
	if err != nil {
		return err
	}
	defer client.Close()
	admin := kadm.NewClient(client)
	if done, err := isFilled(ctx, admin, name, n); done || err != nil {
		return err
	}
	if err := recreateTopic(ctx, admin, name, int32(at.Partitions)); err != nil {
		return err
	}
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	values := sync.Pool{New: func() any { return new([]byte) }}
	var e nexmark.Event
	for i := range n {
		nexmark.At(i, &e)
		value := values.Get().(*[]byte)
		*value = encode((*value)[:0], &e)
		client.Produce(ctx, &kgo.Record{
			Partition: int32(i % int64(at.Partitions)), Timestamp: firstEventTime.Add(time.Duration(e.Time) * time.Millisecond), Value: *value,
		}, func(_ *kgo.Record, err error) {
			values.Put(value)
			if err != nil {
				cancel(err)
			}
		})
	}
	if err := client.Flush(ctx); err != nil {
		return fmt.Errorf("filling the topic %s: %w", name, context.Cause(ctx))
	}
	return context.Cause(ctx)
}

// recreateTopic creates an empty topic, replacing any incomplete one.
func recreateTopic(ctx context.Context, admin *kadm.Client, name string, partitions int32) error {
	if topics, err := admin.ListTopics(ctx, name); err != nil {
		return err
	} else if topics.Has(name) {
		if _, err := admin.DeleteTopics(ctx, name); err != nil {
			return err
		}
	}
	retention := "-1" // retain forever, because the events' old timestamps would otherwise expire them
	for {
		created, err := admin.CreateTopic(ctx, partitions, 1, map[string]*string{"retention.ms": &retention}, name)
		if err == nil {
			err = created.Err
		}
		if !errors.Is(err, kerr.TopicAlreadyExists) { // retry until the deletion has completed
			return err
		}
	}
}

// encode appends e to b: one byte for the kind, eight for each number, and length-prefixed strings.
func encode(b []byte, e *nexmark.Event) []byte {
	b = append(b, byte(e.Kind))
	for _, v := range [...]int64{e.Time, e.ID, e.Ref, e.Price} {
		b = binary.BigEndian.AppendUint64(b, uint64(v))
	}
	b = append(append(b, byte(len(e.S1))), e.S1...)
	return append(append(b, byte(len(e.S2))), e.S2...)
}

// headerSize is the length of the encoding before the strings.
const headerSize = 1 + 4*8

// decode decodes record r into e. It has the pointer-based signature of a FilterMap function, to avoid copying these
// large structs. It panics on an invalid record.
func decode(r *kafkaio.Record, e *nexmark.Event) bool {
	b := r.Value
	first := stringEndOffset(b, headerSize)
	if stringEndOffset(b, first) != len(b) {
		panic(fmt.Errorf("offset %d of partition %d of topic %s is not a valid event: %q", r.Offset, r.Partition, r.Topic, r.Value))
	}
	texts := string(b[headerSize+1:]) // one allocation for both strings
	e.Kind, e.Time, e.ID, e.Ref, e.Price = nexmark.Kind(b[0]), decodeInt64(b[1:]), decodeInt64(b[9:]), decodeInt64(b[17:]), decodeInt64(b[25:])
	e.S1, e.S2 = texts[:first-headerSize-1], texts[first-headerSize:]
	return true
}

func decodeInt64(b []byte) int64 { return int64(binary.BigEndian.Uint64(b)) }

// stringEndOffset returns the end offset of the string whose length prefix is b[at]. The result exceeds len(b) if the string
// is truncated.
func stringEndOffset(b []byte, at int) int {
	if at >= len(b) {
		return len(b) + 1
	}
	return at + 1 + int(b[at])
}
