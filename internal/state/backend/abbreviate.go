package backend

import (
	"bytes"
	"encoding/binary"

	"github.com/millrace/millrace/model"
)

// Most of a small stored value is often timestamps of 8 to 10 bytes that are constants, or the entry's own due times. In
// memory, each is abbreviated to a number.
//
// An abbreviated value is a sequence of parts, followed by a zero byte and the remaining bytes. The first byte of a part
// has the number of an abbreviation, or 0, and the number of literal bytes that follow that byte and precede the timestamp.

const (
	literalLenBits = 5
	maxLiteralLen  = 1<<literalLenBits - 1
	// Shorter values have no such timestamps, and in longer ones they matter little.
	minAbbreviatedBytes, maxAbbreviatedBytes = 64, 256
)

// constantTimes are the first abbreviations. The due times follow them.
var constantTimes = [...][]byte{
	1: binary.AppendVarint(nil, int64(Never)),
	2: binary.AppendVarint(binary.AppendVarint(nil, int64(model.GlobalWindow.Start)), int64(model.GlobalWindow.End)),
	3: binary.AppendVarint(nil, int64(model.MaxTimestamp)),
	4: binary.AppendVarint(nil, int64(model.MinTimestamp)),
}

func isWorthAbbreviating(value []byte) bool {
	return len(value) >= minAbbreviatedBytes && len(value) <= maxAbbreviatedBytes
}

func appendAbbreviated(dst, value []byte, due DueTimes) []byte {
	var times [len(constantTimes) + len(due)][]byte
	var buffers [len(due)][binary.MaxVarintLen64]byte
	copy(times[:], constantTimes[:])
	for kind, t := range due {
		if t != Never {
			times[len(constantTimes)+kind] = binary.AppendVarint(buffers[kind][:0], int64(t))
		}
	}
	var isFirstByte [256]bool
	for _, t := range times {
		if len(t) > 0 {
			isFirstByte[t[0]] = true
		}
	}

	for n := 0; n < len(value); {
		number := 0
		if isFirstByte[value[n]] {
			number = indexOfPrefix(times[:], value[n:])
		}
		if number == 0 && n < maxLiteralLen {
			n++
			continue
		}
		dst = append(dst, byte(number<<literalLenBits|n))
		dst = append(dst, value[:n]...)
		value = value[n+len(times[number]):]
		n = 0
	}
	return append(append(dst, 0), value...)
}

// indexOfPrefix returns 0 if b starts with none of the candidates.
func indexOfPrefix(candidates [][]byte, b []byte) int {
	for i, c := range candidates {
		if len(c) > 0 && c[0] == b[0] && bytes.HasPrefix(b, c) {
			return i
		}
	}
	return 0
}

// appendExpanded is the inverse of appendAbbreviated.
func appendExpanded(dst, src []byte, due DueTimes) []byte {
	for src[0] != 0 {
		number, end := int(src[0]>>literalLenBits), 1+src[0]&maxLiteralLen
		dst = append(dst, src[1:end]...)
		if number < len(constantTimes) {
			dst = append(dst, constantTimes[number]...)
		} else {
			dst = binary.AppendVarint(dst, int64(due[number-len(constantTimes)]))
		}
		src = src[end:]
	}
	return append(dst, src[1:]...)
}
