package scheduler

import (
	"slices"

	"github.com/millrace/millrace/internal/engine"
)

// A mailbox is a task's FIFO queue of messages. It is owned by the scheduler.
//
// One step may fill it far beyond its limit, for example when a window with a million keys fires, so taking messages
// must not shift the remaining ones.
type mailbox struct {
	messages []engine.Message
	head     int // the number of messages already taken and cleared
	// load is the number of queued messages that have more than a watermark. Only they can fill the mailbox, because
	// every sender sends its watermarks to all tasks. Those that arrive during one slow call would otherwise block the
	// whole upstream stage, and leave the other receivers idle.
	load int
}

func isOnlyWatermark(x *engine.Message) bool {
	return x.Batch == nil && x.Barrier == 0 && !x.End && !x.Idle
}

func loadOf(messages ...engine.Message) (n int) {
	for i := range messages {
		if !isOnlyWatermark(&messages[i]) {
			n++
		}
	}
	return n
}

// mergeWatermark advances the last queued message of x's channel to x, if both are only watermarks. That bounds the
// number of watermarks in the mailbox. It reports whether it has merged x.
func (m *mailbox) mergeWatermark(x engine.Message) bool {
	if !isOnlyWatermark(&x) {
		return false
	}
	for i := len(m.messages) - 1; i >= m.head; i-- {
		queued := &m.messages[i]
		if queued.Channel != x.Channel {
			continue
		}
		if !isOnlyWatermark(queued) || queued.Loaded != x.Loaded {
			return false
		}
		queued.Watermark = max(queued.Watermark, x.Watermark)
		queued.Last = x.Last // which includes the sender's earlier values
		return true
	}
	return false
}

func (m *mailbox) len() int { return len(m.messages) - m.head }

func (m *mailbox) elementCount() (n int64) {
	for _, x := range m.messages[m.head:] {
		n += int64(x.Rows)
	}
	return n
}

func (m *mailbox) put(x engine.Message) {
	if len(m.messages) == cap(m.messages) && m.head > len(m.messages)/2 {
		n := copy(m.messages, m.messages[m.head:])
		clear(m.messages[n:])
		m.messages, m.head = m.messages[:n], 0
	}
	m.messages = append(m.messages, x)
	m.load += loadOf(x)
}

// take moves the first n messages to the end of dst.
func (m *mailbox) take(dst []engine.Message, n int) []engine.Message {
	first := m.messages[m.head : m.head+n]
	dst = append(dst, first...)
	m.load -= loadOf(first...)
	clear(first)
	if m.head += n; m.len() == 0 {
		m.messages, m.head = m.messages[:0], 0
	}
	return dst
}

// putBack prepends list to the queue.
func (m *mailbox) putBack(list []engine.Message) {
	m.load += loadOf(list...)
	if m.head < len(list) {
		m.messages = slices.Insert(m.messages, m.head, list...)
		return
	}
	m.head -= len(list)
	copy(m.messages[m.head:], list)
}
