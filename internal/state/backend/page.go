package backend

import (
	"bytes"
	"encoding/binary"
	"math/bits"

	"github.com/millrace/millrace/model"
)

// A slottedPage is a slotted page of compressed records, oldest first. Its header holds the number of allocated slots,
// the number of freed slots and the total record size. It is followed by one tag per slot (a byte of the key's hash, or
// 0 if free) and one size per slot.
type slottedPage []byte

const (
	pageHeaderBytes = 4
	// slotBytes is the page size per slot. The header takes the space of two slots.
	slotBytes = 16
	// maxRecordBytes is the largest size that a slot's size byte can represent.
	maxRecordBytes = 255
)

func (p slottedPage) slotCount() int { return len(p)/slotBytes - 2 }
func (p slottedPage) tags() []byte   { return p[pageHeaderBytes:][:p[0]] }
func (p slottedPage) sizes() []byte  { return p[pageHeaderBytes+p.slotCount():][:p[0]] }
func (p slottedPage) data() []byte   { return p[len(p)/8:] }
func (p slottedPage) usedBytes() int { return int(binary.LittleEndian.Uint16(p[2:])) }

// record returns the record of a slot.
func (p slottedPage) record(slot int) compressedRecord {
	at, sizes := 0, p.sizes()
	before := sizes[:slot]
	for ; len(before) >= 8; before = before[8:] {
		const evenBytesMask = 0x00FF00FF00FF00FF
		w := binary.LittleEndian.Uint64(before)
		at += int((w&evenBytesMask + w>>8&evenBytesMask) * 0x0001000100010001 >> 48)
	}
	for _, n := range before {
		at += int(n)
	}
	return p.data()[at : at+int(sizes[slot])]
}

// find returns the slot of an encoded key, or -1.
func (p slottedPage) find(tag byte, key []byte) (slot int, r compressedRecord) {
	for tags := p.tags(); ; slot++ {
		n := bytes.IndexByte(tags[slot:], tag)
		if n < 0 {
			return -1, nil
		}
		slot += n
		if r = p.record(slot); bytes.Equal(r.key(), key) {
			return slot, r
		}
	}
}

// forEachRecord visits the records, oldest first. visit may free the current slot.
func (p slottedPage) forEachRecord(visit func(slot int, r compressedRecord)) {
	data, sizes := p.data(), p.sizes()
	for slot, tag := range p.tags() {
		if tag != 0 {
			visit(slot, data[:sizes[slot]])
		}
		data = data[sizes[slot]:]
	}
}

func (p slottedPage) free(slot int) {
	p.tags()[slot] = 0
	p[1]++
}

// hasSpace reports whether p can hold the given number of additional records and bytes. It may compact the page,
// which renumbers the slots.
func (p slottedPage) hasSpace(slots, size int) bool {
	for int(p[0])+slots > p.slotCount() || p.usedBytes()+size > len(p.data()) {
		if p[1] == 0 {
			return false
		}
		p.compact()
	}
	return true
}

func (p slottedPage) compact() {
	tags, sizes, data := p.tags(), p.sizes(), p.data()
	n, to, from, at := 0, 0, 0, 0 // the bytes in [from, at) have yet to be moved
	for slot, tag := range tags {
		size := sizes[slot]
		if tag == 0 {
			to += copy(data[to:], data[from:at])
			from = at + int(size)
		} else {
			tags[n], sizes[n] = tag, size
			n++
		}
		at += int(size)
	}
	to += copy(data[to:], data[from:at])
	p[0], p[1] = byte(n), 0
	binary.LittleEndian.PutUint16(p[2:], uint16(to))
}

// add appends a record, which must fit.
func (p slottedPage) add(tag byte, r compressedRecord) {
	slot, at := p[0], p.usedBytes()
	p[0]++
	p.tags()[slot], p.sizes()[slot] = tag, byte(len(r))
	binary.LittleEndian.PutUint16(p[2:], uint16(at+copy(p.data()[at:], r)))
}

// A compressedRecord is a table entry in compressed form. It holds, in order: the key length; the encoded key; one byte
// with the entry's entryEpoch and the flags below; the [DueTimes], as varint deltas from a base time; and the value, as
// a delta from a [deltaBase].
type compressedRecord []byte

