package inbox_test

import (
	"errors"
	"testing"
	"time"

	"github.com/millrace/millrace/io/inbox"
	"github.com/millrace/millrace/model/source"
)

// untilCaughtUp advances the clock until the reader is caught up, by at most limit, and returns the time that passed.
func (c *clockedInbox) untilCaughtUp(limit time.Duration) (d time.Duration) {
	for ; d < limit; d, c.now = d+time.Second, c.now.Add(time.Second) {
		c.read()
		if _, known := c.reader.(source.CaughtUp).CaughtUp(); known {
			break
		}
	}
	return d
}

func TestTheWatermarkDoesNotFollowTheClockWhileSendersAreRefused(t *testing.T) {
	c := newClockedInbox(t, inbox.Options{Name: "words", MaxBytes: 1})
	c.sendAt(c.now, "a")
	if d := c.untilCaughtUp(time.Minute); d != 0 {
		t.Errorf("before any refusal, the reader caught up after %v", d)
	}
	if err := c.TryAppend(t.Context(), "", messages("b")); !errors.Is(err, inbox.ErrFull) {
		t.Fatalf("got %v, want ErrFull", err)
	}
	if d := c.untilCaughtUp(time.Minute); d != time.Minute {
		t.Errorf("while the inbox is full, the reader caught up after %v", d)
	}
	a, _ := source.As[source.Acknowledging](c.Inbox)
	must(t, a.Acknowledge(t.Context(), []source.Split{c.reader.Position()}))
	if d := c.untilCaughtUp(time.Hour); d != 4*time.Second {
		t.Errorf("a second after the inbox was last full, the reader caught up after %v", d)
	}
}

func TestTheWatermarkWaitsForRetriesAfterARestart(t *testing.T) {
	c := newClockedInbox(t, inbox.Options{Name: "words"})
	c.sendAt(c.now, "a")
	c.open(c.reader.Position())
	if d := c.untilCaughtUp(time.Minute); d != 5*time.Second {
		t.Errorf("the reader caught up after %v", d)
	}
}
