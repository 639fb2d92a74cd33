package kafka_test

import (
	"context"
	"sync"
	"testing"

	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/runners"
	"github.com/millrace/millrace/transforms"
)

// This file tests that a key group which is slow to move does not hold up the others.

func TestSourcesGoOnWhileOtherKeyGroupsAreRestored(t *testing.T) {
	w := heavyWorld(t)
	a := w.start(nil)
	a.has(groups)
	release := w.holdFetches("app-state")
	b := w.start(nil)
	a.has(groups / 2)
	w.until("the other member restores", func() bool { return len(b.about().KeyGroups) == groups/2 })
	w.feed.release(500) // many windows of blocks
	a.hasRead(500, 1)
	release()
	w.finishAs(heavy, a, b)
}

func TestKeyGroupsThatLeaveGoOnWhileOneOfThemIsBusy(t *testing.T) {
	w := newWorld(t)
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
	for n := int64(510); n < 560; n += 10 { // each takes a step
		w.feed.release(n)
		m.hasRead(n, 1)
	}
	close(free)
	if _, err := m.wait(); err != runners.ErrStopped {
		t.Fatal(err)
	}
	w.finish(w.start(nil))
}
