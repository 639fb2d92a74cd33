package kafka_test

import (
	"context"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/testutil/thorough"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/runners"
	"github.com/millrace/millrace/transforms"
)

// This file tests that a key group which is slow to move does not hold up the others.

func TestSourcesContinueWhileOtherKeyGroupsAreRestored(t *testing.T) {
	w := newLargeStateEnv(t)
	a := w.start(nil)
	a.has(groups)
	release := w.holdFetches("app-state")
	b := w.start(nil)
	a.has(groups / 2)
	w.until("the other member restores", func() bool { return len(b.about().KeyGroups) == groups/2 })
	for n := int64(50); n <= 400; n += 50 { // in total, these blocks fill the flow control window many times
		w.feed.release(n)
		a.hasRead(n, 1)
	}
	release()
	w.finishAs(largeStatePipeline, a, b)
}

func TestRevokedKeyGroupsContinueWhileOneIsBusy(t *testing.T) {
	w := newKafkaTestEnv(t)
	busy, free := make(chan struct{}), make(chan struct{})
	begin := sync.OnceFunc(func() { close(busy) })
	w.build = func(p *model.Pipeline) {
		w.write(sums(p, w.feed))
		transforms.ForEachElement(transforms.Read(p, w.feed, model.Name("again")), func(ctx context.Context, e model.Element[int64]) error {
			if e.Value != 500*splits {
				return nil
			}
			begin()
			select {
			case <-free:
			case <-ctx.Done():
			}
			return ctx.Err()
		})
	}
	m := w.start(nil)
	w.reads(500)
	w.feed.release(501)
	<-busy
	m.Stop()
	for n := int64(510); n < 560; n += 10 { // each release needs another transaction
		w.feed.release(n)
		m.hasRead(n, 1)
	}
	close(free)
	if _, err := m.wait(); err != runners.ErrStopped {
		t.Fatal(err)
	}
	w.finish(w.start(nil))
}

func TestALargeLogIsReadApartFromTheOthers(t *testing.T) {
	thorough.SkipUnlessEnabled(t, "it needs a large state")
	w := newKafkaTestEnv(t, kfake.NumBrokers(1))
	w.feed.each = 600
	large := rows(func(n int64) rowV2 {
		if n%7 == 0 { // one key
			return rowV2{strings.Repeat("x", 50_000), n}
		}
		return rowV2{N: n}
	}, func(r rowV2) int64 { return r.N }, noOpRowHook)
	w.runs(large)
	first := w.start(nil)
	w.takes(500, first)
	first.stop()

	var apart atomic.Int32
	state := w.cluster.TopicInfo("app-state").TopicID
	w.cluster.ControlKey(kmsg.Fetch.Int16(), func(req kmsg.Request) (kmsg.Response, error, bool) {
		r := req.(*kmsg.FetchRequest)
		if r.SessionEpoch == 0 && slices.ContainsFunc(r.Topics, func(t kmsg.FetchRequestTopic) bool { return t.TopicID == state && len(t.Partitions) == 1 }) {
			apart.Add(1) // session epoch 0 marks a client's first fetch
		}
		return nil, nil, false
	})
	second := w.start(nil)
	second.has(groups)
	if bytes, _ := second.restored(); apart.Load() == 0 {
		t.Errorf("no changelog was restored with a dedicated client; the changelogs total %d bytes", bytes)
	}
	w.finishAs(large, second)
}
