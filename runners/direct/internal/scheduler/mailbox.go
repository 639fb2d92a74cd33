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
}

// take moves the first n messages to the end of dst.
func (m *mailbox) take(dst []engine.Message, n int) []engine.Message {
	first := m.messages[m.head : m.head+n]
	dst = append(dst, first...)
	clear(first)
	if m.head += n; m.len() == 0 {
		m.messages, m.head = m.messages[:0], 0
	}
	return dst
}

// putBack prepends list to the queue.
func (m *mailbox) putBack(list []engine.Message) {
	if m.head < len(list) {
		m.messages = slices.Insert(m.messages, m.head, list...)
		return
	}
	m.head -= len(list)
	copy(m.messages[m.head:], list)
}
