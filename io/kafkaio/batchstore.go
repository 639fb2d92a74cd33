package kafkaio

import (
	"bytes"
	"encoding/binary"
	"errors"
	"sync"
	"sync/atomic"

	"github.com/twmb/franz-go/pkg/kgo"
)

// A batchStore holds fetched record batches while the Kafka client processes their placeholders, or envelopes
// (see envelope.go).
// An envelope carries only a ticket (a [storedBatchID]), which identifies its batch in the store, so the
// client neither copies nor checksums the batch. The ticket is replaced with the batch before the client returns the
// record.
//
// The client drops some envelopes, such as those of aborted transactions, and their batches would stay in the store
// forever. A connection therefore discards the remaining batches of a response when the next response arrives. If a
// discarded batch was still needed, the reader fetches it again.
type batchStore struct {
	mu      sync.Mutex
	batches map[storedBatchID][]byte
	lastID  storedBatchID
	// probeFetchesInFlight counts the in-flight fetches that look for offsets without records (tail.go). Unlike a regular fetch, such a
	// fetch does not imply that the client has consumed earlier responses.
	probeFetchesInFlight atomic.Int32
}

type storedBatchID uint64

const storedBatchIDBytes = 8

var errBatchDiscarded = errors.New("a fetched record batch was discarded before the Kafka client processed it")

var _ kgo.HookFetchRecordBuffered = (*batchStore)(nil)

// put stores a copy of a batch.
func (d *batchStore) put(batch []byte) storedBatchID {
	if codecOf(batch) == kgo.CodecNone { // do not use a pooled buffer: users may retain the batch's keys and values
		batch = bytes.Clone(batch)
	} else {
		batch = append(getBatchBuffer(len(batch)), batch...)
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.lastID++; d.batches == nil {
		d.batches = map[storedBatchID][]byte{}
	}
	d.batches[d.lastID] = batch
	return d.lastID
}

// OnFetchRecordBuffered is a Kafka client hook. It replaces the batch ID in an envelope (a placeholder record) with the
// stored batch, or with nil if the batch was discarded.
func (d *batchStore) OnFetchRecordBuffered(r *kgo.Record) {
	if !isEnvelope(r) {
		return
	}
	t := storedBatchID(binary.BigEndian.Uint64(r.Value))
	d.mu.Lock()
	defer d.mu.Unlock()
	r.Key, r.Value = envelopeKey, d.batches[t] // the original key would retain the whole response
	delete(d.batches, t)
}

// discard drops the batches with the given IDs that the client has not claimed.
func (d *batchStore) discard(tickets []storedBatchID) {
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, t := range tickets {
		delete(d.batches, t)
	}
}

// batchPools recycles the buffers of compressed batches, by size class.
var batchPools [numSizeClasses]sync.Pool

// getBatchBuffer returns an empty buffer with capacity for n bytes.
func getBatchBuffer(n int) []byte {
	class, size := sizeClassOf(n)
	if b, ok := batchPools[class].Get().(*[]byte); ok {
		return (*b)[:0]
	}
	return make([]byte, 0, size)
}

// putBatchBuffer recycles a buffer from getBatchBuffer.
func putBatchBuffer(batch []byte) {
	class, _ := sizeClassOf(cap(batch))
	batchPools[class].Put(&batch)
}
