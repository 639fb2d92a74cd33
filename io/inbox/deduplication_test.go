package inbox_test

import (
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/millrace/millrace/io/inbox"
	"github.com/millrace/millrace/io/message"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/source"
	"github.com/millrace/millrace/runners/direct"
)

// A clockedInbox is an attached inbox with a fake clock and an open reader.
type clockedInbox struct {
	*testing.T
	*inbox.Inbox
	now    time.Time
	reader source.Reader[message.Message]
}

func newClockedInbox(t *testing.T, o inbox.Options) *clockedInbox {
	c := &clockedInbox{T: t, Inbox: inbox.New(o, inbox.Receiver{}), now: time.Date(2024, 2, 29, 12, 0, 0, 0, time.UTC)}
	c.SetClock(func() time.Time { return c.now })
	attach(t, c.Inbox)
	splits, err := c.Splits(t.Context(), 1)
	must(t, err)
	c.open(splits[0])
	return c
}

func (c *clockedInbox) open(s source.Split) {
	r, err := c.Open(c.Context(), s)
	must(c.T, err)
	c.Cleanup(func() { r.Close() })
	c.reader = r
}

// sendAt appends the words at the given time, and returns how many messages the reader then emits.
func (c *clockedInbox) sendAt(at time.Time, words string) int {
	c.now = at
	must(c.T, c.Append(c.Context(), messages(words)...))
	return c.read()
}

// read reads to the end of the log, and returns the number of messages.
func (c *clockedInbox) read() (n int) {
	for {
		status, err := c.reader.Read(c.Context(), 1000, func(*message.Message, model.Timestamp) { n++ })
		if must(c.T, err); status.ResumeAfter > 0 {
			return n
		}
	}
}

func TestWorkersWithDifferentClocksDoNotExpireIDs(t *testing.T) {
	for _, skew := range []time.Duration{time.Second, 3 * time.Minute} {
		c := newClockedInbox(t, inbox.Options{Name: "words"})
		start := c.now
		c.sendAt(start, "a")
		for i := range 2000 {
			c.sendAt(start.Add(time.Duration(i)*time.Millisecond+time.Duration(i%3)*skew), fmt.Sprint(i))
		}
		if c.sendAt(start.Add(2*time.Second), "a") != 0 {
			t.Errorf("with clocks %v apart, a retry after two seconds was processed", skew)
		}
	}
}

func TestIDsExpireAfterAClockIsSetBack(t *testing.T) {
	c := newClockedInbox(t, inbox.Options{Name: "words"})
	start := c.now
	c.sendAt(start.AddDate(1, 0, 0), "a")
	for i := range 25 {
		c.sendAt(start.Add(time.Duration(i)*time.Minute), fmt.Sprint(i))
	}
	if c.sendAt(c.now, "a") != 1 {
		t.Error("the ID is still remembered")
	}
}

func TestAReusedIDIsRejectedAfterARestart(t *testing.T) {
	s, c := newService(t), direct.Checkpoints{Dir: t.TempDir()}
	s.receiver.RejectReusedIDs = true
	j := s.start(c)
	j.send("a")
	j.commits("a")
	j.crash()
	j = s.start(c)
	j.send("a b")
	j.commits("a b")
	j.crash()
	j = s.start(c)
	j.send("c")
	j.commits("a b c")
	if err := j.in.Append(t.Context(), message.Message{ID: "a", Data: []byte("other")}); !errors.Is(err, inbox.ErrReusedID) {
		t.Errorf("got %v", err)
	}
}

func TestAQueuesMessageWithAReusedIDIsProcessedOnce(t *testing.T) {
	s, c := newService(t), direct.Checkpoints{Dir: t.TempDir()}
	reused := message.Message{ID: "a", Data: []byte("other")}
	j := s.start(c)
	j.send("a")
	must(t, j.in.Append(t.Context(), reused))
	j.commits("a other")
	j.crash()

	j = s.start(c)
	j.send("a")
	must(t, j.in.Append(t.Context(), reused))
	j.send("z")
	j.commits("a other z")
}