const (
	entryEpochMask = byte(entrySavedBit) | 3
	// flagHasDueTime<<i is set if the record contains DueTimes[i].
	flagHasDueTime = 1 << 2
	// flagIndexMatchesDueTimes is set if the spill store's time index lists the entry under the same [DueTimes] as the record holds.
	// If flagHasIndexedTimes is set instead, the index has other times, which the record stores after its own: a byte of flagHasDueTime
	// flags, then deltas from one of the record's times. If neither flag is set, the entry is not in the index.
	flagIndexMatchesDueTimes = 1 << 5
	flagHasIndexedTimes      = 1 << 6
)

func (r compressedRecord) key() []byte       { return r[1 : 1+int(r[0])] }
func (r compressedRecord) flags() *byte      { return &r[1+int(r[0])] }
func (r compressedRecord) epoch() entryEpoch { return entryEpoch(*r.flags() & entryEpochMask) }

// markWritten marks the record as clean and indexed.
func (r compressedRecord) markWritten() {
	*r.flags() = *r.flags()&^entryEpochMask | byte(entrySavedBit) | flagIndexMatchesDueTimes
}

// beginRecord appends the header of a compressed record: everything except its value. The key length must fit in a byte.
func beginRecord(dst, key []byte, m entryEpoch, due, indexed DueTimes, base model.Timestamp) compressedRecord {
	dst = append(append(dst, byte(len(key))), key...)
	switch indexed {
	case due:
		return appendTimes(dst, byte(m)|flagIndexMatchesDueTimes, due, base)
	case NotDue:
		return appendTimes(dst, byte(m), due, base)
	}
	return appendTimes(appendTimes(dst, byte(m)|flagHasIndexedTimes, due, base), 0, indexed, due.firstTimeOr(base))
}

func appendTimes(dst []byte, flags byte, times DueTimes, base model.Timestamp) []byte {
	at := len(dst)
	dst = append(dst, flags)
	for timeKind, t := range times {
		if t < Never {
			dst[at] |= flagHasDueTime << timeKind
			dst = binary.AppendVarint(dst, int64(t-base)) // overflow is harmless: decoding wraps around too
		}
	}
	return dst
}

// cutTimes decodes the output of appendTimes.
func cutTimes(src []byte, base model.Timestamp) (times DueTimes, rest []byte) {
	times, rest = NotDue, src[1:]
	for timeKind, flags := 0, src[0]/flagHasDueTime&7; flags != 0; timeKind, flags = timeKind+1, flags>>1 {
		if flags&1 != 0 {
			t, size := varint(rest)
			times[timeKind], rest = base+model.Timestamp(t), rest[size:]
		}
	}
	return times, rest
}

// hasDueTime reports whether one of the [DueTimes] applies to the entry.
func (r compressedRecord) hasDueTime(timeKind int) bool {
	return *r.flags()&(flagHasDueTime<<timeKind) != 0
}

// dueTime returns one of the record's due times. It decodes as little as possible, because it runs for every record of
// a searched page.
func (r compressedRecord) dueTime(timeKind int, base model.Timestamp) model.Timestamp {
	times := r[1+int(r[0]):]
	flags := times[0]
	if flags&(flagHasDueTime<<timeKind) == 0 {
		return Never
	}
	times = times[1:]
	for range bits.OnesCount8(flags / flagHasDueTime & (1<<timeKind - 1)) {
		_, size := uvarint(times)
		times = times[size:]
	}
	t, _ := varint(times)
	return base + model.Timestamp(t)
}

// decodeFields returns the record's due times, its indexed due times and its delta-encoded value.
func (r compressedRecord) decodeFields(base model.Timestamp) (due, indexed DueTimes, difference []byte) {
	due, difference = cutTimes(r[1+int(r[0]):], base)
	if indexed = NotDue; *r.flags()&flagHasIndexedTimes != 0 {
		indexed, difference = cutTimes(difference, due.firstTimeOr(base))
	}
	if *r.flags()&flagIndexMatchesDueTimes != 0 {
		indexed = due
	}
	return due, indexed, difference
}
