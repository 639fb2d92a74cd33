package kafka

import (
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

func TestSourcesPauseUntilAWindowOfBlocksIsTaken(t *testing.T) {
	var f flowController
	f.initWindows(1, time.Second, maxFlowWindowBytes)
	var at time.Time
	want := func(when string, open bool, share int) {
		t.Helper()
		if f.canRead() != open || f.bytesPerKeyGroup() != share {
			t.Errorf("%s: open is %v, and the share %d; want %v and %d", when, f.canRead(), f.bytesPerKeyGroup(), open, share)
		}
	}
	send := func(offset int64, windows int) {
		f.recordSent([]*kgo.Record{{Offset: offset}}, []int{windows * minFlowWindowBytes}, at)
	}
	send(10, 1)
	f.acknowledge(0, 10, at)
	want("one block is left", false, minFlowWindowBytes)
	f.acknowledge(0, 11, at)
	want("all was taken soon", true, 4*minFlowWindowBytes)
	send(20, 4)
	f.acknowledge(0, 21, at.Add(time.Minute))
	want("all was taken late", true, 2*minFlowWindowBytes)
	f.acknowledge(0, 31, at)
	send(30, 2)
	want("the answer came first", true, 2*minFlowWindowBytes)
	send(40, 2)
	f.reset()
	want("the answer goes to another member", true, 2*minFlowWindowBytes)
}

func TestAKeyGroupThatMovesGetsCreditUntilItHasCaughtUp(t *testing.T) {
	var f flowController
	f.initWindows(2, time.Second, maxFlowWindowBytes)
	at, next, taken := time.Unix(0, 0), int64(0), int64(0)
	fill := func() (windows int) { // sends to key group 0 until its credit runs out
		for ; f.canRead(); windows, next = windows+1, next+1 {
			f.recordSent([]*kgo.Record{{Offset: next}, nil}, []int{minFlowWindowBytes, 0}, at)
		}
		return windows
	}
	takeLate := func(windows int64) {
		at, taken = at.Add(time.Minute), taken+windows
		f.acknowledge(0, taken, at)
	}
	want := func(when string, windows int) {
		t.Helper()
		if got := fill(); got != windows {
			t.Fatalf("%s, sources send %d windows, not %d", when, got, windows)
		}
	}
	want("at first", 1)
	if at = at.Add(time.Second); !f.recordMovedGroups([]int{0, -1, 2}, at) {
		t.Error("the move wakes no source")
	}
	want("when the key group has moved", handoverCreditWindows)
	takeLate(1)
	want("after the last word of its old owner", 1)
	takeLate(1)
	want("when its new owner begins", 1)
	sent := 0
	for range 2 * handoverCreditWindows {
		takeLate(1)
		sent += fill()
	}
	if sent != handoverCreditWindows || next-taken != 1 {
		t.Errorf("while it has taken %d windows, sources have sent %d, and %d still wait", 2*handoverCreditWindows, sent, next-taken)
	}
	takeLate(1)
	want("when it has caught up", 1)

	f.recordSent([]*kgo.Record{nil, {}}, []int{0, maxFlowWindowBytes}, at)
	f.acknowledge(1, 1, at)
	f.recordMovedGroups([]int{0}, at)
	want("if it is slow, and others are quick", handoverCreditWindows)
	f.inFlight[0] = inFlightBlocks{windowBytes: minFlowWindowBytes}
	f.recordMovedGroups([]int{0}, at)
	want("if only the others are known, and quick", 1+maxHandoverCreditBytes/minFlowWindowBytes)
}
