package kafka

import (
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

func TestSourcesPauseUntilAWindowOfBlocksIsTaken(t *testing.T) {
	var f flow
	f.begin(1, time.Second)
	var at time.Time
	want := func(when string, open bool, share int) {
		t.Helper()
		if f.open() != open || f.share() != share {
			t.Errorf("%s: open is %v, and the share %d; want %v and %d", when, f.open(), f.share(), open, share)
		}
	}
	send := func(offset int64, windows int) {
		f.sent([]*kgo.Record{{Offset: offset}}, []int{windows * leastWindow}, at)
	}
	send(10, 1)
	f.take(0, 10, at)
	want("one block is left", false, leastWindow)
	f.take(0, 11, at)
	want("all was taken soon", true, 4*leastWindow)
	send(20, 4)
	f.take(0, 21, at.Add(time.Minute))
	want("all was taken late", true, 2*leastWindow)
	f.take(0, 31, at)
	send(30, 2)
	want("the answer came first", true, 2*leastWindow)
	send(40, 2)
	f.forget()
	want("the answer goes to another member", true, 2*leastWindow)
}
