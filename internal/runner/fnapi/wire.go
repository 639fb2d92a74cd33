package fnapi

import (
	"encoding/binary"
	"errors"
	"fmt"
	"math"
)

// Times of the protocol, in milliseconds since 1970. EndOfGlobalWindow is the end of the
// global window, a day before MaxTime.
const (
	MinTime           int64 = math.MinInt64 / 1000
	MaxTime           int64 = math.MaxInt64 / 1000
	EndOfGlobalWindow int64 = MaxTime - 24*60*60*1000
)

// noFiringPane is the pane of an element that no trigger fired. It is marked as first and
// last, with unknown timing.
const noFiringPane = 0x0f

var errTruncated = errors.New("unexpected end of data")

// A wireError reports an element or timer in a data message that could not be decoded, and its byte offset.
type wireError struct {
	description string
	offset      int
	err         error
}

func (e *wireError) Error() string {
	return fmt.Sprintf("fnapi: the runner sent %s that cannot be read, at byte %d: %v", e.description, e.offset, e.err)
}

func (e *wireError) Unwrap() error { return e.err }

// AppendTime appends an encoded timestamp. Encoded timestamps sort like their times.
func AppendTime(b []byte, ms int64) []byte {
	return binary.BigEndian.AppendUint64(b, uint64(ms)^1<<63)
}

// AppendBytes appends v with a length prefix. This is the nested encoding of Beam's bytes coder.
func AppendBytes(b, v []byte) []byte {
	return append(binary.AppendUvarint(b, uint64(len(v))), v...)
}

// CutBytes decodes a value written by AppendBytes from the start of b, and returns it and the rest.
func CutBytes(b []byte) (v, rest []byte, err error) {
	n, err := skipBytes(b)
	if err != nil {
		return nil, nil, err
	}
	_, k := binary.Uvarint(b)
	return b[k:n:n], b[n:], nil
}

// AppendElementHeader appends a windowed value header: the timestamp, the global window, and an empty pane.
func AppendElementHeader(b []byte, ms int64) []byte {
	return append(binary.BigEndian.AppendUint32(AppendTime(b, ms), 1), noFiringPane)
}

// A Timer is a timer that a bundle sets, or one that has fired.
type Timer struct {
	// Key is the encoded key. With Beam's bytes coder, the encoding includes a length prefix.
	Key []byte
	// Tag distinguishes timers of the same key and family.
	Tag []byte
	// Clear cancels the timer instead of setting it. Fire and Hold are then unused.
	Clear bool
	// Fire is the time at which the timer fires. Until then, the transform's output watermark does not pass Hold.
	Fire, Hold int64
}

func appendTimer(b []byte, t *Timer) []byte {
	b = AppendBytes(append(b, t.Key...), t.Tag)
	b = binary.BigEndian.AppendUint32(b, 1)
	if t.Clear {
		return append(b, 1)
	}
	return append(AppendTime(AppendTime(append(b, 0), t.Fire), t.Hold), noFiringPane)
}

// The following functions return the number of bytes read.

func readTime(b []byte) (ms int64, n int, err error) {
	if len(b) < 8 {
		return 0, 0, errTruncated
	}
	return int64(binary.BigEndian.Uint64(b) ^ 1<<63), 8, nil
}

// skipGlobalWindows skips an encoded window list, which must contain only the global window. That window encodes to no bytes.
func skipGlobalWindows(b []byte) (int, error) {
	if len(b) < 4 {
		return 0, errTruncated
	}
	if n := binary.BigEndian.Uint32(b); n != 1 {
		return 0, fmt.Errorf("found %d windows, but expected only the global window", n)
	}
	return 4, nil
}

// skipPane skips a pane. The high four bits of its first byte are the number of varints that follow.
func skipPane(b []byte) (int, error) {
	if len(b) == 0 {
		return 0, errTruncated
	}
	numbers := b[0] >> 4
	if numbers > 2 {
		return 0, fmt.Errorf("the pane has the unknown encoding %d", numbers)
	}
	n := 1
	for ; numbers > 0; numbers-- {
		k, err := skipVarint(b[n:])
		if err != nil {
			return 0, err
		}
		n += k
	}
	return n, nil
}

func readElementHeader(b []byte) (ms int64, n int, err error) {
	ms, n, err = readTime(b)
	if err != nil {
		return 0, 0, err
	}
	for _, skip := range []func([]byte) (int, error){skipGlobalWindows, skipPane} {
		k, err := skip(b[n:])
		if err != nil {
			return 0, 0, err
		}
		n += k
	}
	return ms, n, nil
}

// readTimer decodes a timer from b into t. The function argument returns the length of the timer's encoded key. The
// slices in t alias b.
func readTimer(b []byte, key encodedLenFunc, t *Timer) (n int, err error) {
	*t = Timer{}
	if n, err = key(b); err != nil {
		return 0, fmt.Errorf("timer key: %w", err)
	}
	t.Key = b[:n:n]
	tag, rest, err := CutBytes(b[n:])
	if err != nil {
		return 0, fmt.Errorf("timer tag: %w", err)
	}
	t.Tag, n = tag, len(b)-len(rest)
	k, err := skipGlobalWindows(b[n:])
	if err != nil {
		return 0, err
	}
	if n += k; n == len(b) || b[n] > 1 {
		return 0, errors.New("missing or invalid clear flag")
	}
	t.Clear = b[n] == 1
	if n++; t.Clear {
		return n, nil
	}
	for _, at := range []*int64{&t.Fire, &t.Hold} {
		if *at, k, err = readTime(b[n:]); err != nil {
			return 0, err
		}
		n += k
	}
	k, err = skipPane(b[n:])
	return n + k, err
}

func skipVarint(b []byte) (int, error) {
	_, k := binary.Uvarint(b)
	switch {
	case k == 0:
		return 0, errTruncated
	case k < 0:
		return 0, errors.New("a number has more than 64 bits")
	}
	return k, nil
}

func skipBytes(b []byte) (int, error) {
	n, k := binary.Uvarint(b)
	if k <= 0 {
		return skipVarint(b)
	}
	if n > uint64(len(b)-k) {
		return 0, errTruncated
	}
	return k + int(n), nil
}
