package cells

import (
	"encoding/binary"
	"math/bits"
)

// A pattern is one saved value of a table. Others are kept as their differences to it. Values mostly consist of the same
// varints: flags, counts, and times that are unset or near each other. So a difference goes varint by varint. It makes no
// assumption, though: other bytes only come out longer, by two bytes at most.
//
// A difference is a list of steps. Each step is a byte: its kind, and how many bytes before it are those of the pattern.
// Behind the last step, all are. Differences exist only in memory, so their form is free to change.
type pattern []byte

// The kinds of steps say what takes the place of the pattern's next varint. The shift is how much later the value is due than
// the pattern, as a varint has that.
const (
	stepOwn     = iota << 6 // the varint that follows
	stepShifted             // that varint plus the shift
	stepNear                // the same, plus the signed varint that follows
	stepAlike               // the same, plus that of the last stepNear
)

const (
	mostSame = 1<<6 - 1
	// stepSame stands for mostSame bytes of the pattern.
	stepSame = stepOwn | mostSame
	// stepRest is the last step. A byte follows, and then the value's own bytes. The byte says how many of the pattern end the value.
	stepRest = stepShifted | mostSame
	// mostLost is how many bytes steps may lose before the rest is taken as it is. Each letter of a text would lose one.
	mostLost = 3
)

// appendDifference appends the difference of a value to p.
func (p pattern) appendDifference(dst, value []byte, shift uint64) []byte {
	type point struct {
		dst, saved int
		value, p   []byte
	}
	var near uint64
	all, best := len(value)+len(dst), point{len(dst), 0, value, p}
	for {
		same := samePrefix(value, p)
		if same == len(value) && same == len(p) {
			if all-len(dst) >= -2 {
				return dst
			}
			break
		}
		for same > 0 && value[same-1] >= 0x80 { // to where the varint begins
			same--
		}
		own, size := binary.Uvarint(value[same:])
		usual, skip := binary.Uvarint(p[same:])
		if size <= 0 || skip <= 0 {
			break
		}
		field := value[same : same+size]
		value, p = value[same+size:], p[same+skip:]
		for ; same >= mostSame; same -= mostSame {
			dst = append(dst, stepSame)
		}
		switch by := own - usual - shift; {
		case size < 3 || field[size-1] == 0: // such a varint would come back shorter
			dst = append(append(dst, stepOwn|byte(same)), field...)
		case by == 0:
			dst = append(dst, stepShifted|byte(same))
		case by == near:
			dst = append(dst, stepAlike|byte(same))
		case bits.Len64(by<<1^uint64(int64(by)>>63)) <= 7*size:
			dst, near = binary.AppendVarint(append(dst, stepNear|byte(same)), int64(by)), by
		default:
			dst = append(append(dst, stepOwn|byte(same)), field...)
		}
		if saved := all - len(value) - len(dst); saved > best.saved {
			best = point{len(dst), saved, value, p}
		} else if saved < best.saved-mostLost {
			break
		}
	}
	end := sameSuffix(best.value, best.p)
	return append(append(dst[:best.dst], stepRest, byte(end)), best.value[:len(best.value)-end]...)
}

// appendValue undoes appendDifference.
func (p pattern) appendValue(dst, steps []byte, shift uint64) []byte {
	var near int64
	for len(steps) > 0 {
		step, same := steps[0], int(steps[0]&mostSame)
		if steps = steps[1:]; step == stepRest {
			return append(append(dst, steps[1:]...), p[len(p)-int(steps[0]):]...)
		}
		if dst, p = append(dst, p[:same]...), p[same:]; step == stepSame {
			continue
		}
		usual, size := binary.Uvarint(p)
		p, size = p[size:], 0
		switch step &^ mostSame {
		case stepOwn:
			_, size = binary.Uvarint(steps)
			dst = append(dst, steps[:size]...)
		case stepShifted:
			dst = binary.AppendUvarint(dst, usual+shift)
		case stepNear:
			near, size = binary.Varint(steps)
			fallthrough
		default:
			dst = binary.AppendUvarint(dst, usual+shift+uint64(near))
		}
		steps = steps[size:]
	}
	return append(dst, p...)
}

// samePrefix returns how many bytes a and b begin with alike.
func samePrefix(a, b []byte) (n int) {
	most := min(len(a), len(b))
	for ; n+8 <= most; n += 8 {
		if x := binary.LittleEndian.Uint64(a[n:]) ^ binary.LittleEndian.Uint64(b[n:]); x != 0 {
			return n + bits.TrailingZeros64(x)/8
		}
	}
	for n < most && a[n] == b[n] {
		n++
	}
	return n
}

// sameSuffix returns how many bytes a and b end with alike, up to what a byte can count.
func sameSuffix(a, b []byte) (n int) {
	for most := min(len(a), len(b), 255); n < most && a[len(a)-1-n] == b[len(b)-1-n]; {
		n++
	}
	return n
}
