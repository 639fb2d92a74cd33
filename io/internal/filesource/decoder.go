package filesource

import (
	"cmp"

	"github.com/millrace/millrace/model"
)

// A Decoder converts the lines of one split to elements. Its arguments are as in the Read method of [source.Reader]. It
// returns io.EOF at the end of the split. Between calls, the cursor must be at the start of the next element.
type Decoder[T any] func(max int, emit func(*T, model.Timestamp)) error

// A BatchDecoder is like a [Decoder], but stores the elements in vs[:n] instead of emitting them. On entry, vs may hold
// values from an earlier call. The n elements count as read even if the decoder returns an error.
type BatchDecoder[T any] func(vs []T) (n int, err error)

const (
	// maxBatchLen is the number of elements that a Decoder requests from a BatchDecoder at once.
	maxBatchLen = 128
	// MaxBatchBytes is the input size at which a batch ends, so that long records are not all in memory at once.
	MaxBatchBytes = 256 << 10
)

//go:noinline
func batchDecoderOf[T any](in *Input, decode Decoder[T]) BatchDecoder[T] {
	var out []T
	collect := func(v *T, _ model.Timestamp) { out = append(out, *v) }
	return func(vs []T) (n int, err error) {
		out = vs[:0]
		for end := in.Offset() + MaxBatchBytes; n < len(vs) && err == nil && in.Offset() < end; n++ {
			err = decode(1, collect)
		}
		n, out = len(out), nil
		return n, err
	}
}

//go:noinline
func decoderOf[T any](fill BatchDecoder[T]) Decoder[T] {
	var batch []T
	return func(max int, emit func(*T, model.Timestamp)) (err error) {
		for max > 0 && err == nil {
			size := min(max, maxBatchLen)
			if len(batch) < size {
				batch = make([]T, size)
			}
			var n int
			n, err = fill(batch[:size])
			for i := range n {
				emit(&batch[i], model.NoTimestamp)
			}
			clear(batch[:n])
			max -= cmp.Or(n, size) // count a fully filtered batch too, so that the loop ends promptly
		}
		return err
	}
}
