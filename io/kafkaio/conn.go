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

type dialFunc = func(ctx context.Context, network, host string) (net.Conn, error)

// envelopeOptions returns the client options that wrap fetched batches in envelopes (envelope.go).
func (c Cluster) envelopeOptions(d *batchStore) ([]kgo.Opt, error) {
	plain, err := c.newLazyClient() // never connects; only supplies the configured dialer, including TLS
	if err != nil {
		return nil, err
	}
	defer plain.Close()
	inner, ok := plain.OptValue(kgo.Dialer).(dialFunc)
	if !ok { // unknown client version; let the client decode all records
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

// An envelopingConn is a broker connection that wraps the batches of fetch responses in envelopes.
//
// Invariant: all other bytes pass through unchanged, as does any response that is truncated or cannot be parsed.
type envelopingConn struct {
	net.Conn
	store *batchStore

	mu      sync.Mutex
	fetches map[int32]int16 // API versions of in-flight fetches, by correlation ID
	tickets []storedBatchID // batches stored for the last response; also for earlier ones during a probe (tail.go)
	closed  bool

	// The remaining fields are used only by Read.
	in               *bufio.Reader
	passthroughBytes int64          // bytes of the current response still to pass through unchanged
	response         *fetchResponse // buffered response to deliver before the pass-through bytes, or nil
}

// A fetchResponse is a buffered response to a fetch request. A connection keeps the buffer only while the client is
// reading the response.
type fetchResponse struct {
	sent       []byte // as sent by the broker
	byteSlices        // as rewritten for the client
	read       int    // number of slices that the client has read
}

var responsePool = sync.Pool{New: func() any { return new(fetchResponse) }}

const (
	// sizeBytes is the length of the size prefix of each request and response.
	sizeBytes = 4
	// maxRewrittenBytes limits the memory used by one response. A rewritten response stays far below the client's
	// size limit.
	maxRewrittenBytes = 2 * maxFetchBytes
)

func newEnvelopingConn(conn net.Conn, d *batchStore) *envelopingConn {
	return &envelopingConn{Conn: conn, store: d, fetches: map[int32]int16{}, in: bufio.NewReader(conn)}
}

// Close discards the batches that the client has not claimed.
func (c *envelopingConn) Close() error {
	c.mu.Lock()
	c.closed = true
	c.mu.Unlock()
	c.recordStoredBatchIDs(nil)
	return c.Conn.Close()
}

// recordStoredBatchIDs records the IDs of the batches stored for a new fetch response. It discards the batches of
// earlier responses, because the client fetches again only after it has processed them.
func (c *envelopingConn) recordStoredBatchIDs(tickets []storedBatchID) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.store.probes.Load() == 0 {
		c.store.discard(c.tickets)
		c.tickets = c.tickets[:0]
	}
	if c.tickets = append(c.tickets, tickets...); c.closed {
		c.store.discard(c.tickets)
	}
}

// Write records fetch requests. The client writes each request in one call, starting with its size, key, version and
// correlation ID.
func (c *envelopingConn) Write(p []byte) (int, error) {
	if len(p) >= 12 && int(int32At(p, 0)) == len(p)-sizeBytes && kmsg.Key(binary.BigEndian.Uint16(p[4:])) == kmsg.Fetch {
		c.mu.Lock()
		c.fetches[int32At(p, 8)] = int16(binary.BigEndian.Uint16(p[6:]))
		c.mu.Unlock()
	}
	return c.Conn.Write(p)
}

func (c *envelopingConn) Read(p []byte) (n int, err error) {
	if c.response == nil && c.passthroughBytes == 0 {
		if err := c.nextResponse(); err != nil {
			return 0, err
		}
	}
	if c.response == nil {
		n, err = c.in.Read(p[:min(int64(len(p)), c.passthroughBytes)])
		c.passthroughBytes -= int64(n)
		return n, err
	}
	a := c.response
	for n < len(p) && a.read < len(a.list) {
		copied := copy(p[n:], a.list[a.read])
		if a.list[a.read] = a.list[a.read][copied:]; len(a.list[a.read]) == 0 {
			a.list[a.read] = nil
			a.read++
		}
		n += copied
	}
	if a.read == len(a.list) {
		c.response = nil
		responsePool.Put(a)
	}
	return n, nil
}

// nextResponse waits for the start of a response. If it is a fetch response, nextResponse buffers and rewrites it.
func (c *envelopingConn) nextResponse() error {
	head, err := c.in.Peek(sizeBytes)
	if err != nil {
		return err
	}
	size := sizeBytes + int64(binary.BigEndian.Uint32(head))
	if size < sizeBytes+4 { // a SASL token may be this short
		c.passthroughBytes = size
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
	if !fetch || size > maxRewrittenBytes {
		c.passthroughBytes = size
		return nil
	}
	a := responsePool.Get().(*fetchResponse)
	*a = fetchResponse{sent: slices.Grow(a.sent[:0], int(size)), byteSlices: byteSlices{list: a.list[:0], added: a.added[:0], store: c.store, tickets: a.tickets[:0]}}
	n, err := io.ReadFull(c.in, a.sent[:size]) // on error, the client reads the partial response and then hits the error itself
	a.sent, c.response, c.passthroughBytes = a.sent[:n], a, size-int64(n)
	if err != nil || !a.wrapBatches(version) {
		clear(a.list)
		a.list = append(a.list[:0], a.sent)
	}
	c.recordStoredBatchIDs(a.tickets)
	a.store = nil // a pooled response must not retain the store
	return nil
}

// wrapBatches rewrites the fetch response, replacing suitable record batches with envelopes.
// It returns false if the response cannot be parsed.
func (a *fetchResponse) wrapBatches(version int16) bool {
	resp := kmsg.FetchResponse{Version: version}
	body := sizeBytes + 4
	if resp.IsFlexible() { // the header ends with tagged fields, which no broker sends
		if len(a.sent) == body || a.sent[body] != 0 {
			return false
		}
		body++
	}
	if version > resp.MaxVersion() || resp.ReadFrom(a.sent[body:]) != nil {
		return false
	}
	a.list = append(a.list, nil) // placeholder for the size
	done := sizeBytes
	for _, t := range resp.Topics {
		for i := range t.Partitions {
			batches := t.Partitions[i].RecordBatches
			if len(batches) == 0 {
				continue
			}
			at := done
			for at < len(a.sent) && &a.sent[at] != &batches[0] { // batches aliases a.sent
				at++
			}
			before, ok := bytes.CutSuffix(a.sent[done:at], a.lengthPrefix(len(batches), resp.IsFlexible()))
			if !ok || at == len(a.sent) {
				return false
			}
			a.add(before)
			a.list = append(a.list, nil) // placeholder for the length of the batches
			slot, begin := len(a.list)-1, a.size
			a.addPartitionBatches(batches)
			a.list[slot] = a.lengthPrefix(a.size-begin, resp.IsFlexible())
			a.size += len(a.list[slot])
			done = at + len(batches)
		}
	}
	a.add(a.sent[done:])
	a.list[0] = a.lengthPrefix(a.size, false)
	return true
}

// lengthPrefix encodes the length prefix for n bytes. Flexible protocol versions use the compact encoding.
func (a *fetchResponse) lengthPrefix(n int, compact bool) []byte {
	begin := len(a.added)
	if compact {
		a.added = binary.AppendUvarint(a.added, uint64(n)+1)
	} else {
		a.added = binary.BigEndian.AppendUint32(a.added, uint32(n))
	}
	return a.added[begin:]
}
