package kafka_test

import (
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"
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
