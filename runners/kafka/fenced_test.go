package kafka_test

import (
	"context"
	"errors"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/testutil/thorough"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/sink"
	"github.com/millrace/millrace/runners/kafka/internal/keygroup"
	"github.com/millrace/millrace/transforms"
)

// asksTheGroup waits until m, whose heartbeats are blocked, checks its group membership. The worker then receives the
// given error, or the broker's real response if answer is nil.
func (m *member) asksTheGroup(answer *kerr.Error) {
	m.w.t.Helper()
	m.w.until("the member asks whether it still is one", func() bool {
		m.mu.Lock()
		defer m.mu.Unlock()
		return m.hits[kmsg.Heartbeat] > 1
	})
	if name := m.about().Name; answer != nil {
		m.w.cluster.Fault(kfake.Fault{Keys: []kmsg.Key{kmsg.Heartbeat}, Err: answer, Count: -1, When: func(r kmsg.Request) bool {
			return strings.HasPrefix(r.(*kmsg.HeartbeatRequest).MemberID, name)
		}})
	}
	m.release()
}

func TestResumedWorkerRejoinsIfItsSuccessorDeletedBlocks(t *testing.T) {
	for said, answer := range map[string]*kerr.Error{"evicted this worker": nil, "REBALANCE_IN_PROGRESS": kerr.RebalanceInProgress, "UNKNOWN_SERVER_ERROR": kerr.UnknownServerError} {
		t.Run(said, func(t *testing.T) {
			w := newKafkaTestEnv(t)
			a := w.start(withShortSessionTimeout)
			w.reads(500)
			a.hold(kmsg.Heartbeat, kmsg.JoinGroup, kmsg.Fetch, kmsg.Produce)
			b := w.start(withShortSessionTimeout)
			b.has(groups)
			end := w.cluster.PartitionInfo("app-blocks", 0).HighWatermark
			w.reads(1500)
			w.until("the heir deletes blocks", func() bool { return w.cluster.PartitionInfo("app-blocks", 0).LogStartOffset > end })
			a.release(kmsg.Fetch)
			a.asksTheGroup(answer)
			w.finish(a, b)
			if log := a.said(); !strings.Contains(log, "OFFSET_OUT_OF_RANGE") || !strings.Contains(log, said) {
				t.Error("the old worker missed no block, or received a different response")
			}
		})
	}
}

func TestWorkerFailsOnTheSecondCheckIfBlocksWereDeleted(t *testing.T) {
	w := newKafkaTestEnv(t)
	a := w.start(nil)
	w.reads(500)
	a.hold(kmsg.Fetch)
	a.waitsWith(kmsg.Fetch)
	for _, n := range []int64{750, 1000} { // send twice, because a fetch already at the broker may still return the first blocks
		end := w.cluster.PartitionInfo("app-blocks", 0).HighWatermark
		w.feed.release(n)
		w.until("more blocks are sent", func() bool { return w.cluster.PartitionInfo("app-blocks", 0).LastStableOffset > end })
	}
	w.must(w.cluster.DeleteRecords("app-blocks", 0, w.cluster.PartitionInfo("app-blocks", 0).LastStableOffset))
	a.release()
	a.fails("elements are lost")
	if !strings.Contains(a.said(), "and rejoins") {
		t.Error("the worker did not rejoin to check again")
	}
}

// A client without metadata for the topic lists its offsets first, and silently resets a deleted start offset to the
// start of the log.
func TestBlocksThatWereDeletedBeforeARestartAreNotSkipped(t *testing.T) {
	w := newKafkaTestEnv(t)
	a := w.start(nil)
	w.reads(500)
	a.hold(kmsg.Fetch)
	a.waitsWith(kmsg.Fetch)
	w.feed.release(1000)
	a.hasRead(1000, 3)
	a.Stop()
	w.until("the member has given up its key groups", func() bool { return len(a.about().KeyGroups) == 0 })
	a.release()
	a.stop()
	for g := range int32(groups) {
		w.must(w.cluster.DeleteRecords("app-blocks", g, w.cluster.PartitionInfo("app-blocks", g).LastStableOffset))
	}
	w.feed.release(w.feed.each)
	var restoring atomic.Bool
	state := w.cluster.TopicInfo("app-state").TopicID
	w.cluster.Fault(kfake.Fault{Keys: []kmsg.Key{kmsg.Fetch}, TopLevel: true, Count: -1, Observe: true, When: func(r kmsg.Request) bool {
		restoring.CompareAndSwap(false, slices.ContainsFunc(r.(*kmsg.FetchRequest).Topics, func(t kmsg.FetchRequestTopic) bool { return t.TopicID == state }))
		return false
	}})
	w.cluster.Fault(kfake.Fault{Keys: []kmsg.Key{kmsg.Metadata}, Topic: "app-blocks", Err: kerr.LeaderNotAvailable, Count: 4, When: func(kmsg.Request) bool { return restoring.Load() }})
	w.start(nil).fails("elements are lost")
}

// forgetful is a sink that fails once with a permanent error, as if a required file were missing.
type forgetful struct {
	*ledger
	forgets atomic.Bool
}

func (f *forgetful) Open(ctx context.Context, s sink.Shard) (sink.Writer[string], error) {
	if f.forgets.Swap(false) {
		return nil, keygroup.MarkPermanent(errors.New("the file is gone"))
	}
	return f.ledger.Open(ctx, s)
}

func TestWorkerWithUnknownMembershipRejoins(t *testing.T) {
	w := newKafkaTestEnv(t)
	f := &forgetful{ledger: new(ledger)}
	w.build = func(p *model.Pipeline) {
		results := sums(p, w.feed)
		w.write(results)
		transforms.Write(results, f, model.Name("forgetful"))
	}
	a := w.start(nil)
	w.reads(500)
	a.hold(kmsg.Heartbeat)
	a.waitsWith(kmsg.Heartbeat)
	f.forgets.Store(true)
	w.feed.release(1000)
	a.asksTheGroup(kerr.UnknownServerError)
	w.finish(a)
	if !strings.Contains(a.said(), "the file is gone") {
		t.Error("the log lacks the error")
	}
}

func TestAMemberThatMissesBlocksOfItsOwnKeyGroupsFails(t *testing.T) {
	w := newKafkaTestEnv(t)
	a := w.start(nil)
	w.reads(500)
	w.cluster.Fault(kfake.Fault{Keys: []kmsg.Key{kmsg.Fetch}, Topic: "app-blocks", Err: kerr.OffsetOutOfRange, Count: -1})
	w.feed.release(1000)
	a.fails("elements are lost")
}

// drowsy is a sink that, once tired is set, blocks one writer in Prepare until the wake channel is signaled.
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
	if p.Writer.(*testSinkWriter).lines != nil && p.of.tired.Swap(false) {
		<-p.of.wake
	}
	return p.Writer.Prepare(ctx)
}

func TestWorkerRemovesOutputPreparedAfterItsSuccessorSwept(t *testing.T) {
	thorough.SkipUnlessFull(t, "it waits for session timeouts")
	w := newKafkaTestEnv(t)
	d := &drowsy{ledger: new(ledger), wake: make(chan struct{})}
	w.build = func(p *model.Pipeline) {
		results := sums(p, w.feed)
		w.write(results)
		transforms.Write(results, d, model.Name("drowsy"))
	}
	a := w.start(withShortSessionTimeout)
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
