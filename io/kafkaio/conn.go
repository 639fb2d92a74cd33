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
	baseClient, err := c.newLazyClient() // never connects; only supplies the configured dialer, including TLS
	if err != nil {
		return nil, err
	}
	defer baseClient.Close()
	inner, ok := baseClient.OptValue(kgo.Dialer).(dialFunc)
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

	mu               sync.Mutex
	fetchAPIVersions map[int32]int16 // API versions of in-flight fetches, by correlation ID
	storedBatchIDs   []storedBatchID // batches stored for the last response; also for earlier ones during a probe (tail.go)
	closed           bool

	// The remaining fields are used only by Read.
	in               *bufio.Reader
	passthroughBytes int64          // bytes of the current response still to pass through unchanged
	response         *fetchResponse // buffered response to deliver before the pass-through bytes, or nil
}

// A fetchResponse is a buffered response to a fetch request. A connection keeps the buffer only while the client is
// reading the response.
type fetchResponse struct {
	originalBytes []byte // as sent by the broker
	byteSlices           // as rewritten for the client
	slicesRead    int    // number of slices that the client has read
}

var responsePool = sync.Pool{New: func() any { return new(fetchResponse) }}

const (
	// sizePrefixBytes is the length of the size prefix of each request and response.
	sizePrefixBytes = 4
	// maxRewrittenBytes limits the memory used by one response. A rewritten response stays far below the client's
	// size limit.
	maxRewrittenBytes = 2 * maxFetchBytes
)

func newEnvelopingConn(conn net.Conn, d *batchStore) *envelopingConn {
	return &envelopingConn{Conn: conn, store: d, fetchAPIVersions: map[int32]int16{}, in: bufio.NewReader(conn)}
}

// Close discards the batches that the client has not claimed.
func (c *envelopingConn) Close() error {
	c.mu.Lock()
	c.closed = true
	c.mu.Unlock()
	c.recordStoredBatchIDs(nil)
	return c.Conn.Close()
}

// recordStoredBatchIDs replaces the tracked batch IDs with those of the latest fetch response. It discards the earlier
// batches, which is safe because the client processes a response before it fetches again.
func (c *envelopingConn) recordStoredBatchIDs(tickets []storedBatchID) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.store.probeFetchesInFlight.Load() == 0 {
		c.store.discard(c.storedBatchIDs)
		c.storedBatchIDs = c.storedBatchIDs[:0]
	}
	if c.storedBatchIDs = append(c.storedBatchIDs, tickets...); c.closed {
		c.store.discard(c.storedBatchIDs)
	}
}

// Write records fetch requests. The client writes each request in one call, starting with its size, key, version and
// correlation ID.
func (c *envelopingConn) Write(p []byte) (int, error) {
	if len(p) >= 12 && int(int32At(p, 0)) == len(p)-sizePrefixBytes && kmsg.Key(binary.BigEndian.Uint16(p[4:])) == kmsg.Fetch {
		c.mu.Lock()
		c.fetchAPIVersions[int32At(p, 8)] = int16(binary.BigEndian.Uint16(p[6:]))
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
	for n < len(p) && a.slicesRead < len(a.list) {
		copied := copy(p[n:], a.list[a.slicesRead])
		if a.list[a.slicesRead] = a.list[a.slicesRead][copied:]; len(a.list[a.slicesRead]) == 0 {
			a.list[a.slicesRead] = nil
			a.slicesRead++
		}
		n += copied
	}
	if a.slicesRead == len(a.list) {
		c.response = nil
		responsePool.Put(a)
	}
	return n, nil
}

// nextResponse waits for the start of a response. If it is a fetch response, nextResponse buffers and rewrites it.
func (c *envelopingConn) nextResponse() error {
	head, err := c.in.Peek(sizePrefixBytes)
	if err != nil {
		return err
	}
	size := sizePrefixBytes + int64(binary.BigEndian.Uint32(head))
	if size < sizePrefixBytes+4 { // a SASL token may be this short
		c.passthroughBytes = size
		return nil
	}
	if head, err = c.in.Peek(sizePrefixBytes + 4); err != nil {
		return err
	}
	id := int32At(head, sizePrefixBytes)
	c.mu.Lock()
	version, fetch := c.fetchAPIVersions[id]
	delete(c.fetchAPIVersions, id)
	c.mu.Unlock()
	if !fetch || size > maxRewrittenBytes {
		c.passthroughBytes = size
		return nil
	}
	a := responsePool.Get().(*fetchResponse)
	*a = fetchResponse{originalBytes: slices.Grow(a.originalBytes[:0], int(size)), byteSlices: byteSlices{list: a.list[:0], insertedBytes: a.insertedBytes[:0], store: c.store, storedBatchIDs: a.storedBatchIDs[:0]}}
	n, err := io.ReadFull(c.in, a.originalBytes[:size]) // on error, the client reads the partial response and then hits the error itself
	a.originalBytes, c.response, c.passthroughBytes = a.originalBytes[:n], a, size-int64(n)
	if err != nil || !a.wrapBatches(version) {
		clear(a.list)
		a.list = append(a.list[:0], a.originalBytes)
	}
	c.recordStoredBatchIDs(a.storedBatchIDs)
	a.store = nil // a pooled response must not retain the store
	return nil
}

// wrapBatches rewrites the fetch response, replacing suitable record batches with envelopes.
// It returns false if the response cannot be parsed.
func (a *fetchResponse) wrapBatches(version int16) bool {
	resp := kmsg.FetchResponse{Version: version}
	body := sizePrefixBytes + 4
	if resp.IsFlexible() { // the header ends with tagged fields, which no broker sends
		if len(a.originalBytes) == body || a.originalBytes[body] != 0 {
			return false
		}
		body++
	}
	if version > resp.MaxVersion() || resp.ReadFrom(a.originalBytes[body:]) != nil {
		return false
	}
	a.list = append(a.list, nil) // placeholder for the size
	done := sizePrefixBytes
	for _, t := range resp.Topics {
		for i := range t.Partitions {
			batches := t.Partitions[i].RecordBatches
			if len(batches) == 0 {
				continue
			}
			at := done
			for at < len(a.originalBytes) && &a.originalBytes[at] != &batches[0] { // batches aliases a.originalBytes
				at++
			}
			before, ok := bytes.CutSuffix(a.originalBytes[done:at], a.lengthPrefix(len(batches), resp.IsFlexible()))
			if !ok || at == len(a.originalBytes) {
				return false
			}
			a.add(before)
			a.list = append(a.list, nil) // placeholder for the length of the batches
			slot, begin := len(a.list)-1, a.totalBytes
			a.addPartitionBatches(batches)
			a.list[slot] = a.lengthPrefix(a.totalBytes-begin, resp.IsFlexible())
			a.totalBytes += len(a.list[slot])
			done = at + len(batches)
		}
	}
	a.add(a.originalBytes[done:])
	a.list[0] = a.lengthPrefix(a.totalBytes, false)
	return true
}

// lengthPrefix encodes the length prefix for n bytes. Flexible protocol versions use the compact encoding.
func (a *fetchResponse) lengthPrefix(n int, compact bool) []byte {
	begin := len(a.insertedBytes)
	if compact {
		a.insertedBytes = binary.AppendUvarint(a.insertedBytes, uint64(n)+1)
	} else {
		a.insertedBytes = binary.BigEndian.AppendUint32(a.insertedBytes, uint32(n))
	}
	return a.insertedBytes[begin:]
}
