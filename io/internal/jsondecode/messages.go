package jsondecode

import (
	"encoding/json"
	"errors"
	"reflect"
	"sync"
	"time"

	"github.com/millrace/millrace/io/internal/timetext"
)

// defaultDecoders caches decoders by type, because programs may create a codec for each message.
var defaultDecoders sync.Map

// NewMessageDecoder returns a decoder of messages of type t.
func NewMessageDecoder(t reflect.Type, timeLayout string, zone *time.Location, maxDecodedBytes int) *Decoder {
	if timeLayout != "" || zone != nil || maxDecodedBytes != 0 {
		return New(t, Options{Times: timetext.Parser{Layout: timeLayout, Zone: zone}, MaxDecodedBytes: maxDecodedBytes})
	}
	d, ok := defaultDecoders.Load(t)
	if !ok {
		d, _ = defaultDecoders.LoadOrStore(t, New(t, Options{}))
	}
	return d.(*Decoder)
}

// ErrNull is the error for a message that is null, if [IsNullable] is false for its type. Decoding it would silently give
// the zero value.
var ErrNull = errors.New("unexpected JSON null; decode into a pointer")

// IsNull reports whether b is the JSON value null.
func IsNull(b []byte) bool { return string(Trim(b)) == "null" }

// IsNullable reports whether type t can represent null or has its own UnmarshalJSON method.
func IsNullable(t reflect.Type) bool {
	switch t.Kind() {
	case reflect.Pointer, reflect.Map, reflect.Slice, reflect.Interface:
		return true
	}
	return reflect.PointerTo(t).Implements(reflect.TypeFor[json.Unmarshaler]())
}
