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

// A batchDecoder decodes the records of a raw Kafka record batch one at a time. It replaces the Kafka client's slower
// decoder (see envelope.go) and yields the same records.
type batchDecoder struct {
	records          []byte // never reused, because users may retain keys and values
	nextRecordPos    int    // index of the next record
	remainingRecords int    // number of records not yet decoded

	baseOffset, lastOffset int64 // first and last offset of the batch; compaction may have removed those records
	leaderEpoch            int32
	// baseTimestampMillis is the base timestamp to which each record's timestamp delta is added. If usesLogAppendTime
	// is set, baseTimestampMillis is the timestamp of every record.
	baseTimestampMillis int64
	usesLogAppendTime   bool
}

// newBatchDecoder parses the header of a raw record batch, which the client passed through undecoded (see envelope.go),
// and decompresses its records.
func newBatchDecoder(batch []byte, d kgo.Decompressor) (b batchDecoder, err error) {
	b = batchDecoder{
		records: batch[firstRecordPos:], remainingRecords: int(int32At(batch, recordCountPos)),
		baseOffset: int64At(batch, 0), leaderEpoch: int32At(batch, leaderEpochPos), baseTimestampMillis: int64At(batch, baseTimestampPos),
	}
	b.lastOffset = b.baseOffset + int64(int32At(batch, lastOffsetDeltaPos))
	if attributesOf(batch)&appendTimeBit != 0 {
		b.baseTimestampMillis, b.usesLogAppendTime = int64At(batch, maxTimestampPos), true
	}
	if codec := codecOf(batch); codec != kgo.CodecNone {
		b.records, err = d.Decompress(b.records, codec)
	}
	return b, err
}

// next decodes the next record into r, except for its topic and partition. It does not advance past a corrupt
// record.
func (b *batchDecoder) next(r *Record) (at model.Timestamp, ok bool) {
	in := b.records
	size, i := decodeShortVarint(in, b.nextRecordPos)
	if size < 0 || size > len(in)-i {
		return b.nextSlow(r)
	}
	in = in[:i+size]
	millis, i := decodeShortVarint(in, i+1) // skip the unused attributes
	delta, i := decodeShortVarint(in, i)
	keySize, key := decodeShortVarint(in, i)
	valueSize, value := decodeShortVarint(in, key+max(keySize, 0))
	end := value + max(valueSize, 0)
	if end >= len(in) || in[end] != 0 || uint64(delta) > uint64(b.lastOffset-b.baseOffset) {
		return b.nextSlow(r)
	}
	r.Offset, r.Key, r.Value, r.Headers = b.baseOffset+int64(delta), nil, nil, nil
	if keySize >= 0 {
		r.Key = in[key : key+keySize : key+keySize]
	}
	if valueSize >= 0 {
		r.Value = in[value:end:end]
	}
	b.nextRecordPos, b.remainingRecords = len(in), b.remainingRecords-1
	return b.timestampOf(int64(millis)), true
}

// nextSlow is the slow path of next. It handles headers, long varints and corrupt records.
func (b *batchDecoder) nextSlow(r *Record) (at model.Timestamp, ok bool) {
	rest := kbin.Reader{Src: b.records[b.nextRecordPos:]}
	in := kbin.Reader{Src: rest.VarintBytes()}
	in.Int8()
	millis, delta := in.Varlong(), int64(in.Varint())
	r.Offset, r.Key, r.Value, r.Headers = b.baseOffset+delta, in.VarintBytes(), in.VarintBytes(), nil
	if n := in.VarintArrayLen(); n > 0 {
		r.Headers = make([]Header, n)
		for i := range r.Headers {
			r.Headers[i] = Header{Key: in.VarintString(), Value: in.VarintBytes()}
		}
	}
	if !in.Ok() || delta < 0 || delta > b.lastOffset-b.baseOffset {
		return 0, false
	}
	b.nextRecordPos, b.remainingRecords = len(b.records)-len(rest.Src), b.remainingRecords-1
	return takeEventTime(r, b.timestampOf(millis)), true
}

// invalidIndex is an index past the end of any batch. Adding the value of a varint of up to four bytes to it does not
// overflow.
const invalidIndex = math.MaxInt - 1<<28

// decodeShortVarint decodes the varint at in[i] and returns the index after it, or invalidIndex if the varint is truncated
// or longer than four bytes. A caller therefore needs to check only the last index of a sequence.
func decodeShortVarint(in []byte, i int) (v, next int) {
	for shift := 0; shift < 28 && uint(i) < uint(len(in)); shift += 7 {
		c := in[i]
		v |= int(c&0x7f) << shift
		if i++; c < 0x80 {
			return v>>1 ^ -(v & 1), i
		}
	}
	return 0, invalidIndex
}

func (b *batchDecoder) timestampOf(delta int64) model.Timestamp {
	millis := b.baseTimestampMillis
	if !b.usesLogAppendTime {
		millis += delta
	}
	if uint64(millis) <= math.MaxInt64/1_000_000 {
		return model.Timestamp(millis * 1000)
	}
	return eventTime(time.UnixMilli(millis))
}

// openEnvelopedBatch starts decoding the record batch that an envelope (a placeholder record; see envelope.go) carries.
func (r *reader) openEnvelopedBatch(envelope *kgo.Record) error {
	b, err := newBatchDecoder(envelope.Value, r.fetcher.decompressor)
	if err != nil {
		return r.batchError(&b, fmt.Errorf("decompression failed: %w", err))
	}
	if r.openBatch = b; codecOf(envelope.Value) != kgo.CodecNone {
		putBatchBuffer(envelope.Value)
	}
	return nil
}

// readOpenBatch emits records from the record batch that is being decoded.
func (r *reader) readOpenBatch(to *recordOutput) error {
	b := &r.openBatch
	for to.hasRoom() && b.remainingRecords > 0 && !r.hasEnded() {
		rec := to.nextRecordBuffer()
		at, ok := b.next(rec)
		switch {
		case !ok:
			return r.batchError(b, errCorruptRecord)
		case r.advancePast(rec.Offset, b.leaderEpoch):
			rec.Topic, rec.Partition = r.topic, r.partition
			to.emitBufferedRecord(at)
		}
	}
	if b.remainingRecords == 0 {
		r.advancePast(b.lastOffset, b.leaderEpoch) // compaction may have removed the record at the last offset
		b.records = nil
	}
	return nil
}

var errCorruptRecord = errors.New("the batch contains a corrupt record")

func (r *reader) batchError(b *batchDecoder, err error) error {
	return fmt.Errorf("kafkaio: reading the batch at offsets %d to %d of partition %d of topic %q: %w: check its producer; to skip the batch, delete the records before offset %d and set OnGap",
		b.baseOffset, b.lastOffset, r.partition, r.topic, err, b.lastOffset+1)
}
