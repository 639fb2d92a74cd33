package fields

import (
	"encoding/binary"
	"errors"
	"math"
	"slices"

	"github.com/millrace/millrace/internal/state/backend"
	"github.com/millrace/millrace/model"
)

// neverEncoded is the precomputed encoding of the sentinel timestamp `never`, which is the most common timestamp in
// saved state and has the longest encoding.
const neverEncoded = "\xfe\xff\xff\xff\xff\xff\xff\xff\xff\x01"

// AppendTime appends a timestamp.
func AppendTime(dst []byte, t model.Timestamp) []byte {
	if t == backend.Never {
		return append(dst, neverEncoded...)
	}
	return binary.AppendVarint(dst, int64(t))
}

// AppendWindow appends the bounds of a window.
func AppendWindow(dst []byte, w model.Window) []byte {
	return AppendTime(AppendTime(dst, w.Start), w.End)
}

// AppendBool appends a bool.
func AppendBool(dst []byte, set bool) []byte {
	if set {
		return append(dst, 1)
	}
	return append(dst, 0)
}

// AppendLen appends the length of a slice that is not nil.
func AppendLen(dst []byte, n int) []byte { return binary.AppendUvarint(dst, uint64(n)+1) }

// AppendLenOrNil appends the length of a slice that is nil if it is empty.
func AppendLenOrNil(dst []byte, n int) []byte {
	if n == 0 {
		return append(dst, 0)
	}
	return AppendLen(dst, n)
}

// WriteBytesLength writes the length prefix of an encoded []byte whose contents, dst[at+1:], have already been
// appended. The caller must have reserved the byte dst[at] for the prefix. A longer prefix shifts the contents.
func WriteBytesLength(dst []byte, at int) []byte {
	var buf [binary.MaxVarintLen64]byte
	length := AppendLen(buf[:0], len(dst)-at-1)
	if dst[at] = length[0]; len(length) == 1 {
		return dst
	}
	return slices.Insert(dst, at+1, length[1:]...)
}

var (
	errTruncatedFields = errors.New("truncated encoding")
	errFieldOutOfRange = errors.New("encoded number is out of range for its type")
)

// A Reader decodes fields sequentially. After an error, all reads return zero.
type Reader struct {
	Src []byte
	At  int
	Err error
}

// Rest returns the unread bytes.
func (r *Reader) Rest() []byte { return r.Src[r.At:] }

func (r *Reader) fail(err error) {
	if r.At = len(r.Src); r.Err == nil {
		r.Err = err
	}
}

// ReadUint reads an unsigned varint.
func (r *Reader) ReadUint() uint64 {
	src := r.Rest()
	switch {
	case len(src) > 0 && src[0] < 0x80:
		r.At++
		return uint64(src[0])
	case len(src) >= len(neverEncoded) && string(src[:len(neverEncoded)]) == neverEncoded:
		r.At += len(neverEncoded)
		return uint64(backend.Never) << 1
	}
	u, n := binary.Uvarint(src)
	switch {
	case n == 0:
		r.fail(errTruncatedFields)
	case n < 0:
		r.fail(errFieldOutOfRange)
	default:
		r.At += n
	}
	return u
}

// ReadUintAtMost reads an unsigned integer and checks it against the given maximum.
func (r *Reader) ReadUintAtMost(limit uint64) uint64 {
	u := r.ReadUint()
	if u > limit {
		r.fail(errFieldOutOfRange)
		return 0
	}
	return u
}

// ReadInt reads a signed varint.
func (r *Reader) ReadInt() int64 {
	u := r.ReadUint()
	return int64(u>>1) ^ -int64(u&1)
}

// ReadTimestamp reads the output of AppendTime.
func (r *Reader) ReadTimestamp() model.Timestamp { return model.Timestamp(r.ReadInt()) }

// ReadWindow reads the output of AppendWindow.
func (r *Reader) ReadWindow() model.Window {
	return model.Window{Start: r.ReadTimestamp(), End: r.ReadTimestamp()}
}

// ReadBool reads the output of AppendBool.
func (r *Reader) ReadBool() bool {
	b := r.ReadRaw(1)
	if len(b) == 1 && b[0] > 1 {
		r.fail(errFieldOutOfRange)
	}
	return len(b) == 1 && b[0] == 1
}

// ReadLen reads a slice length. Every element takes at least one byte, which bounds the length in corrupt data.
func (r *Reader) ReadLen() int {
	n := max(r.ReadUint(), 1) - 1
	if n > uint64(len(r.Rest())) {
		r.fail(errTruncatedFields)
		return 0
	}
	return int(n)
}

// ReadBytes reads a []byte that aliases the input.
func (r *Reader) ReadBytes() []byte {
	if n := r.ReadUint(); n > 0 {
		return r.ReadRaw(n - 1)
	}
	return nil
}

// ReadString reads a length and that many bytes.
func (r *Reader) ReadString() string { return string(r.ReadRaw(r.ReadUint())) }

// ReadRaw returns the next n bytes without copying them.
func (r *Reader) ReadRaw(n uint64) []byte {
	src := r.Rest()
	if n > uint64(len(src)) {
		r.fail(errTruncatedFields)
		return nil
	}
	r.At += int(n)
	return src[:n]
}

// AppendMeta appends the metadata of an element.
func AppendMeta(dst []byte, m *model.Meta) []byte {
	p := &m.Pane
	dst = AppendWindow(AppendTime(dst, m.Timestamp), m.Window)
	dst = binary.AppendVarint(binary.AppendVarint(dst, p.Index), p.NonSpeculativeIndex)
	dst = binary.AppendUvarint(dst, uint64(p.Timing))
	return AppendBool(AppendBool(AppendBool(dst, p.First), p.Last), p.Retraction)
}

// ReadMeta reads the output of AppendMeta.
func (r *Reader) ReadMeta() model.Meta {
	return model.Meta{Timestamp: r.ReadTimestamp(), Window: r.ReadWindow(), Pane: model.Pane{
		Index: r.ReadInt(), NonSpeculativeIndex: r.ReadInt(), Timing: model.Timing(r.ReadUintAtMost(math.MaxUint8)),
		First: r.ReadBool(), Last: r.ReadBool(), Retraction: r.ReadBool(),
	}}
}
