package kafkaio_test

import (
	"context"
	"fmt"
	"testing"

	"github.com/millrace/millrace/internal/testutil/thorough"
	"github.com/millrace/millrace/io/kafkaio"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/sink"
	"github.com/millrace/millrace/runners/direct"
	"github.com/millrace/millrace/testing/sinktest"
	"github.com/millrace/millrace/transforms"
)

// flushingSink wraps a sink so that no requests are in flight at a simulated crash. Otherwise, the crashed sink's client
// would keep sending.
type flushingSink struct {
	sink.Sink[kafkaio.Record]
	sink.Sweeper
}

func (flushingSink) Immediate() bool { return true }

func (s flushingSink) Open(ctx context.Context, shard sink.Shard) (sink.Writer[kafkaio.Record], error) {
	w, err := s.Sink.Open(ctx, shard)
	return flushingWriter{w}, err
}

type flushingWriter struct{ sink.Writer[kafkaio.Record] }

func (w flushingWriter) Write(ctx context.Context, r *kafkaio.Record, m *model.Meta) error {
	if err := w.Writer.Write(ctx, r, m); err != nil {
		return err
	}
	return kafkaio.Flush(w.Writer)
}

// Consumers with read_committed see each record exactly once, regardless of when a process crashes.
func TestTopicsHaveEachRecordOnce(t *testing.T) {
	places := 15
	if thorough.Quick() {
		places = 3
	}
	c := inProcess(t)
	var records []kafkaio.Record
	for i := range 20 {
		records = append(records, kafkaio.Record{Value: fmt.Append(nil, "value ", i)})
	}
	sinktest.Check(t, records, func(t testing.TB) sinktest.Place[kafkaio.Record] {
		topic := c.topic(t, 2)
		return sinktest.Place[kafkaio.Record]{
			Sink: func() sink.Sink[kafkaio.Record] {
				s := kafkaio.Sink(kafkaio.WriteOptions{Cluster: c.Cluster, Topic: topic})
				return flushingSink{s, s.(sink.Sweeper)}
			},
			Read: func() ([]kafkaio.Record, error) {
				var p model.Pipeline
				all := kafkaio.Read(&p, kafkaio.ReadOptions{Cluster: c.Cluster, Topics: []string{topic}, ToEnd: true})
				return direct.Collect(ctx, transforms.Map(all, func(r kafkaio.Record) kafkaio.Record { return kafkaio.Record{Value: r.Value} }))
			},
		}
	}, sinktest.Places(places))
}
