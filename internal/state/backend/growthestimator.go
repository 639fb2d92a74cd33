package backend

import "math"

// A growthEstimator estimates how fast the values of spillable windows grow, by occasionally encoding a value before
// and after an element is added. It samples input elements rather than table entries, because a sample of entries would
// probably miss the few hot keys.
type growthEstimator struct {
	fixedSize              bool  // values have a fixed size
	elementsPerMeasurement int64 // elements between the previous sample and the next
	elementsUntilSample    int64 // elements until the next sample
	elementsSinceSample    int64
	sampleCount            int64 // number of samples taken
	// meanBytesPerElement is the moving average of encoded bytes added per element. Between samples, each element is assumed to add
	// assumedBytesPerElement bytes. That estimate is deliberately low, because an overestimate would cause needless evictions.
	meanBytesPerElement, assumedBytesPerElement float64
	sizeBeforeAdd                               int
}

const (
	// maxSampleInterval is the maximum number of elements between samples.
	maxSampleInterval = 256
	// movingAverageSamples is the approximate number of samples in the moving average.
	movingAverageSamples = 32
	// sampleGrowthFactor bounds the cost of sampling. After a value of n bytes is encoded for a sample, the next sample waits
	// until the values have grown by about sampleGrowthFactor*n bytes.
	sampleGrowthFactor = 16
)

// ShouldSampleSize counts an element and reports whether its size must be measured. If so, the operator calls
// [Table.MeasureBeforeAdd] after finding the entry and [Table.MeasureAfterAdd] after modifying it. The result stays
// true until MeasureAfterAdd is called.
func (ws *Windows) ShouldSampleSize() bool {
	ws.elementsUntilSample--
	return ws.elementsUntilSample < 0
}

// MeasureBeforeAdd measures an entry that an element is about to modify. The call may be omitted for a new entry.
func (t *Table) MeasureBeforeAdd(i Entry, known bool) {
	if m := &t.owner.sizeEstimator; known && m.isSampling() {
		m.sizeBeforeAdd = t.encodedSize(i)
	}
}

// MeasureAfterAdd measures an entry that an element has modified, and adds the estimated growth from all elements
// since the last measurement to the table's memory use.
func (t *Table) MeasureAfterAdd(i Entry) {
	p := t.owner
	m := &p.sizeEstimator
	grown := m.assumedBytesPerElement * float64(m.elementsPerMeasurement)
	if m.elementsSinceSample += m.elementsPerMeasurement; m.isSampling() {
		size := t.encodedSize(i)
		grown += m.recordSample(size)
		p.recordSampledSize(t, i, size)
	} else {
		m.elementsUntilSample -= m.elementsPerMeasurement
	}
	t.accountBytes(int64(math.Round(grown)))
	p.state.thrashing.elements += m.elementsPerMeasurement
	m.elementsPerMeasurement = min(maxSampleInterval, p.state.spillConfig.Bytes/32/p.estimateBytes(1, max(0, int64(m.meanBytesPerElement))))
	if !m.fixedSize {
		m.elementsPerMeasurement = min(m.elementsPerMeasurement-m.sampleCount%7, m.elementsUntilSample) // vary the interval, in case the input is periodic
	}
	m.elementsPerMeasurement = max(1, m.elementsPerMeasurement)
	p.elementsUntilSample = m.elementsPerMeasurement - 1
}

func (m *growthEstimator) isSampling() bool {
	return !m.fixedSize && m.elementsUntilSample <= m.elementsPerMeasurement
}

// recordSample records a value's encoded size after an element was added. The sample represents all elements since the
// previous sample. The result is the number of bytes by which their growth was underestimated.
func (m *growthEstimator) recordSample(after int) (missed float64) {
	grown := float64(after - m.sizeBeforeAdd)
	missed = (grown - m.assumedBytesPerElement) * float64(m.elementsSinceSample)
	m.sampleCount++
	m.meanBytesPerElement += (grown - m.meanBytesPerElement) / float64(min(m.sampleCount, movingAverageSamples))
	m.assumedBytesPerElement, m.sizeBeforeAdd, m.elementsSinceSample = min(grown, m.meanBytesPerElement), 0, 0
	m.elementsUntilSample = int64(sampleGrowthFactor * float64(after+maxSampleInterval) / (max(0, grown, m.meanBytesPerElement) + 8))
	return missed
}

// encodedSize returns the encoded size of an entry. Errors are ignored here and surface at the next checkpoint.
func (t *Table) encodedSize(i Entry) int {
	b, _ := t.appendValueWithoutValueChunks(t.owner.value[:0], i)
	if cap(b) <= batchBytes || t.owner.kind.Appends && cap(b) <= 3*t.state.immediateValueChunkThreshold() { // keep the buffer for reuse, because values of this size are measured repeatedly
		t.owner.value = b
	}
	return len(b)
}
