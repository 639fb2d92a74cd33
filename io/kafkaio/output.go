package kafkaio

import "github.com/millrace/millrace/model"

// A recordOutput is the destination of one Read or Fill call. Records are decoded directly into its buffers.
type recordOutput struct {
	n, limit int
	// Used by Read.
	emit       func(*Record, model.Timestamp)
	emitBuffer *Record
	// Used by Fill.
	records []Record
	times   []model.Timestamp
}

// nextRecordBuffer returns the Record into which the next record is decoded.
func (t *recordOutput) nextRecordBuffer() *Record {
	if t.emit != nil {
		return t.emitBuffer
	}
	return &t.records[t.n]
}

// emitBufferedRecord emits the Record that nextRecordBuffer returned, with the given event time.
func (t *recordOutput) emitBufferedRecord(at model.Timestamp) {
	if t.emit != nil {
		t.emit(t.emitBuffer, at)
	} else {
		t.times[t.n] = at
	}
	t.n++
}
