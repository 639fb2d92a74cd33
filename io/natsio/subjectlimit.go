package natsio

import (
	"fmt"
	"strings"
	"sync/atomic"

	"github.com/nats-io/nats.go"

	"github.com/millrace/millrace/io/internal/broker"
)

// This file recognizes a subject that exceeds max_control_line. A server does not report that limit, and closes the
// connection if it is exceeded, which would look like an endless outage.

// safeSubjectBytes is below any practical limit. The default is 4,096.
const safeSubjectBytes = 512

// A subjectLimit asks the server about long subjects, so that one that is too long never enters a checkpoint.
type subjectLimit struct {
	server        Server
	acceptedBytes atomic.Int64 // the length of a subject that the server has not refused
}

// check rejects a subject that is known to be too long. An unreachable server is left for the commit to report.
func (l *subjectLimit) check(subject string) error {
	if int64(len(subject)) <= max(safeSubjectBytes, l.acceptedBytes.Load()) {
		return nil
	}
	if js, err := l.server.connect(); err == nil {
		conn := js.Conn()
		defer conn.Close()

		// A subscription has no effect, and its control line is shorter than that of a message.
		_, _ = conn.SubscribeSync(subject)
		if conn.FlushTimeout(requestTimeout) != nil && hasExceededControlLine(conn) {
			return longSubjectError(subject)
		}
	}
	l.acceptedBytes.Store(int64(len(subject)))
	return nil
}

// hasExceededControlLine reports whether the server has closed conn for that reason. The protocol has no error codes.
func hasExceededControlLine(conn *nats.Conn) bool {
	err := conn.LastError()
	return err != nil && strings.Contains(strings.ToLower(err.Error()), "maximum control line exceeded")
}

func longSubjectError(subject string) error {
	return fmt.Errorf("the subject %.100q has %d bytes, which exceeds the server's max_control_line; shorten the subject or raise max_control_line", subject, len(subject))
}

// rejectLongestSubject returns the error after one of the messages has exceeded the limit. It reconnects, so that the
// others can be published.
func (p *publisher) rejectLongestSubject(messages []broker.OutgoingMessage) error {
	js, err := p.server.connect()
	if err != nil {
		return err
	}
	p.Close()
	p.js = js

	longest := 0
	for i, m := range messages {
		if len(m.Route) > len(messages[longest].Route) {
			longest = i
		}
	}
	return broker.RejectedError{Index: longest, Err: longSubjectError(messages[longest].Route)}
}
