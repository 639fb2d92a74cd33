package natsio

import (
	"cmp"
	"fmt"
	"strconv"
	"strings"

	"github.com/nats-io/nats.go"
)

// pull passes a pull consumer's messages to receive, until the subscription ends. nextSubject is the consumer's
// CONSUMER.MSG.NEXT subject. Errors are passed to fail.
//
// The client's Consume method does not suffice, because it mistakes a stored message with a Status header and no body
// for a status report of the server. Only stored messages have a reply subject.
func pull(conn *nats.Conn, nextSubject string, receive func(*nats.Msg), fail func(error)) (*nats.Subscription, error) {
	replyTo, window := conn.NewInbox(), max(4<<20, 2*int(conn.MaxPayload()))
	request := func(bytes int) {
		if err := conn.PublishRequest(nextSubject, replyTo, fmt.Appendf(nil, `{"batch":1000000,"max_bytes":%d,"expires":30000000000}`, bytes)); err != nil {
			fail(err)
		}
	}
	pending := window // bytes that were requested, and have neither arrived nor been returned by a status report
	sub, err := conn.Subscribe(replyTo, func(m *nats.Msg) {
		if m.Reply != "" {
			receive(m)
			pending -= m.Size()
		} else if status, text := m.Header.Get("Status"), m.Header.Get("Description"); status == "408" || strings.Contains(text, "Exceeds MaxBytes") {
			unused, _ := strconv.Atoi(m.Header.Get("Nats-Pending-Bytes"))
			pending -= cmp.Or(unused, pending)
		} else {
			fail(fmt.Errorf("the server ended the consumer's request with status %s", strings.TrimSpace(status+" "+text)))
			return
		}
		if pending < window/2 { // strictly, so that two rejected halves merge into one full request
			request(window - max(pending, 0))
			pending = window
		}
	})
	if err == nil {
		sub.SetClosedHandler(func(string) { fail(nats.ErrConnectionClosed) })
		request(window)
	}
	return sub, err
}
