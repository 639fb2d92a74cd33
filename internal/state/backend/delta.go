package backend

import (
	"encoding/binary"
	"math/bits"
)

// A deltaBase is a reference value, called the pattern, against which a table's other values are delta-encoded. Encoded
// values consist mostly of similar varints (flags, counts, and unset or nearby times), so a value is compared with the
// pattern one varint at a time. Arbitrary bytes are still encoded correctly, with at most three bytes of overhead.
//
// A delta is a list of edit instructions, called steps, that turn the pattern into the value. Each step is one byte,
// which holds the step's kind and the number of pattern bytes to copy before the edit. After the last step, the rest of
// the pattern is copied. An encoded delta holds the operands of all steps, followed by the steps as encoded by
// [deltaStepListCache]. Deltas are never persisted, so the format may change freely.
type deltaBase []byte

// The kinds of edit steps in a delta. The kind determines what replaces the next varint of the pattern (the
// [deltaBase]). The "shift" is the varint-encoded difference between the timer time of the value and that of the
// pattern.
const (
	stepLiteral       = iota << 6 // the next operand
	stepBasePlusShift             // the pattern's varint plus the shift
	stepDelta                     // like stepBasePlusShift, plus the next operand, which is signed
	stepRepeatDelta               // like stepBasePlusShift, plus the operand of the last stepDelta
)

const (
	maxCopyLen = 1<<6 - 1
	// stepCopy copies maxCopyLen bytes of the [deltaBase] unchanged.
	stepCopy = stepLiteral | maxCopyLen
	// stepLiteralRemainder stores the remainder of the value literally, and is always the last step. Its operand starts with one
	// byte, the length of the suffix that the value shares with the [deltaBase]. The literal bytes that precede this
	// suffix follow.
	stepLiteralRemainder = stepBasePlusShift | maxCopyLen
	// maxWastedBytes is the overhead at which the delta encoder stops and stores the remainder of the value literally.
	// Without this limit, text would cost an extra byte per character.
	maxWastedBytes = 3
)

// appendDelta appends the delta encoding of value against p.
func (p deltaBase) appendDelta(dst, value []byte, shift uint64, known *deltaStepListCache) []byte {
	type point struct {
		dst, steps, saved int
		value, p          []byte
	}
	var lastDelta uint64
	steps := make([]byte, 0, maxDeltaSteps)
	all, best := len(value)+len(dst), point{len(dst), 0, 0, value, p}
	for {
		copyLen := commonPrefixLen(value, p)
		if copyLen == len(value) && copyLen == len(p) {
			if all-len(dst)-len(steps) >= -2 {
				return known.appendSteps(dst, steps)
			}
			break
		}
		for copyLen > 0 && value[copyLen-1] >= 0x80 { // back up to the start of the varint
			copyLen--
		}
		actual, size := uvarint(value[copyLen:])
		base, skip := uvarint(p[copyLen:])
		if size <= 0 || skip <= 0 || len(steps)+copyLen/maxCopyLen+1 >= maxDeltaSteps {
			break
		}
		field := value[copyLen : copyLen+size]
		value, p = value[copyLen+size:], p[copyLen+skip:]
		for ; copyLen >= maxCopyLen; copyLen -= maxCopyLen {
			steps = append(steps, stepCopy)
		}
		kind := byte(stepLiteral)
		switch delta := actual - base - shift; {
		case size < 3 || field[size-1] == 0: // a non-canonical varint would not round-trip
			dst = append(dst, field...)
		case delta == 0:
			kind = stepBasePlusShift
		case delta == lastDelta:
			kind = stepRepeatDelta
		case bits.Len64(delta<<1^uint64(int64(delta)>>63)) <= 7*size:
			kind, dst, lastDelta = stepDelta, binary.AppendVarint(dst, int64(delta)), delta
		default:
			dst = append(dst, field...)
		}
		steps = append(steps, kind|byte(copyLen))
		if saved := all - len(value) - len(dst) - len(steps); saved > best.saved {
			best = point{len(dst), len(steps), saved, value, p}
		} else if saved < best.saved-maxWastedBytes {
			break
		}
	}
	end := commonSuffixLen(best.value, best.p)
	dst = append(append(dst[:best.dst], byte(end)), best.value[:len(best.value)-end]...)
	return known.appendSteps(dst, append(steps[:best.steps], stepLiteralRemainder))
}

// appendValue decodes the output of appendDelta.
func (p deltaBase) appendValue(dst, difference []byte, shift uint64, known *deltaStepListCache) []byte {
	var lastDelta int64
	operands, steps := known.cutSteps(difference)
	for _, step := range steps {
		if step == stepLiteralRemainder {
			return append(append(dst, operands[1:]...), p[len(p)-int(operands[0]):]...)
		}
		copyLen := int(step & maxCopyLen)
		if dst, p = append(dst, p[:copyLen]...), p[copyLen:]; step == stepCopy {
			continue
		}
		base, size := uvarint(p)
		p, size = p[size:], 0
		switch step &^ maxCopyLen {
		case stepLiteral:
			_, size = uvarint(operands)
			dst = append(dst, operands[:size]...)
		case stepBasePlusShift:
			dst = binary.AppendUvarint(dst, base+shift)
		case stepDelta:
			lastDelta, size = varint(operands)
			fallthrough
		default:
			dst = binary.AppendUvarint(dst, base+shift+uint64(lastDelta))
		}
		operands = operands[size:]
	}
	return append(dst, p...)
}

// uvarint is [binary.Uvarint] without a branch for each byte.
func uvarint(b []byte) (n uint64, size int) {
	if cap(b) >= 8 { // reads past len(b) and masks the excess
		w := binary.LittleEndian.Uint64(b[:8])
		if size = bits.TrailingZeros64(^w&0x8080808080808080)/8 + 1; size <= min(8, len(b)) {
			w &= 1<<(8*size) - 1 // mask, then compact the 7-bit groups
			w = w&0x007f007f007f007f | w&0x7f007f007f007f00>>1
			w = w&0x00003fff00003fff | w&0x3fff00003fff0000>>2
			return w&0x000000000fffffff | w&0x0fffffff00000000>>4, size
		}
	}
	return binary.Uvarint(b)
}

func varint(b []byte) (n int64, size int) {
	u, size := uvarint(b)
	return int64(u>>1) ^ -int64(u&1), size
}

// commonPrefixLen returns the length of the common prefix of a and b.
func commonPrefixLen(a, b []byte) (n int) {
	limit := min(len(a), len(b))
	for ; n+8 <= limit; n += 8 {
		if x := binary.LittleEndian.Uint64(a[n:]) ^ binary.LittleEndian.Uint64(b[n:]); x != 0 {
			return n + bits.TrailingZeros64(x)/8
		}
	}
	for n < limit && a[n] == b[n] {
		n++
	}
	return n
}

// commonSuffixLen returns the length of the common suffix of a and b, up to 255.
func commonSuffixLen(a, b []byte) (n int) {
	for limit := min(len(a), len(b), 255); n < limit && a[len(a)-1-n] == b[len(b)-1-n]; {
		n++
	}
	return n
}
