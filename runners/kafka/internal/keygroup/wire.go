package keygroup

import (
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"

	"github.com/millrace/millrace/internal/runner/blocks"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/runners/kafka/internal/changelog"
)

// This file defines the wire format between key groups.
//
// A record consists of the format version, the pipeline fingerprint, the sending key group, and a sequence of frames. A
// frame consists of its length, its kind, a stage, a number whose meaning depends on the kind, and a body. A large
// frame continues in the sender's next record. Broadcast frames go to all key groups, in separate records that come
// last in their transaction.

const (
	wireFormat = 1
	headerSize = 1 + 8 + 2
	// broadcastSender is the sender of broadcast records.
	broadcastSender = 0xffff
	// targetRecordBytes is the target record size. A key group processes a whole record at a time, unless user code is slow.
	targetRecordBytes = 64 << 10
	// spillingRecordBytes is the target record size if tasks spill. It is smaller, because processing one element may
	// evict much more state than the element's own size.
	spillingRecordBytes = 4 << 10
)

// Kinds of frames.
const (
	blockFrame      byte = iota // a batch of elements; the frame's number field is the sending stage
	splitsFrame                 // splits assigned for a source stage
	watermarkFrame              // a stage's watermark status; the number field is the key group
	ackFrame                    // acknowledges all records before an offset; the number field is the key group
	ackRequestFrame             // a worker's sources are paused until its records are acknowledged
	epochFrame                  // starts a load; see loads.go
	loadedFrame                 // a stage has finished a load; the number field is the key group
)

type frame struct {
	kind          byte
	stage, number int
	body          []byte
}

const frameHeaderSize = 5

func (f frame) append(b []byte) []byte {
	b = append(binary.AppendUvarint(b, uint64(frameHeaderSize+len(f.body))), f.kind)
	b = binary.BigEndian.AppendUint16(binary.BigEndian.AppendUint16(b, uint16(f.stage)), uint16(f.number))
	return append(b, f.body...)
}

var errUnreadableRecord = MarkPermanent(errors.New("unreadable record; something other than Millrace, or a newer version of it, has written to the topic"))

// forEachFrame calls the given function for each complete frame in b, and returns the remaining bytes.
func forEachFrame(b []byte, visit func(frame) error) (rest []byte, err error) {
	for {
		f, rest, ok := changelog.DecodeLengthPrefixed(b)
		switch {
		case !ok:
			return b, nil
		case len(f) < frameHeaderSize:
			return nil, errUnreadableRecord
		}
		if err := visit(frame{f[0], int(binary.BigEndian.Uint16(f[1:])), int(binary.BigEndian.Uint16(f[3:])), f[frameHeaderSize:]}); err != nil {
			return nil, err
		}
		b = rest
	}
}

func (p *Plan) recordHeader(sender, capacity int) []byte {
	b := binary.BigEndian.AppendUint64(append(make([]byte, 0, headerSize+capacity), wireFormat), p.Fingerprint)
	return binary.BigEndian.AppendUint16(b, uint16(sender))
}

// IsBroadcast reports whether a record is a broadcast, which has no blocks.
func IsBroadcast(record []byte) bool {
	return len(record) >= headerSize && binary.BigEndian.Uint16(record[9:]) == broadcastSender
}

// packFrame adds a frame to the records of a sender.
func (p *Plan) packFrame(records [][]byte, sender int, f frame) [][]byte {
	size := binary.MaxVarintLen64 + frameHeaderSize + len(f.body)
	target := targetRecordBytes
	if p.Spills {
		target = spillingRecordBytes
	}
	if last := len(records) - 1; last >= 0 && len(records[last])+size <= target {
		records[last] = f.append(records[last])
		return records
	}
	if size <= changelog.MaxRecordBytes {
		return append(records, f.append(p.recordHeader(sender, size)))
	}
	for chunk := range slices.Chunk(f.append(nil), changelog.MaxRecordBytes) {
		records = append(records, append(p.recordHeader(sender, len(chunk)), chunk...))
	}
	return records
}

