package inspect

import (
	"encoding/binary"
	"errors"

	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/coder"
)

var (
	errTruncated = errors.New("truncated encoding")
	errTrailing  = errors.New("unexpected trailing bytes")
)

// A reader decodes fields sequentially. After an error, it has no more input and all reads return zero.
type reader struct {
	src []byte
	err error
}

// fail records the first error that is not nil.
func (r *reader) fail(err error) {
	if err != nil && r.err == nil {
		r.err = err
	}
	if r.err != nil {
		r.src = nil
	}
}

// advance takes the results of a decoder. It makes the unread bytes the reader's remaining input, and records the
// error.
func (r *reader) advance(rest []byte, err error) {
	r.src = rest
	r.fail(err)
}

// readDecoded is like advance, and returns the bytes that the decoder consumed.
func (r *reader) readDecoded(rest []byte, err error) []byte {
	consumed := r.src[:len(r.src)-len(rest)]
	r.advance(rest, err)
	return consumed
}

// expectEOF returns the first error, or an error if input remains.
func (r *reader) expectEOF() error {
	if len(r.src) > 0 {
		r.fail(errTrailing)
	}
	return r.err
}

// readNested calls the read function with a reader for src. It records an error if the function fails or leaves input
// unread.
func (r *reader) readNested(src []byte, read func(*reader)) {
	nested := reader{src: src}
	read(&nested)
	r.fail(nested.expectEOF())
}

func (r *reader) readBytes(n uint64) (b []byte) {
	if n > uint64(len(r.src)) {
		r.fail(errTruncated)
		return nil
	}
	b, r.src = r.src[:n], r.src[n:]
	return b
}

func (r *reader) byte() byte {
	if b := r.readBytes(1); b != nil {
		return b[0]
	}
	return 0
}

func (r *reader) uint() uint64 {
	u, n := binary.Uvarint(r.src)
	if n <= 0 {
		r.fail(errTruncated)
		return 0
	}
	r.src = r.src[n:]
	return u
}

func (r *reader) time() model.Timestamp {
	u := r.uint()
	return model.Timestamp(int64(u>>1) ^ -int64(u&1))
}

func (r *reader) readEncodedValue(s *coder.Schema, version int) Encoded {
	src := r.src
	text, rest, err := s.AppendJSON(nil, src)
	r.advance(rest, err)
	return Encoded{version, src[:len(src)-len(r.src)], text}
}
