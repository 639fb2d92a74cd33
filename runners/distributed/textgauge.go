package distributed

import (
	"encoding/binary"
	"hash/crc32"
	"iter"
	"strconv"
	"time"
)

// A text gauge carries a short text from a task to the submitting process. Flink's REST API serves only numeric metrics, so
// the text is spread over several gauges:
//
//	NAME.header  the length in the upper 32 bits, and a checksum in the lower ones; 0 without a text
//	NAME.time    when the text was set, in Unix seconds
//	NAME.0, ...  seven bytes each, which keeps the values positive
//
// Flink may serve parts of two texts at once. The checksum detects that.

const bytesPerGauge = 7

// encodeTextGauge returns the names and values of the gauges for a text.
func encodeTextGauge(name string, text []byte, now time.Time) iter.Seq2[string, int64] {
	return func(yield func(string, int64) bool) {
		header := int64(len(text))<<32 | int64(crc32.ChecksumIEEE(text))
		if !yield(name+".header", header) || header == 0 || !yield(name+".time", now.Unix()) {
			return
		}
		for i := 0; i*bytesPerGauge < len(text); i++ {
			var word [8]byte
			copy(word[:bytesPerGauge], text[i*bytesPerGauge:])
			if !yield(name+"."+strconv.Itoa(i), int64(binary.LittleEndian.Uint64(word[:]))) {
				return
			}
		}
	}
}

// texts returns the intact texts that tasks have set since the given time.
func (m metricValues) texts(name string, since time.Time) (list [][]byte) {
	headers := m[name+".header"]
	for _, task := range sortedKeys(headers) {
		if headers[task] <= 0 || m[name+".time"][task] < since.Unix() {
			continue
		}
		length := int(headers[task] >> 32)
		var text []byte
		for i := 0; len(text) < length; i++ {
			value, ok := m[name+"."+strconv.Itoa(i)][task]
			if !ok {
				break
			}
			word := binary.LittleEndian.AppendUint64(nil, uint64(value))
			text = append(text, word[:min(bytesPerGauge, length-len(text))]...)
		}
		if crc32.ChecksumIEEE(text) == uint32(headers[task]) {
			list = append(list, text)
		}
	}
	return list
}
