package engine

import (
	"encoding/binary"
	"errors"
	"slices"

	"github.com/millrace/millrace/model"
)

// This file encodes and decodes fields in the format of package coder. Spilled keys are encoded constantly, so
// triggerOp and keyedOp use these functions directly for speed. Their saved structs still define the schemas, and a
// test checks that the bytes match.

// neverEncoded is the precomputed encoding of the sentinel timestamp `never`, which is the most common timestamp in
// saved state and has the longest encoding.
const neverEncoded = "\xfe\xff\xff\xff\xff\xff\xff\xff\xff\x01"

func appendTime(dst []byte, t model.Timestamp) []byte {
	if t == never {
		return append(dst, neverEncoded...)
	}
	return binary.AppendVarint(dst, int64(t))
}

func appendWindow(dst []byte, w model.Window) []byte {
	return appendTime(appendTime(dst, w.Start), w.End)
}

func appendBool(dst []byte, set bool) []byte {
	if set {
		return append(dst, 1)
	}
	return append(dst, 0)
}

// appendLen appends the length of a slice that is not nil.
func appendLen(dst []byte, n int) []byte { return binary.AppendUvarint(dst, uint64(n)+1) }

// appendLenOrNil appends the length of a slice that is nil if it is empty.
func appendLenOrNil(dst []byte, n int) []byte {
	if n == 0 {
		return append(dst, 0)
	}
	return appendLen(dst, n)
}

// writeBytesLength writes the length prefix of an encoded []byte whose contents, dst[at+1:], have already been
// appended. The caller must have reserved the byte dst[at] for the prefix. A longer prefix shifts the contents.
func writeBytesLength(dst []byte, at int) []byte {
	var buf [binary.MaxVarintLen64]byte
	length := appendLen(buf[:0], len(dst)-at-1)
	if dst[at] = length[0]; len(length) == 1 {
		return dst
	}
	return slices.Insert(dst, at+1, length[1:]...)
}

var (
	errTruncatedFields = errors.New("truncated encoding")
	errFieldOutOfRange = errors.New("encoded number is out of range for its type")
)

// A fieldReader decodes fields sequentially. After an error, all reads return zero.
type fieldReader struct {
	src []byte
	at  int
	err error
}

func (r *fieldReader) rest() []byte { return r.src[r.at:] }

func (r *fieldReader) fail(err error) {
	if r.at = len(r.src); r.err == nil {
		r.err = err
	}
}

func (r *fieldReader) readUint() uint64 {
	src := r.rest()
	switch {
	case len(src) > 0 && src[0] < 0x80:
		r.at++
		return uint64(src[0])
	case len(src) >= len(neverEncoded) && string(src[:len(neverEncoded)]) == neverEncoded:
		r.at += len(neverEncoded)
		return uint64(never) << 1
	}
	u, n := binary.Uvarint(src)
	switch {
	case n == 0:
		r.fail(errTruncatedFields)
	case n < 0:
		r.fail(errFieldOutOfRange)
	default:
		r.at += n
	}
	return u
}

// readUintAtMost reads an unsigned integer and checks it against the given maximum.
func (r *fieldReader) readUintAtMost(limit uint64) uint64 {
	u := r.readUint()
	if u > limit {
		r.fail(errFieldOutOfRange)
		return 0
	}
	return u
}

func (r *fieldReader) readInt() int64 {
	u := r.readUint()
	return int64(u>>1) ^ -int64(u&1)
}

func (r *fieldReader) readTimestamp() model.Timestamp { return model.Timestamp(r.readInt()) }

func (r *fieldReader) readWindow() model.Window {
	return model.Window{Start: r.readTimestamp(), End: r.readTimestamp()}
}

func (r *fieldReader) readBool() bool {
	b := r.readRaw(1)
	if len(b) == 1 && b[0] > 1 {
		r.fail(errFieldOutOfRange)
	}
	return len(b) == 1 && b[0] == 1
}

// readLen reads a slice length. Every element takes at least one byte, which bounds the length in corrupt data.
func (r *fieldReader) readLen() int {
	n := max(r.readUint(), 1) - 1
	if n > uint64(len(r.rest())) {
		r.fail(errTruncatedFields)
		return 0
	}
	return int(n)
}

// readBytes reads a []byte that aliases the input.
func (r *fieldReader) readBytes() []byte {
	if n := r.readUint(); n > 0 {
		return r.readRaw(n - 1)
	}
	return nil
}

func (r *fieldReader) readString() string { return string(r.readRaw(r.readUint())) }

func (r *fieldReader) readRaw(n uint64) []byte {
	src := r.rest()
	if n > uint64(len(src)) {
		r.fail(errTruncatedFields)
		return nil
	}
	r.at += int(n)
	return src[:n]
}