// BroadcastRecords returns the broadcast records for the commit batches of a transaction. If requestAck is true, the
// records ask every key group for a prompt acknowledgement.
//
// The arrived argument lists the key groups assigned to the worker since its last transaction. The records mark these
// key groups as active. Their splits may have received elements while they had no owner, and the watermark must not
// pass those elements during the restore.
func (p *Plan) BroadcastRecords(arrived []int, parts []*CommitBatch, requestAck bool) (records [][]byte) {
	for _, group := range arrived {
		for _, s := range p.Plan.Stages {
			records = p.packFrame(records, broadcastSender, frame{watermarkFrame, s.ID, group, appendWatermarkStatuses(nil, initialWatermarkStatus)})
		}
	}

	// Acknowledgements come first, so that the output that the watermarks release can stay in its key group; see ownblocks.go.
	for _, part := range parts {
		for _, f := range part.acks {
			records = p.packFrame(records, broadcastSender, f)
		}
	}
	for _, part := range parts {
		for _, f := range part.broadcasts {
			records = p.packFrame(records, broadcastSender, f)
		}
	}
	if requestAck {
		records = p.packFrame(records, broadcastSender, frame{kind: ackRequestFrame})
	}
	return records
}

// A watermarkStatus is the watermark status (watermark, idleness and progress flags) of a stage in one key group.
type watermarkStatus struct {
	blocks.Mark
	// sinkHasCommitted reports that a sink has committed at least once.
	sinkHasCommitted bool
	completeness     completeness
}

var (
	initialWatermarkStatus = watermarkStatus{Mark: blocks.Mark{Watermark: model.MinTimestamp}}
	finalWatermarkStatus   = watermarkStatus{Mark: blocks.Mark{Watermark: model.MaxTimestamp, Loaded: true}}
)

func (m watermarkStatus) hasEnded() bool { return m.Watermark == model.MaxTimestamp }

// merge combines m with a later status, whose watermark may be lower if the task was reopened.
func (m watermarkStatus) merge(later watermarkStatus) watermarkStatus {
	later.Watermark, later.Loaded, later.sinkHasCommitted = max(m.Watermark, later.Watermark), m.Loaded || later.Loaded, m.sinkHasCommitted || later.sinkHasCommitted
	later.Idle = later.Idle && !later.hasEnded()
	later.completeness = cmp.Or(later.completeness, m.completeness)
	return later
}

// completenessShift is the position of the completeness in the flags of an encoded status.
const completenessShift = 3

// appendWatermarkStatuses encodes each watermark as a delta from the previous one, which is usually small.
func appendWatermarkStatuses(b []byte, statuses ...watermarkStatus) []byte {
	var last model.Timestamp
	for _, m := range statuses {
		flags := byte(m.completeness) << completenessShift
		for i, set := range []bool{m.Idle, m.Loaded, m.sinkHasCommitted} {
			if set {
				flags |= 1 << i
			}
		}
		b, last = binary.AppendVarint(append(b, flags), int64(m.Watermark-last)), m.Watermark
	}
	return b
}

func decodeWatermarkStatuses(b []byte, into []watermarkStatus) (rest []byte, err error) {
	var last model.Timestamp
	for i := range into {
		delta, n := binary.Varint(b[min(1, len(b)):])
		if n <= 0 {
			return nil, MarkPermanent(fmt.Errorf("%w: only %d of %d watermarks are present", changelog.ErrCorrupt, i, len(into)))
		}
		last += model.Timestamp(delta)
		into[i], b = watermarkStatus{blocks.Mark{Watermark: last, Idle: b[0]&1 != 0, Loaded: b[0]&2 != 0}, b[0]&4 != 0, completeness(b[0] >> completenessShift)}, b[1+n:]
	}
	return b, nil
}
