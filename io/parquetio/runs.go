package parquetio

import (
	"encoding/binary"
	"errors"
	"math"
	"slices"

	"github.com/parquet-go/bitpack"
)

// A runReader decodes Parquet's hybrid of repeated and bit-packed runs, which holds levels and dictionary indexes. It
// decodes only as far as it is read, so that the numbers stay in the processor's cache.
type runReader struct {
	// rest has the unread bytes. Its capacity must exceed its length by [bitpack.PaddingInt32].
	rest  []byte
	width int
	// left is the number of values in the current run that are not yet decoded. Unless it isPacked, all equal repeated.
	left     int
	isPacked bool
	repeated int32
	// excess has the unread values of the latest group of eight. It is a part of buffer.
	excess, buffer []int32
}

func (r *runReader) reset(encoded []byte, width int) {
	*r = runReader{rest: encoded, width: width, buffer: r.buffer}
}

var errEndOfRuns = errors.New("a page has fewer levels or indexes than values")

// openRun reads the header of the next run that has values, unless the current one has some left.
func (r *runReader) openRun() error {
	for r.left == 0 {
		if len(r.rest) == 0 {
			return errEndOfRuns
		}
		header, size := binary.Uvarint(r.rest)
		count := header >> 1
		if size <= 0 || count > math.MaxInt32 {
			return errTruncatedPage
		}
		r.rest = r.rest[size:]

		r.isPacked = header&1 == 1
		switch valueBytes := (r.width + 7) / 8; {
		case count == 0:
		case r.isPacked && count*uint64(r.width) <= uint64(len(r.rest)) && count <= math.MaxInt32/8:
			r.left = 8 * int(count)
		case !r.isPacked && valueBytes <= len(r.rest):
			var word [4]byte
			r.rest = r.rest[copy(word[:valueBytes], r.rest):]
			r.repeated = int32(binary.LittleEndian.Uint32(word[:]))
			r.left = int(count)
		default:
			return errTruncatedPage
		}
	}
	return nil
}

// skipRepeated skips n values if they are one run of the given value, and reports whether they are.
func (r *runReader) skipRepeated(n int, value int32) bool {
	if len(r.excess) > 0 || r.isPacked || r.repeated != value || r.left < n {
		return false
	}
	r.left -= n
	return true
}

// next returns n values, which are valid until the next call. After errEndOfRuns, the missing ones are 0.
func (r *runReader) next(n int) ([]int32, error) {
	const group = 8
	out := slices.Grow(r.buffer[:0], n+group)[:n+group]
	done := copy(out, r.excess)
	r.buffer = out
	r.excess = nil

	for done < n {
		if err := r.openRun(); err != nil {
			clear(out[done:])
			return out[:n], err
		}
		count := min(n-done, r.left)
		if r.isPacked {
			count = (count + group - 1) / group * group
			r.unpack(out[done : done+count])
		} else {
			run := out[done : done+count]
			for i := range run {
				run[i] = r.repeated
			}
		}
		r.left -= count
		done += count
	}
	r.excess = out[n:done]
	return out[:n], nil
}

func (r *runReader) unpack(to []int32) {
	if r.width == 0 {
		clear(to)
		return
	}
	bitpack.Unpack(to, r.rest[:cap(r.rest)], uint(r.width))
	r.rest = r.rest[len(to)/8*r.width:]
}
