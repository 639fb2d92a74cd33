package kafkaio

import (
	"errors"
	"fmt"
	"math"
	"time"

	"github.com/twmb/franz-go/pkg/kbin"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/model"
)

// An openBatch is a batch from an envelope, whose records are decoded one by one. It gives what the client would give.
type openBatch struct {
	records []byte // never used again, since users may keep keys and values
	at      int    // where the next record begins
	left    int    // how many records are left

	first, last int64 // offsets; compaction may have removed their records
	epoch       int32
	// millis is the timestamp from which those of the records count. With appendTime, it is that of all.
	millis     int64
	appendTime bool
}

// openEnvelope opens the value of an envelope's record.
func openEnvelope(batch []byte, d kgo.Decompressor) (b openBatch, err error) {
	b = openBatch{
		records: batch[recordsAt:], left: int(int32At(batch, countAt)),
		first: int64At(batch, 0), epoch: int32At(batch, epochAt), millis: int64At(batch, firstTimeAt),
	}
	b.last = b.first + int64(int32At(batch, lastDeltaAt))
	if attributesOf(batch)&appendTimeBit != 0 {
		b.millis, b.appendTime = int64At(batch, latestTimeAt), true
	}
	if codec := codecOf(batch); codec != kgo.CodecNone {
		b.records, err = d.Decompress(b.records, codec)
	}
	return b, err
}

// next decodes a record into r, except its topic and partition. If the record is damaged, it stays the next one.
func (b *openBatch) next(r *Record) (at model.Timestamp, ok bool) {
	in := b.records
	size, i := shortVarint(in, b.at)
	if size < 0 || size > len(in)-i {
		return b.nextOfAny(r)
	}
	in = in[:i+size]
	millis, i := shortVarint(in, i+1) // behind the attributes, which are unused
	delta, i := shortVarint(in, i)
	keySize, key := shortVarint(in, i)
	valueSize, value := shortVarint(in, key+max(keySize, 0))
	end := value + max(valueSize, 0)
	if end >= len(in) || in[end] != 0 || uint64(delta) > uint64(b.last-b.first) {
		return b.nextOfAny(r)
	}
	r.Offset, r.Key, r.Value, r.Headers = b.first+int64(delta), nil, nil, nil
	if keySize >= 0 {
		r.Key = in[key : key+keySize : key+keySize]
	}
	if valueSize >= 0 {
		r.Value = in[value:end:end]
	}
	b.at, b.left = len(in), b.left-1
	return b.timeOf(int64(millis)), true
}

// nextOfAny is next for all records: also those with headers, with long numbers, or with damage.
func (b *openBatch) nextOfAny(r *Record) (at model.Timestamp, ok bool) {
	rest := kbin.Reader{Src: b.records[b.at:]}
	in := kbin.Reader{Src: rest.VarintBytes()}
	in.Int8()
	millis, delta := in.Varlong(), int64(in.Varint())
	r.Offset, r.Key, r.Value, r.Headers = b.first+delta, in.VarintBytes(), in.VarintBytes(), nil
	if n := in.VarintArrayLen(); n > 0 {
		r.Headers = make([]Header, n)
		for i := range r.Headers {
			r.Headers[i] = Header{Key: in.VarintString(), Value: in.VarintBytes()}
		}
	}
	if !in.Ok() || delta < 0 || delta > b.last-b.first {
		return 0, false
	}
	b.at, b.left = len(b.records)-len(rest.Src), b.left-1
	return b.timeOf(millis), true
}

// beyond is an index behind any batch. A short varint can be added to it without overflow.
const beyond = math.MaxInt - 1<<28

// shortVarint decodes the varint at in[i], and returns the index behind it. That is beyond if the varint is cut off or has
// more than four bytes. So a caller need only check the last index.
func shortVarint(in []byte, i int) (v, behind int) {
	for shift := 0; shift < 28 && uint(i) < uint(len(in)); shift += 7 {
		c := in[i]
		v |= int(c&0x7f) << shift
		if i++; c < 0x80 {
			return v>>1 ^ -(v & 1), i
		}
	}
	return 0, beyond
}

func (b *openBatch) timeOf(delta int64) model.Timestamp {
	millis := b.millis
	if !b.appendTime {
		millis += delta
	}
	if uint64(millis) <= math.MaxInt64/1_000_000 {
		return model.Timestamp(millis * 1000)
	}
	return eventTime(time.Unix(0, millis*1e6)) // as the client does
}

// open opens an envelope that the client has brought.
func (r *reader) open(envelope *kgo.Record) error {
	b, err := openEnvelope(envelope.Value, r.fetcher.decompressor)
	if err != nil {
		return r.damaged(&b, fmt.Errorf("it cannot be decompressed: %w", err))
	}
	if r.opened = b; codecOf(envelope.Value) != kgo.CodecNone {
		spare(envelope.Value)
	}
	return nil
}

// readOpened hands over records of the open batch.
func (r *reader) readOpened(to *taker) error {
	b := &r.opened
	for to.n < to.most && b.left > 0 && !r.ended() {
		rec := to.next()
		at, ok := b.next(rec)
		switch {
		case !ok:
			return r.damaged(b, errDamagedRecord)
		case r.takes(rec.Offset, b.epoch):
			rec.Topic, rec.Partition = r.topic, r.partition
			to.take(at)
		}
	}
	if b.left == 0 {
		r.takes(b.last, b.epoch) // it has no record if the batch was compacted
		b.records = nil
	}
	return nil
}

var errDamagedRecord = errors.New("a record in it cannot be decoded")

func (r *reader) damaged(b *openBatch, err error) error {
	return fmt.Errorf("kafkaio: the batch at offsets %d to %d of partition %d of the topic %q: %w: check its producer; to go on without it, delete the records before offset %d, and set OnGap",
		b.first, b.last, r.partition, r.topic, err, b.last+1)
}
