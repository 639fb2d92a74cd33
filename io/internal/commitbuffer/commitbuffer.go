// Package commitbuffer buffers elements in the checkpoint until they can be committed, like a write-ahead log. It serves
// sinks whose target system has no prepare phase.
//
// The elements written between two checkpoints form a [Batch], which is the writer's entire committable. Invariant:
// a batch holds its elements in write order and has a unique random token.
package commitbuffer

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"reflect"
	"slices"

	"github.com/millrace/millrace/io/internal/stored"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/coder"
)

// A Batch holds the encoded elements that a writer received between two calls of Prepare.
type Batch struct {
	Version int `json:"v"`
	// Token is the batch's unique random ID. It consists of upper-case letters and digits.
	Token    string   `json:"token"`
	Schema   string   `json:"schema"`
	Elements [][]byte `json:"elements"`
	// Ends has the end index of each group of elements that is delivered together, or is nil if there are no groups.
	Ends []int `json:"ends,omitempty"`
	// Count is the number of elements that follow the header. It is 0 in versions 1 and 2.
	Count int `json:"count,omitempty"`
}

// A Codec encodes and decodes the batches of a sink. It takes each element as a *T, where T is the type argument of
// [NewCodec]. It is not generic, so that the sinks that use it need not be.
type Codec struct {
	schema *coder.Schema
	encode func(dst []byte, v any) ([]byte, error)
	decode func(src []byte, v any) (rest []byte, err error)
}

// NewCodec returns a Codec for elements of type T, or an error if T has no coder.
func NewCodec[T any]() (Codec, error) { return codecOf(reflect.TypeFor[T]()) }

//go:noinline
func codecOf(element reflect.Type) (Codec, error) {
	c, err := coder.ForType(element)
	if err != nil {
		return Codec{}, fmt.Errorf("the elements cannot be encoded: %w", err)
	}
	return Codec{schema: c.Schema(), encode: c.Append, decode: c.Decode}, nil
}

// Writer returns a writer that prepares batches.
func (b Codec) Writer() *Writer { return &Writer{codec: b} }

// A Writer is an [UntypedWriter] that prepares batches.
type Writer struct {
	// Bytes is the encoded size of the elements written since the last Prepare.
	Bytes int

	codec    Codec
	elements [][]byte
	scratch  []byte
}

// Write implements [UntypedWriter].
func (w *Writer) Write(_ context.Context, v any, _ *model.Meta) error {
	encoded, err := w.codec.encode(w.scratch[:0], v)
	if err != nil {
		return err
	}
	w.scratch = encoded
	if len(w.elements) == cap(w.elements) { // append would grow a large slice by a quarter, and copy each element five times
		w.elements = slices.Grow(w.elements, len(w.elements))
	}
	w.elements = append(w.elements, slices.Clone(encoded))
	w.Bytes += len(encoded)
	return nil
}

// BufferedBytes lets a runner count the elements toward its memory budget.
func (w *Writer) BufferedBytes() int { return w.Bytes }

// Elements returns the encoded elements that were written since the last Prepare.
func (w *Writer) Elements() [][]byte { return w.elements }

// Replace replaces those elements with others that have the same effect.
func (w *Writer) Replace(elements [][]byte) {
	w.elements = elements
	w.Bytes = 0
	for _, e := range elements {
		w.Bytes += len(e)
	}
}

// Prepare implements [UntypedWriter].
func (w *Writer) Prepare(context.Context) ([]byte, error) {
	if len(w.elements) == 0 {
		return nil, nil
	}
	data := w.codec.Prepare(w.elements, nil)
	w.elements, w.Bytes = nil, 0
	return data, nil
}

// Encode encodes an element for [Codec.Prepare].
func (b Codec) Encode(v any) ([]byte, error) { return b.encode(nil, v) }

// Prepare returns the committable of a batch with a new token. The token is random because checkpoint numbers are not
// unique: a failed checkpoint's number may be reused after a restart.
func (b Codec) Prepare(elements [][]byte, ends []int) []byte {
	return encodeBatch(Batch{Token: rand.Text(), Schema: b.schema.String(), Ends: ends}, elements)
}

// Close implements [UntypedWriter].
func (w *Writer) Close() error { return nil }

// Open decodes a prepared batch and checks that its schema is compatible. With a [TypeError], it still returns the batch.
func (b Codec) Open(data []byte) (batch Batch, err error) {
	if batch, err = decodeBatch(data); err != nil {
		return batch, err
	}
	if n := len(batch.Ends); n > 0 && (batch.Ends[0] < 1 || !slices.IsSorted(batch.Ends) || batch.Ends[n-1] != len(batch.Elements)) {
		return batch, stored.CorruptError("batch", data, errors.New("its groups do not match its elements"))
	}
	if is := b.schema.String(); batch.Schema != is && !b.canDecode(batch.Schema) {
		return batch, &TypeError{Written: batch.Schema, Current: is}
	}
	return batch, nil
}

// canDecode reports whether schema has the same encoding as the elements, differing only in names.
func (b Codec) canDecode(schema string) bool {
	var previous coder.Schema
	return previous.UnmarshalText([]byte(schema)) == nil && coder.SameEncoding(&previous, b.schema)
}

// Decode decodes an element of a batch into v.
func (b Codec) Decode(encoded []byte, v any) error {
	rest, err := b.decode(encoded, v)
	if err == nil && len(rest) > 0 {
		err = fmt.Errorf("%d trailing bytes", len(rest))
	}
	if err != nil {
		return stored.CorruptError("batch", encoded, err)
	}
	return nil
}
