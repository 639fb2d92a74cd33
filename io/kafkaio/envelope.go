package kafkaio

import (
	"bytes"
	"crypto/rand"
	"encoding/binary"
	"hash/crc32"

	"github.com/twmb/franz-go/pkg/kgo"
)

// This file spares the client the decoding of records, which costs more than most pipelines do with them. The client has
// no option for that. So a fetcher's connections put each batch into an envelope (conn.go): a batch with the same header
// and a single record, which stands for the whole original batch (depot.go).
//
// The client goes by the header, and so does all that it would do otherwise. It drops aborted batches, follows leaders,
// notices lost records and moves on to the next offset. The reader opens the envelope (batch.go).
//
// The invariant: a batch that is not plainly sound stays as it is, and the client says what is wrong with it.

// Where the fields of a batch's header begin.
const (
	lengthAt     = 8
	epochAt      = 12 // the length counts from here
	magicAt      = 16
	checksumAt   = 17
	attributesAt = 21 // the checksum covers all from here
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

// An envelope costs a record and some copying. That pays only for several records that are not large.
const (
	fewestEnveloped  = 4
	largestEnveloped = 1 << 10 // bytes for each record, as fetched
)

// envelopeKey is the key of an envelope's record. It is random and never leaves the process, so no producer can forge one.
var envelopeKey = []byte(rand.Text())

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

func isEnvelope(r *kgo.Record) bool { return bytes.Equal(r.Key, envelopeKey) }

func int32At(b []byte, at int) int32 { return int32(binary.BigEndian.Uint32(b[at:])) }
func int64At(b []byte, at int) int64 { return int64(binary.BigEndian.Uint64(b[at:])) }

func attributesOf(batch []byte) uint16 { return binary.BigEndian.Uint16(batch[attributesAt:]) }

func codecOf(batch []byte) kgo.CompressionCodecType {
	return kgo.CompressionCodecType(attributesOf(batch) & codecBits)
}

// pieces are bytes that follow each other.
type pieces struct {
	list  [][]byte
	size  int    // of all
	added []byte // has those that the broker did not send

	depot   *depot
	tickets []ticket // of the envelopes
}

func (p *pieces) add(b []byte) {
	if len(b) > 0 {
		p.list, p.size = append(p.list, b), p.size+len(b)
	}
}

// addEnveloped adds the batches of a partition, in envelopes where that pays.
func (p *pieces) addEnveloped(batches []byte) {
	done := 0
	for at := 0; len(batches)-at > magicAt; {
		size := epochAt + int64(int32At(batches, at+lengthAt))
		if size <= magicAt || size > int64(len(batches)-at) { // brokers cut the last batch off
			break
		}
		batch := batches[at : at+int(size)]
		if fitsEnvelope(batch) {
			p.add(batches[done:at])
			p.addEnvelope(batch)
			done = at + len(batch)
		}
		at += len(batch)
	}
	p.add(batches[done:])
}

func fitsEnvelope(batch []byte) bool {
	if len(batch) <= recordsAt || batch[magicAt] != 2 {
		return false
	}
	first, offsets, count := int64At(batch, 0), int64(int32At(batch, lastDeltaAt))+1, int64(int32At(batch, countAt))
	return count >= fewestEnveloped && count <= offsets && int64(len(batch)) <= count*largestEnveloped &&
		first >= 0 && first+offsets > first &&
		attributesOf(batch)&(controlBit|unknownBits) == 0 && codecOf(batch) <= kgo.CodecZstd &&
		crc32.Checksum(batch[attributesAt:], castagnoli) == uint32(int32At(batch, checksumAt))
}

// addEnvelope adds the envelope of a batch. Its record has the batch's last offset, so the client keeps it
// wherever in the batch a fetch begins.
func (p *pieces) addEnvelope(batch []byte) {
	t := p.depot.put(batch)
	p.tickets = append(p.tickets, t)

	var room [96]byte
	record := append(room[:0], 0) // its attributes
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
