package kafkaio

import (
	"bytes"
	"encoding/binary"
	"errors"
	"sync"
	"sync/atomic"

	"github.com/twmb/franz-go/pkg/kgo"
)

// A depot has the batches whose envelopes a client is reading. An envelope has only a ticket. So the client neither
// copies its batch nor checks it again. The envelope gets the batch before the client hands it out.
//
// The client drops some envelopes, such as aborted ones. So a connection discards what is left of an answer when the next
// one comes. If the client still had use for that, the reader fetches it again.
type depot struct {
	mu      sync.Mutex
	batches map[ticket][]byte
	last    ticket
	// probes counts the fetches under way that are not the client's own (tail.go). Their answers say nothing of what it has read.
	probes atomic.Int32
}

type ticket uint64

const ticketBytes = 8

var errDiscarded = errors.New("a batch was discarded before the client had read its envelope")

var _ kgo.HookFetchRecordBuffered = (*depot)(nil)

// put keeps a copy of a batch.
func (d *depot) put(batch []byte) ticket {
	if codecOf(batch) == kgo.CodecNone { // users may keep its keys and values
		batch = bytes.Clone(batch)
	} else {
		batch = append(spareBatch(len(batch)), batch...)
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.last++; d.batches == nil {
		d.batches = map[ticket][]byte{}
	}
	d.batches[d.last] = batch
	return d.last
}

// OnFetchRecordBuffered gives an envelope its batch in place of its ticket, or else nil.
func (d *depot) OnFetchRecordBuffered(r *kgo.Record) {
	if !isEnvelope(r) {
		return
	}
	t := ticket(binary.BigEndian.Uint64(r.Value))
	d.mu.Lock()
	defer d.mu.Unlock()
	r.Key, r.Value = envelopeKey, d.batches[t] // its own key would keep the answer in memory
	delete(d.batches, t)
}

// discard forgets the batches that nobody has taken.
func (d *depot) discard(tickets []ticket) {
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, t := range tickets {
		delete(d.batches, t)
	}
}

// spareBatches has the memory of batches that were decompressed, by the class of its size.
var spareBatches [classes]sync.Pool

// spareBatch returns room for n bytes.
func spareBatch(n int) []byte {
	class, size := classOf(n)
	if b, ok := spareBatches[class].Get().(*[]byte); ok {
		return (*b)[:0]
	}
	return make([]byte, 0, size)
}

// spare gives back what spareBatch has returned.
func spare(batch []byte) {
	class, _ := classOf(cap(batch))
	spareBatches[class].Put(&batch)
}
