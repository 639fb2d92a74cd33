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
// offset. The reader decodes the original batch (batch.go).
//
// Invariant: a batch that is not clearly valid is left unchanged, so that the client reports the error.

// Byte offsets of the fields in a batch header.
const (
	lengthAt     = 8
	epochAt      = 12 // the length counts from here
	magicAt      = 16
	checksumAt   = 17
	attributesAt = 21 // the checksum covers everything from here
	lastDeltaAt  = 23
	firstTimeAt  = 27
	latestTimeAt = 35
	countAt      = 57
	recordsAt    = 61
)

// Bits of a batch's attributes.
const (
	codecBits     = 0x07
	appendTimeBit = 0x08
	controlBit    = 0x20
	unknownBits   = 0xff80
)

// Replacing a batch with a placeholder (an envelope) costs an extra record and a copy, so it is done only for batches
// of several small records.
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

func attributesOf(batch []byte) uint16 { return binary.BigEndian.Uint16(batch[attributesAt:]) }

func codecOf(batch []byte) kgo.CompressionCodecType {
	return kgo.CompressionCodecType(attributesOf(batch) & codecBits)
}

// byteSlices is a byte sequence stored as a list of slices.
type byteSlices struct {
	list  [][]byte
	size  int    // total bytes in list
	added []byte // backing array for the slices that were inserted into the broker's response

	store   *batchStore
	tickets []storedBatchID // the ID of each envelope's stored batch
}

func (p *byteSlices) add(b []byte) {
	if len(b) > 0 {
		p.list, p.size = append(p.list, b), p.size+len(b)
	}
}

// addPartitionBatches appends the batches of a partition, wrapping the suitable ones in envelopes.
func (p *byteSlices) addPartitionBatches(batches []byte) {
	done := 0
	for at := 0; len(batches)-at > magicAt; {
		size := epochAt + int64(int32At(batches, at+lengthAt))
		if size <= magicAt || size > int64(len(batches)-at) { // brokers may truncate the last batch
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
	if len(batch) <= recordsAt || batch[magicAt] != 2 {
		return false
	}
	first, offsets, count := int64At(batch, 0), int64(int32At(batch, lastDeltaAt))+1, int64(int32At(batch, countAt))
	return count >= minEnvelopedRecords && count <= offsets && int64(len(batch)) <= count*maxEnvelopedRecordBytes &&
		first >= 0 && first+offsets > first &&
		attributesOf(batch)&(controlBit|unknownBits) == 0 && codecOf(batch) <= kgo.CodecZstd &&
		crc32.Checksum(batch[attributesAt:], castagnoli) == uint32(int32At(batch, checksumAt))
}

// addEnvelope stores a batch and appends its placeholder (envelope). The placeholder's single record has the batch's
// last offset, so that the client does not drop the record if the fetch starts in the middle of the batch.
func (p *byteSlices) addEnvelope(batch []byte) {
	t := p.store.put(batch)
	p.tickets = append(p.tickets, t)

	var room [96]byte
	record := append(room[:0], 0) // record attributes
	record = binary.AppendVarint(record, int64At(batch, latestTimeAt)-int64At(batch, firstTimeAt))
	record = binary.AppendVarint(record, int64(int32At(batch, lastDeltaAt)))
	record = append(binary.AppendVarint(record, int64(len(envelopeKey))), envelopeKey...)
	record = binary.BigEndian.AppendUint64(binary.AppendVarint(record, ticketBytes), uint64(t))
	record = append(record, 0) // no headers

	begin := len(p.added)
	p.added = append(p.added, batch[:recordsAt]...)
	p.added = append(binary.AppendVarint(p.added, int64(len(record))), record...)

	envelope := p.added[begin:]
	binary.BigEndian.PutUint32(envelope[lengthAt:], uint32(len(envelope)-epochAt))
	binary.BigEndian.PutUint16(envelope[attributesAt:], attributesOf(batch)&^codecBits)
	binary.BigEndian.PutUint32(envelope[countAt:], 1)
	binary.BigEndian.PutUint32(envelope[checksumAt:], crc32.Checksum(envelope[attributesAt:], castagnoli))
	p.add(envelope)
}
