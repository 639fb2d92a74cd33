package kafkaio_test

import (
	"fmt"
	"reflect"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/io/kafkaio"
	"github.com/millrace/millrace/model"
)

// Each fetch returns only a few batches, so later batches are decoded into the buffers of earlier ones.
func TestRetainedRecordsAreNotOverwritten(t *testing.T) {
	c := inProcess(t)
	topic := c.topic(t, 1)
	var want, got []kafkaio.Record
	for range 100 {
		var batch []*kgo.Record
		for range 25 {
			i := len(want)
			r := kafkaio.Record{Topic: topic, Offset: int64(i), Key: fmt.Append(nil, "key ", i), Value: fmt.Appendf(nil, "%0100d", i)}
			if i%7 == 0 {
				r.Headers = []kafkaio.Header{{Key: "number", Value: fmt.Append(nil, i)}}
			}
			want, batch = append(want, r), append(batch, &kgo.Record{Topic: topic, Key: r.Key, Value: r.Value, Headers: r.Headers, Timestamp: timestampAtSecond(i)})
		}
		if err := c.client.ProduceSync(t.Context(), batch...).FirstErr(); err != nil {
			t.Fatal(err)
		}
	}
	src := kafkaio.Source(kafkaio.ReadOptions{Cluster: c.Cluster, Topics: []string{topic}, ToEnd: true, MaxBufferedBytes: 2 << 10})
	splits, err := src.Splits(t.Context(), 1)
	if err != nil {
		t.Fatal(err)
	}
	r, err := src.Open(t.Context(), splits[0])
	if err != nil {
		t.Fatal(err)
	}
	defer r.Close()
	for done := false; !done; {
		status, err := r.Read(t.Context(), 10, func(rec *kafkaio.Record, at model.Timestamp) {
			if at != model.TimestampOf(timestampAtSecond(len(got))) {
				t.Fatalf("record %d has the timestamp %v", len(got), at)
			}
			got = append(got, *rec)
		})
		if done = status.Done; err != nil {
			t.Fatal(err)
		}
	}
	if len(got) != len(want) {
		t.Fatalf("got %d records, want %d", len(got), len(want))
	}
	for i := range want {
		if !reflect.DeepEqual(got[i], want[i]) {
			t.Fatalf("got %+v, want %+v", got[i], want[i])
		}
	}
}
