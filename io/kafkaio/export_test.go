package kafkaio

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/model/sink"
	"github.com/millrace/millrace/model/source"
)

// Buffered returns how many bytes of src were fetched and not read yet.
func Buffered(src source.Source[Record]) (n int64) {
	s := src.(*topicSource)
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, f := range s.fetchers {
		f.mu.Lock()
		n += f.buffered
		f.mu.Unlock()
	}
	return n
}

// Flush waits until the cluster has what w wrote.
func Flush(w sink.Writer[Record]) error { return w.(*writer).client.Flush(context.Background()) }

// With returns c with more options for its clients.
func (c Cluster) With(opts ...kgo.Opt) Cluster {
	c.extraOpts = opts
	return c
}

// Age makes the transaction of w older.
func Age(w sink.Writer[Record], by time.Duration) { w.(*writer).began = w.(*writer).began.Add(-by) }

// AskingAgain returns c with another time between two questions whether a topic was deleted.
func (c Cluster) AskingAgain(every time.Duration) Cluster {
	c.retryInterval = every
	return c
}

// A Discarding is a hook that takes the batch out of the next envelopes, as a depot does whose connection is closed too early.
type Discarding struct{ Left atomic.Int32 }

func (d *Discarding) OnFetchRecordUnbuffered(r *kgo.Record, polled bool) {
	if polled && isEnvelope(r) && d.Left.Add(-1) >= 0 {
		r.Value = nil
	}
}
