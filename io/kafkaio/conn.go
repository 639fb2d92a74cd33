package kafkaio

import (
	"bufio"
	"bytes"
	"context"
	"encoding/binary"
	"io"
	"net"
	"slices"
	"sync"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

type dial = func(ctx context.Context, network, host string) (net.Conn, error)

// enveloping returns the options of a client that gets batches in envelopes (envelope.go).
func (c Cluster) enveloping(d *depot) ([]kgo.Opt, error) {
	plain, err := c.connect() // it connects to nothing, and only tells how it would: with TLS, for example
	if err != nil {
		return nil, err
	}
	defer plain.Close()
	inner, ok := plain.OptValue(kgo.Dialer).(dial)
	if !ok { // a later version of the client; it decodes all records then
		return nil, nil
	}
	return []kgo.Opt{kgo.WithHooks(d), kgo.DialTLSConfig(nil), kgo.Dialer(func(ctx context.Context, network, host string) (net.Conn, error) {
		conn, err := inner(ctx, network, host)
		if err != nil {
			return nil, err
		}
		return newEnvelopingConn(conn, d), nil
	})}, nil
}

// An envelopingConn is a connection to a broker. It puts the batches in answers to fetches into envelopes.
//
// The invariant: all other bytes pass unchanged, and so does an answer that it does not understand or get whole.
type envelopingConn struct {
	net.Conn
	depot *depot

	mu      sync.Mutex
	fetches map[int32]int16 // the versions of those without an answer, by correlation ID
	tickets []ticket        // of the last answer, or more after a probe
	closed  bool

	// Only Read uses the rest.
	in      *bufio.Reader
	passing int64   // how many bytes of the current answer are still to pass unchanged
	answer  *answer // what comes before those, or nil
}

// An answer is that to a fetch. A connection has one only while the client reads it.
type answer struct {
	sent   []byte // by the broker
	pieces        // for the client
	read   int    // how many pieces the client has
}

var spareAnswers = sync.Pool{New: func() any { return new(answer) }}

const (
	// sizeBytes is the length of the size in front of each request and answer.
	sizeBytes = 4
	// largestRewritten limits the memory of an answer. With envelopes, an answer stays far below what the client takes.
	largestRewritten = 2 * mostFetched
)

func newEnvelopingConn(conn net.Conn, d *depot) *envelopingConn {
	return &envelopingConn{Conn: conn, depot: d, fetches: map[int32]int16{}, in: bufio.NewReader(conn)}
}

// Close discards what the client has not taken.
func (c *envelopingConn) Close() error {
	c.mu.Lock()
	c.closed = true
	c.mu.Unlock()
	c.issued(nil)
	return c.Conn.Close()
}

// issued notes the tickets of an answer. The client is done with those before, since it has asked again.
func (c *envelopingConn) issued(tickets []ticket) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.depot.probes.Load() == 0 {
		c.depot.discard(c.tickets)
		c.tickets = c.tickets[:0]
	}
	if c.tickets = append(c.tickets, tickets...); c.closed {
		c.depot.discard(c.tickets)
	}
}

// Write notes fetches. The client writes each request at once: its size, key, version and correlation ID come first.
func (c *envelopingConn) Write(p []byte) (int, error) {
	if len(p) >= 12 && int(int32At(p, 0)) == len(p)-sizeBytes && kmsg.Key(binary.BigEndian.Uint16(p[4:])) == kmsg.Fetch {
		c.mu.Lock()
		c.fetches[int32At(p, 8)] = int16(binary.BigEndian.Uint16(p[6:]))
		c.mu.Unlock()
	}
	return c.Conn.Write(p)
}

func (c *envelopingConn) Read(p []byte) (n int, err error) {
	if c.answer == nil && c.passing == 0 {
		if err := c.nextAnswer(); err != nil {
			return 0, err
		}
	}
	if c.answer == nil {
		n, err = c.in.Read(p[:min(int64(len(p)), c.passing)])
		c.passing -= int64(n)
		return n, err
	}
	a := c.answer
	for n < len(p) && a.read < len(a.list) {
		copied := copy(p[n:], a.list[a.read])
		if a.list[a.read] = a.list[a.read][copied:]; len(a.list[a.read]) == 0 {
			a.list[a.read] = nil
			a.read++
		}
		n += copied
	}
	if a.read == len(a.list) {
		c.answer = nil
		spareAnswers.Put(a)
	}
	return n, nil
}

// nextAnswer waits for an answer to begin. If it is that to a fetch, it reads it.
func (c *envelopingConn) nextAnswer() error {
	head, err := c.in.Peek(sizeBytes)
	if err != nil {
		return err
	}
	size := sizeBytes + int64(binary.BigEndian.Uint32(head))
	if size < sizeBytes+4 { // a token of SASL may be that short
		c.passing = size
		return nil
	}
	if head, err = c.in.Peek(sizeBytes + 4); err != nil {
		return err
	}
	id := int32At(head, sizeBytes)
	c.mu.Lock()
	version, fetch := c.fetches[id]
	delete(c.fetches, id)
	c.mu.Unlock()
	if !fetch || size > largestRewritten {
		c.passing = size
		return nil
	}
	a := spareAnswers.Get().(*answer)
	*a = answer{sent: slices.Grow(a.sent[:0], int(size)), pieces: pieces{list: a.list[:0], added: a.added[:0], depot: c.depot, tickets: a.tickets[:0]}}
	n, err := io.ReadFull(c.in, a.sent[:size]) // after an error, the client gets what there is, and then meets the fault itself
	a.sent, c.answer, c.passing = a.sent[:n], a, size-int64(n)
	if err != nil || !a.rewrite(version) {
		clear(a.list)
		a.list = append(a.list[:0], a.sent)
	}
	c.issued(a.tickets)
	a.depot = nil // a spare answer must not keep it
	return nil
}

// rewrite makes the pieces, with envelopes. It returns false if it does not understand what was sent.
func (a *answer) rewrite(version int16) bool {
	resp := kmsg.FetchResponse{Version: version}
	body := sizeBytes + 4
	if resp.IsFlexible() { // the header ends with its tags, and no broker sends any
		if len(a.sent) == body || a.sent[body] != 0 {
			return false
		}
		body++
	}
	if version > resp.MaxVersion() || resp.ReadFrom(a.sent[body:]) != nil {
		return false
	}
	a.list = append(a.list, nil) // for the size
	done := sizeBytes
	for _, t := range resp.Topics {
		for i := range t.Partitions {
			batches := t.Partitions[i].RecordBatches
			if len(batches) == 0 {
				continue
			}
			at := done
			for at < len(a.sent) && &a.sent[at] != &batches[0] { // they are a part of what was sent
				at++
			}
			before, ok := bytes.CutSuffix(a.sent[done:at], a.length(len(batches), resp.IsFlexible()))
			if !ok || at == len(a.sent) {
				return false
			}
			a.add(before)
			a.list = append(a.list, nil) // for their length
			slot, begin := len(a.list)-1, a.size
			a.addEnveloped(batches)
			a.list[slot] = a.length(a.size-begin, resp.IsFlexible())
			a.size += len(a.list[slot])
			done = at + len(batches)
		}
	}
	a.add(a.sent[done:])
	a.list[0] = a.length(a.size, false)
	return true
}

// length encodes the length of n bytes. Flexible versions of the protocol have a compact form.
func (a *answer) length(n int, compact bool) []byte {
	begin := len(a.added)
	if compact {
		a.added = binary.AppendUvarint(a.added, uint64(n)+1)
	} else {
		a.added = binary.BigEndian.AppendUint32(a.added, uint32(n))
	}
	return a.added[begin:]
}
