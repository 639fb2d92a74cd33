package kafkaio

import (
	"bytes"
	"crypto/rand"
	"encoding/binary"
	"hash/crc32"

	"github.com/twmb/franz-go/pkg/kgo"
)

// This file bypasses the client's record decoding, which costs more than most pipelines spend on the records. The
// client has no option for that, so a fetcher's connections replace each batch with an envelope (conn.go): a batch
// with the same header and a single record that refers to the original batch (batchstore.go).
//
// The client needs only the header to drop aborted batches, follow leaders, detect lost records and advance its
// offset. The reader decodes the original batch (batch.go). Envelopes also bound memory, because a batch stays compressed
// until it is read.
//
// Invariant: a batch that is not clearly valid is left unchanged, so that the client reports the error.

// Byte offsets of the fields in a batch header.
const (
	batchLengthPos     = 8
	leaderEpochPos     = 12 // the length counts from here
	magicBytePos       = 16
	checksumPos        = 17
	attributesPos      = 21 // the checksum covers everything from here
	lastOffsetDeltaPos = 23
	baseTimestampPos   = 27
	maxTimestampPos    = 35
	recordCountPos     = 57
	firstRecordPos     = 61
)

// Bits of a batch's attributes.
const (
	codecBits            = 0x07
	appendTimeBit        = 0x08
	controlBit           = 0x20
	unknownAttributeBits = 0xff80
)

// Replacing a batch with a placeholder (an envelope) costs an extra record and a copy, so an uncompressed batch is replaced
// only if it has several small records.
const (
	minEnvelopedRecords     = 4
	maxEnvelopedRecordBytes = 1 << 10 // bytes per record, as fetched
)

// envelopeKey is the key of an envelope's record. It is random and never leaves the process, so no producer can forge an
// envelope.
var envelopeKey = []byte(rand.Text())

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

func isEnvelope(r *kgo.Record) bool { return bytes.Equal(r.Key, envelopeKey) }

func int32At(b []byte, at int) int32 { return int32(binary.BigEndian.Uint32(b[at:])) }
func int64At(b []byte, at int) int64 { return int64(binary.BigEndian.Uint64(b[at:])) }

func attributesOf(batch []byte) uint16 { return binary.BigEndian.Uint16(batch[attributesPos:]) }

func codecOf(batch []byte) kgo.CompressionCodecType {
	return kgo.CompressionCodecType(attributesOf(batch) & codecBits)
}

// byteSlices is a byte sequence stored as a list of slices.
type byteSlices struct {
	list          [][]byte
	totalBytes    int    // total bytes in list
	insertedBytes []byte // backing array for the slices that were inserted into the broker's response

	store          *batchStore
	storedBatchIDs []storedBatchID // the ID of each envelope's stored batch
}

func (p *byteSlices) add(b []byte) {
	if len(b) > 0 {
		p.list, p.totalBytes = append(p.list, b), p.totalBytes+len(b)
	}
}

// addPartitionBatches appends the batches of a partition, wrapping the suitable ones in envelopes.
func (p *byteSlices) addPartitionBatches(batches []byte) {
	done := 0
	for at := 0; len(batches)-at > magicBytePos; {
		size := leaderEpochPos + int64(int32At(batches, at+batchLengthPos))
		if size <= magicBytePos || size > int64(len(batches)-at) { // brokers may truncate the last batch
			break
		}
		batch := batches[at : at+int(size)]
		if shouldWrapInEnvelope(batch) {
			p.add(batches[done:at])
			p.addEnvelope(batch)
			done = at + len(batch)
		}
		at += len(batch)
	}
	p.add(batches[done:])
}

func shouldWrapInEnvelope(batch []byte) bool {
	if len(batch) <= firstRecordPos || batch[magicBytePos] != 2 {
		return false
	}
	first, offsets, count := int64At(batch, 0), int64(int32At(batch, lastOffsetDeltaPos))+1, int64(int32At(batch, recordCountPos))
	hasSmallRecords := count >= minEnvelopedRecords && int64(len(batch)) <= count*maxEnvelopedRecordBytes

	// The client would decompress all batches of a response at once, to a size that no option limits.
	isCompressed := codecOf(batch) != kgo.CodecNone
	return (hasSmallRecords || isCompressed) && count > 0 && count <= offsets &&
		first >= 0 && first+offsets > first &&
		attributesOf(batch)&(controlBit|unknownAttributeBits) == 0 && codecOf(batch) <= kgo.CodecZstd &&
		crc32.Checksum(batch[attributesPos:], castagnoli) == uint32(int32At(batch, checksumPos))
}

// addEnvelope stores a batch and appends its placeholder (envelope). The placeholder's single record has the batch's
// last offset, so that the client does not drop the record if the fetch starts in the middle of the batch.
func (p *byteSlices) addEnvelope(batch []byte) {
	t := p.store.put(batch)
	p.storedBatchIDs = append(p.storedBatchIDs, t)

	var buf [96]byte
	record := append(buf[:0], 0) // record attributes
	record = binary.AppendVarint(record, int64At(batch, maxTimestampPos)-int64At(batch, baseTimestampPos))
	record = binary.AppendVarint(record, int64(int32At(batch, lastOffsetDeltaPos)))
	record = append(binary.AppendVarint(record, int64(len(envelopeKey))), envelopeKey...)
	record = binary.BigEndian.AppendUint64(binary.AppendVarint(record, storedBatchIDBytes), uint64(t))
	record = append(record, 0) // no headers

	begin := len(p.insertedBytes)
	p.insertedBytes = append(p.insertedBytes, batch[:firstRecordPos]...)
	p.insertedBytes = append(binary.AppendVarint(p.insertedBytes, int64(len(record))), record...)

	envelope := p.insertedBytes[begin:]
	binary.BigEndian.PutUint32(envelope[batchLengthPos:], uint32(len(envelope)-leaderEpochPos))
	binary.BigEndian.PutUint16(envelope[attributesPos:], attributesOf(batch)&^codecBits)
	binary.BigEndian.PutUint32(envelope[recordCountPos:], 1)
	binary.BigEndian.PutUint32(envelope[checksumPos:], crc32.Checksum(envelope[attributesPos:], castagnoli))
	p.add(envelope)
}
