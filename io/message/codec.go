package message

import (
	"context"
	"encoding/json"
	"reflect"
	"time"

	"github.com/millrace/millrace/io/internal/jsondecode"
)

// A Codec converts between the bytes of a message and a T. It must be safe for concurrent use.
type Codec[T any] interface {
	// Unmarshal decodes data into v, which is zero. An error that is not caused by the data, such as an unreachable
	// schema registry, must be marked with transforms.NoDeadLetter.
	Unmarshal(ctx context.Context, data []byte, v *T) error
	// Marshal encodes v.
	Marshal(v T) ([]byte, error)
}

// JSONOptions configure the decoding of JSON. They have the same meaning as the options of package jsonio.
type JSONOptions struct {
	// TimeLayout is the layout of all [time.Time] fields: a layout of [time.Parse], or "unix", "unixms", "unixus" or
	// "unixns" for numbers. A struct tag such as `layout:"unixus"` overrides it for one field. Without a layout, ISO 8601
	// and other common spellings are accepted. RFC 3339 is always accepted, and is what Marshal writes.
	TimeLayout string
	// Zone is the time zone of timestamps that have none, and it resolves abbreviations such as CST; nil means UTC.
	Zone *time.Location
	// MaxDecodedBytes limits the estimated memory of the slices, maps and interface values of one message.
	// A larger message is an error, and is not decoded. 0 means 64 MiB.
	MaxDecodedBytes int
}

// JSON returns the codec of values that [json.Unmarshal] and [json.Marshal] support. Decoding differs from
// json.Unmarshal in these ways:
//
//   - A key that matches a field exactly wins over keys that differ in case.
//   - In an interface value, a number that would lose precision as a float64 becomes a [json.Number].
//   - Timestamps need not be RFC 3339, and the decoded size is limited; see [JSONOptions].
//   - A key that is evidently a misspelling of a missing field is an error, unless the field is a pointer or tagged
//     omitempty or omitzero. So is a Unix time in January 1970 that would be recent in a larger unit.
//   - The value null is an error, unless T can be nil.
func JSON[T any]() Codec[T] { return JSONWith[T](JSONOptions{}) }

// JSONWith is [JSON] with options. If they are invalid, decoding returns an error.
func JSONWith[T any](o JSONOptions) Codec[T] {
	t := reflect.TypeFor[T]()
	d := jsondecode.NewMessageDecoder(t, o.TimeLayout, o.Zone, o.MaxDecodedBytes)
	return &jsonCodec[T]{d, jsondecode.IsNullable(t)}
}

type jsonCodec[T any] struct {
	decoder  *jsondecode.Decoder
	nullable bool
}

func (c *jsonCodec[T]) Unmarshal(_ context.Context, data []byte, v *T) error {
	if !c.nullable && jsondecode.IsNull(data) {
		return jsondecode.ErrNull
	}
	return c.decoder.Decode(data, v)
}

func (*jsonCodec[T]) Marshal(v T) ([]byte, error) { return json.Marshal(v) }

// Text returns the codec that passes the bytes of a message through as a string.
func Text() Codec[string] { return textCodec{} }

type textCodec struct{}

func (textCodec) Unmarshal(_ context.Context, data []byte, v *string) error {
	*v = string(data)
	return nil
}

func (textCodec) Marshal(v string) ([]byte, error) { return append([]byte{}, v...), nil }
