package kafkaio_test

import (
	"io"
	"sync/atomic"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/io/kafkaio"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/sink"
)

// The first InitProducerID request gets no response, and reaches the broker only after the transaction is prepared.
func TestADelayedInitProducerIDDoesNotAbortAPreparedTransaction(t *testing.T) {
	c := inProcess(t)
	topic := c.topic(t, 1)
	var delayed atomic.Pointer[kmsg.InitProducerIDRequest]
	c.fake.ControlKey(kmsg.InitProducerID.Int16(), func(r kmsg.Request) (kmsg.Response, error, bool) {
		delayed.Store(r.(*kmsg.InitProducerIDRequest))
		return nil, io.EOF, true // an error closes the connection
	})
	p := start(t, kafkaio.WriteOptions{Cluster: c.Cluster, Topic: topic})
	if err := p.w.Write(ctx, &kafkaio.Record{Value: []byte("a")}, &model.Meta{}); err != nil {
		t.Fatal(err)
	}
	prepared, err := p.w.Prepare(ctx)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := delayed.Load().RequestWith(ctx, c.client); err != nil {
		t.Fatal(err)
	}
	if err := p.Commit(ctx, []sink.Committable{{Data: prepared}}); err != nil {
		t.Fatal(err)
	}
	want(t, read(t, kafkaio.Source(kafkaio.ReadOptions{Cluster: c.Cluster, Topics: []string{topic}, ToEnd: true})), "a")
}

// A former leader rejects a valid offset as out of range. Even with OnGap, the reader must not skip to the end.
func TestAnOffsetThatAFormerLeaderRejectsIsNoGap(t *testing.T) {
	for _, onGap := range []kafkaio.Gap{kafkaio.GapFails, kafkaio.GapToEarliest} {
		c := inProcess(t)
		topic := c.topic(t, 1)
		c.put(t, topic, 0, "a", "b")
		c.fake.Fault(kfake.Fault{Keys: []kmsg.Key{kmsg.Fetch}, Err: kerr.OffsetOutOfRange, Count: 1})
		want(t, read(t, kafkaio.Source(kafkaio.ReadOptions{Cluster: c.Cluster, Topics: []string{topic}, ToEnd: true, OnGap: onGap})), "a", "b")
	}
}
