package kafkaio

import "github.com/millrace/millrace/model"

// A recordOutput is the destination of one Read or Fill call. Records are decoded directly into its buffers.
type recordOutput struct {
	n, limit int
	bytes    int // of the keys, values and headers so far
	// Used by Read.
	emit       func(*Record, model.Timestamp)
	emitBuffer *Record
	// Used by Fill.
	records []Record
	times   []model.Timestamp
}

// maxOutputBytes ends a call early, because long records are decompressed only when they are read, and then stay in memory
// until the pipeline has processed them.
const maxOutputBytes = 1 << 20

// hasRoom reports whether the call may emit another record.
func (t *recordOutput) hasRoom() bool { return t.n < t.limit && t.bytes < maxOutputBytes }

// nextRecordBuffer returns the Record into which the next record is decoded.
func (t *recordOutput) nextRecordBuffer() *Record {
	if t.emit != nil {
		return t.emitBuffer
	}
	return &t.records[t.n]
}

// emitBufferedRecord emits the Record that nextRecordBuffer returned, with the given event time.
func (t *recordOutput) emitBufferedRecord(at model.Timestamp) {
	r := t.nextRecordBuffer()
	t.bytes += len(r.Key) + len(r.Value)
	for i := range r.Headers {
		t.bytes += len(r.Headers[i].Value)
	}

	if t.emit != nil {
		t.emit(t.emitBuffer, at)
	} else {
		t.times[t.n] = at
	}
	t.n++
}
