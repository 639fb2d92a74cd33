package kafkaio

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/internal/kafkautil"
	"github.com/millrace/millrace/model/sink"
	"github.com/millrace/millrace/model/source"
)

func init() { kafkautil.TransactionCheckInterval = time.Second }

// Buffered returns the number of bytes that src has fetched but not yet read.
func Buffered(src source.Source[Record]) (n int64) {
	s := src.(*topicSource)
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, f := range s.fetchers {
		f.mu.Lock()
		n += f.bufferedBytes
		f.mu.Unlock()
	}
	return n
}

// Flush waits until the cluster has acknowledged the records written to w.
func Flush(w sink.Writer[Record]) error { return w.(*writer).client.Flush(context.Background()) }

// With returns a copy of c with additional client options.
func (c Cluster) With(opts ...kgo.Opt) Cluster {
	c.extraOpts = opts
	return c
}

// BackdateTransaction backdates the start of w's transaction.
func BackdateTransaction(w sink.Writer[Record], by time.Duration) {
	w.(*writer).txnStartedAt = w.(*writer).txnStartedAt.Add(-by)
}

// AskingAgain returns a copy of c with the given interval between checks for whether a topic was deleted.
func (c Cluster) AskingAgain(every time.Duration) Cluster {
	c.retryInterval = every
	return c
}

// BatchDiscardHook is a client hook that removes the batch from the next Left placeholder records (envelopes). It simulates a
// batchStore whose connection closes too early.
type BatchDiscardHook struct{ Left atomic.Int32 }

func (d *BatchDiscardHook) OnFetchRecordUnbuffered(r *kgo.Record, polled bool) {
	if polled && isEnvelope(r) && d.Left.Add(-1) >= 0 {
		r.Value = nil
	}
}
