package kafka_test

import (
	"context"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/sink"
	"github.com/millrace/millrace/transforms"
)

func TestAMemberThatWakesAndMissesWhatItsHeirHasDeletedJoinsAgain(t *testing.T) {
	w := newWorld(t)
	a := w.start(mortal)
	w.reads(500)
	a.hold(kmsg.Heartbeat, kmsg.JoinGroup, kmsg.Fetch, kmsg.AddPartitionsToTxn)
	b := w.start(mortal)
	b.has(groups)
	end := w.cluster.PartitionInfo("app-blocks", 0).HighWatermark
	w.reads(1500)
	w.until("the heir deletes blocks", func() bool { return w.cluster.PartitionInfo("app-blocks", 0).LogStartOffset > end })
	a.release(kmsg.Fetch)
	w.until("the old member asks whether it still is one", func() bool {
		a.mu.Lock()
		defer a.mu.Unlock()
		return a.hits[kmsg.Heartbeat] > 1
	})
	a.release()
	w.finish(a, b)
	if !strings.Contains(a.said(), "OFFSET_OUT_OF_RANGE") {
		t.Error("the old member has missed no block")
	}
}

func TestAMemberThatMissesBlocksOfItsOwnKeyGroupsFails(t *testing.T) {
	w := newWorld(t)
	a := w.start(nil)
	w.reads(500)
	w.cluster.Fault(kfake.Fault{Keys: []kmsg.Key{kmsg.Fetch}, Err: kerr.OffsetOutOfRange, Count: -1})
	w.feed.release(1000)
	a.fails("elements are lost")
}

// A drowsy ledger lets one writer sleep before it prepares, once it is tired.
type drowsy struct {
	*ledger
	tired atomic.Bool
	wake  chan struct{}
}

func (d *drowsy) Open(ctx context.Context, s sink.Shard) (sink.Writer[string], error) {
	w, err := d.ledger.Open(ctx, s)
	return drowsyPen{w, d}, err
}

type drowsyPen struct {
	sink.Writer[string]
	of *drowsy
}

func (p drowsyPen) Prepare(ctx context.Context) ([]byte, error) {
	if p.Writer.(*pen).lines != nil && p.of.tired.Swap(false) {
		<-p.of.wake
	}
	return p.Writer.Prepare(ctx)
}

func TestAMemberRemovesWhatItHasPreparedAfterItsHeirHasSwept(t *testing.T) {
	w := newWorld(t)
	d := &drowsy{ledger: new(ledger), wake: make(chan struct{})}
	w.build = func(p *model.Pipeline) {
		results := sums(p, w.feed)
		w.write(results)
		transforms.Write(results, d, model.Name("drowsy"))
	}
	a := w.start(mortal)
	w.reads(500)
	d.tired.Store(true)
	w.feed.release(1000)
	w.until("a writer sleeps", func() bool { return !d.tired.Load() })
	a.hold(kmsg.Heartbeat, kmsg.JoinGroup)
	w.finish(w.start(nil))
	close(d.wake)
	a.release()
	w.finish(a)
	if n := len(d.drafts); n > 0 {
		t.Errorf("%d drafts are left", n)
	}
}
