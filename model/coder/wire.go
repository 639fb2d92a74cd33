package coder

import (
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"math/bits"
	"strconv"
	"strings"
)

const (
	// maxDepth limits the nesting of recursive types. It bounds stack use and turns a cyclic value into an error.
	maxDepth = 10_000

	// maxZeroSizeElements limits the length of a slice whose elements encode to zero bytes, because the input size puts
	// no limit on that length. Such a slice takes no memory, and no time to decode.
	maxZeroSizeElements = 1 << 30

	// maxErrorPathLen limits the length of the field path in an error.
	maxErrorPathLen = 80
)

var (
	errTruncated            = errors.New("unexpected end of input")
	errOverflow             = errors.New("varint overflows 64 bits")
	errNumberOutOfRange     = errors.New("number out of range for its type")
	errInvalidBool          = errors.New("a boolean or presence byte is neither 0 nor 1")
	errTimeOutOfRange       = errors.New("a time is out of range")
	errDuplicateKey         = errors.New("duplicate map key")
	errTooDeep              = fmt.Errorf("nested more than %d deep: is the value cyclic? (a long chain is better kept as a slice)", maxDepth)
	errTooManyEmptyElements = fmt.Errorf("slice of zero-size elements is longer than %d", maxZeroSizeElements)
)

func appendUvarint(dst []byte, u uint64) []byte {
	if u < 0x80 {
		return append(dst, byte(u))
	}
	return appendLongUvarint(dst, u)
}

// appendLongUvarint has a fast path for varints of eight or more bytes, such as timestamps and hashes.
func appendLongUvarint(dst []byte, u uint64) []byte {
	switch {
	case u < 1<<49:
		return binary.AppendUvarint(dst, u)
	case u < 1<<56:
		return binary.LittleEndian.AppendUint64(dst, spreadVarintBits(u)|continuationBits>>8)
	}
	return binary.AppendUvarint(binary.LittleEndian.AppendUint64(dst, spreadVarintBits(u)|continuationBits), u>>56)
}

// spreadVarintBits spreads the low 56 bits of u over eight bytes, seven bits in each.
func spreadVarintBits(u uint64) uint64 {
	u = u&0x000000000fffffff | u<<4&0x0fffffff00000000
	u = u&0x00003fff00003fff | u<<2&0x3fff00003fff0000
	return u&0x007f007f007f007f | u<<1&0x7f007f007f007f00
}

func uvarint(src []byte) (uint64, []byte, error) {
	if len(src) > 0 && src[0] < 0x80 {
		return uint64(src[0]), src[1:], nil
	}
	return longUvarint(src)
}

// longUvarint decodes up to eight bytes at once, the typical length of a timestamp.
func longUvarint(src []byte) (uint64, []byte, error) {
	if len(src) >= 8 {
		w := binary.LittleEndian.Uint64(src)
		if terminators := ^w & continuationBits; terminators != 0 {
			return gatherVarintBits(w, terminators), src[bits.TrailingZeros64(terminators)/8+1:], nil
		}
		if high, n := binary.Uvarint(src[8:]); n > 0 && n <= 2 && high < 1<<8 {
			return gatherVarintBits(w, 0) | high<<56, src[8+n:], nil
		}
	}
	u, n := binary.Uvarint(src)
	switch {
	case n > 0:
		return u, src[n:], nil
	case n == 0:
		return 0, nil, errTruncated
	default:
		return 0, nil, errOverflow
	}
}

// continuationBits is the mask of the varint continuation bits in eight bytes.
const continuationBits = 0x8080808080808080

// gatherVarintBits decodes the varint at the start of w. terminators has a bit set for each continuation bit that
// is clear in w.
func gatherVarintBits(w, terminators uint64) uint64 {
	w &= terminators ^ (terminators - 1) // keep the bytes up to the first terminator, then pack the 7-bit groups
	w = w&0x007f007f007f007f | w&0x7f007f007f007f00>>1
	w = w&0x00003fff00003fff | w&0x3fff00003fff0000>>2
	return w&0x000000000fffffff | w&0x0fffffff00000000>>4
}

func zigzag(i int64) uint64   { return uint64(i)<<1 ^ uint64(i>>63) }
func unzigzag(u uint64) int64 { return int64(u>>1) ^ -int64(u&1) }

// readCheckedLength reads a length and checks it against the remaining input.
func readCheckedLength(src []byte) (n int, rest []byte, err error) {
	u, rest, err := uvarint(src)
	if err != nil {
		return 0, nil, err
	}
	if u > uint64(len(rest)) {
		return 0, nil, errTruncated
	}
	return int(u), rest, nil
}

// readNilableLen reads the length of a nilable value, and returns -1 for nil. minSize is the minimum encoded size of an
// element.
func readNilableLen(src []byte, minSize int) (n int, rest []byte, err error) {
	u, rest, err := uvarint(src)
	if err != nil || u == 0 {
		return -1, rest, err
	}
	u--
	switch {
	case minSize == 0 && u > maxZeroSizeElements:
		return 0, nil, errTooManyEmptyElements
	case minSize > 0 && u > uint64(len(rest)/minSize):
		return 0, nil, errTruncated
	}
	return int(u), rest, nil
}

// initialCap returns the capacity to preallocate for n declared elements, limited by the input size. The limit
// shrinks with depth, so that nested allocations sum to a multiple of the input.
func initialCap(n int, size uintptr, input, depth int) int {
	const perByte = 64
	if size == 0 {
		return n
	}
	budget := uint64(input) * perByte >> min(depth, 63)
	return int(min(uint64(n), max(1, budget/uint64(size))))
}

// writeLengthPrefix writes the length of dst[start+1:] to dst[start]. If the length takes more
// than that one byte, it moves the content. For a nilable value, bias is 1.
func writeLengthPrefix(dst []byte, start, bias int) []byte {
	n := len(dst) - start - 1
	length := uint64(n + bias)
	if length < 0x80 {
		dst[start] = byte(length)
		return dst
	}
	var prefix [binary.MaxVarintLen64]byte
	width := binary.PutUvarint(prefix[:], length)
	dst = append(dst, prefix[1:width]...)
	copy(dst[start+width:], dst[start+1:start+1+n])
	copy(dst[start:], prefix[:width])
	return dst
}

// clampToInt caps n, a minimum encoded size, so that it fits an int on 32-bit machines too.
func clampToInt(n uint64) int { return int(min(n, math.MaxInt32)) }

// A fieldPathError records the field path at which encoding or decoding failed.
type fieldPathError struct {
	path  string
	cause error
}

func (e *fieldPathError) Error() string { return e.path + ": " + e.cause.Error() }
func (e *fieldPathError) Unwrap() error { return e.cause }

// wrapWithField prepends one component to the field path of an error.
func wrapWithField(step string, err error) error {
	e, ok := err.(*fieldPathError)
	if !ok {
		return &fieldPathError{path: step, cause: err}
	}
	if len(e.path) > maxErrorPathLen {
		e.path = "…"
	}
	e.path = joinFieldPath(step, e.path)
	return e
}

func wrapWithIndex(i int, err error) error { return wrapWithField("["+strconv.Itoa(i)+"]", err) }

// joinFieldPath joins path components as Go would write them: A.B, A[], [].B.
func joinFieldPath(a, b string) string {
	if a == "" || b == "" || strings.HasPrefix(b, "[") {
		return a + b
	}
	return a + "." + b
}
