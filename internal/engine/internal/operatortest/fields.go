package operatortest

import (
	"bytes"
	"fmt"
	"slices"
	"strings"

	"pgregory.net/rapid"

	"github.com/millrace/millrace/internal/engine/internal/fields"
	"github.com/millrace/millrace/internal/state/backend"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/coder"
)

// This file compares the field-by-field encoding with the coder's encoding of the saved structs.

// Generators of field values.
var (
	AnyTime = rapid.OneOf(
		rapid.SampledFrom([]model.Timestamp{backend.Never, backend.Never - 1, model.MinTimestamp, model.MaxTimestamp, model.EndOfGlobalWindow}),
		rapid.Map(rapid.Int64(), func(n int64) model.Timestamp { return model.Timestamp(n) }))
	// AnyText generates strings with lengths near the boundaries at which the length prefix needs another byte.
	AnyText = rapid.Custom(func(t *rapid.T) string {
		return strings.Repeat("x", rapid.SampledFrom([]int{0, 124, 16378}).Draw(t, "about")+rapid.IntRange(0, 5).Draw(t, "more"))
	})
)

// Coded appends the coder's encoding of v.
func Coded[T any](t *rapid.T, dst []byte, v T) []byte {
	c, err := coder.For[T]()
	if err == nil {
		dst, err = c.Append(dst, &v)
	}
	if err != nil {
		t.Fatal(err)
	}
	return dst
}

// CheckFieldDecoding checks that read decodes the encoding of want, and rejects truncated input. It reuses one struct, as the
// engine does.
func CheckFieldDecoding[S any](t *rapid.T, want S, into *S, read func(*S, *fields.Reader)) {
	b := Coded(t, nil, want)
	r := fields.Reader{Src: b[:rapid.IntRange(0, len(b)-1).Draw(t, "cut")]}
	if read(into, &r); r.Err == nil {
		t.Fatalf("%d of %d bytes are read without an error", len(r.Src), len(b))
	}
	r = fields.Reader{Src: b}
	if read(into, &r); r.Err != nil || len(r.Rest()) > 0 || fmt.Sprint(fieldsOf(*into)) != fmt.Sprint(fieldsOf(want)) {
		t.Fatalf("decoded %+v with %d bytes remaining: %v; want %+v", *into, len(r.Rest()), r.Err, want)
	}
}

// fieldsOf wraps v in an unexported field, so that fmt does not call any String methods in v.
func fieldsOf[T any](v T) any { return struct{ v T }{v} }

// CheckCodecRoundTrip checks that decoding want into entry 0 and encoding it again yields the same bytes.
func CheckCodecRoundTrip(t *rapid.T, form backend.ValueCodec, want []byte) {
	src := append(slices.Clone(want), "next"...)
	if rest, err := form.Decode(src, nil, 0); err != nil || string(rest) != "next" {
		t.Fatalf("Decode left %q unread: %v", rest, err)
	}
	clear(src) // the decoded value must not alias src
	got, err := form.Append([]byte("before"), nil, 0)
	if err != nil || !bytes.Equal(got, append([]byte("before"), want...)) {
		t.Fatalf("Append returned %x: %v; want %x", got, err, want)
	}
}

// CheckRejectsLikeCoder corrupts one byte in the encoding of s. The read function must reject the result if and only if the
// coder does.
func CheckRejectsLikeCoder[S any](t *rapid.T, s S, read func(*S, *fields.Reader)) {
	b := Coded(t, nil, s)
	b[rapid.IntRange(0, len(b)-1).Draw(t, "where")] = rapid.Byte().Draw(t, "damage")
	c, _ := coder.For[S]()
	rest, err := c.Decode(b, new(S))
	r := fields.Reader{Src: b}
	if read(new(S), &r); (err == nil) != (r.Err == nil) || len(rest) != len(r.Rest()) {
		t.Fatalf("the field reader left %d bytes: %v; the coder left %d: %v", len(r.Rest()), r.Err, len(rest), err)
	}
}
