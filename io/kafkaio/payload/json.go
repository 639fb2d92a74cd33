package payload

import (
	"encoding/json"
	"fmt"
	"reflect"
	"time"

	"github.com/twmb/franz-go/pkg/sr"

	"github.com/millrace/millrace/io/internal/jsondecode"
)

// JSONOptions configure the decoding of JSON. They have the meaning of [message.JSONOptions].
type JSONOptions struct {
	TimeLayout      string
	Zone            *time.Location
	MaxDecodedBytes int
}

// JSON returns the format of JSON values, which are decoded as by [message.JSON].
func JSON[T any]() Format[T] { return JSONWith[T](JSONOptions{}) }

// JSONWith is [JSON] with options. If they are invalid, decoding returns an error.
func JSONWith[T any](opts JSONOptions) Format[T] {
	target := reflect.TypeFor[T]()
	e, isEnvelope := envelopeOf[T]()
	if isEnvelope {
		target = e.jsonType()
	}
	d, nullable := decoderFor(target, opts), jsondecode.IsNullable(reflect.TypeFor[T]())
	l := schemaCodec[T]{
		func(b []byte) (v T, err error) {
			switch {
			case !nullable && jsondecode.IsNull(b):
				return v, errUnexpectedNull // json.Unmarshal would leave v as it is
			case isEnvelope:
				err = any(&v).(envelope).decodeJSON(d, b)
			default:
				err = d.Decode(b, &v)
			}
			if err != nil && len(b) > 0 && b[0] == 0 {
				err = fmt.Errorf("%w: values that begin with a zero byte were written with a schema registry: use Format.Registered", err)
			}
			return v, err
		},
		func(b []byte, v T) ([]byte, error) {
			text, err := json.Marshal(v)
			if len(b) == 0 {
				return text, err
			}
			return append(b, text...), err
		},
	}
	return Format[T]{
		schemaType: sr.TypeJSON, codecWithoutRegistry: l, keyCanonicalizer: new(keyCanonicalizer),
		codecForSchemas: func([]string) (schemaCodec[T], error) { return l, d.Err() },
	}
}

func decoderFor(t reflect.Type, opts JSONOptions) *jsondecode.Decoder {
	return jsondecode.NewMessageDecoder(t, opts.TimeLayout, opts.Zone, opts.MaxDecodedBytes)
}

// isNull reports whether the value of a record is the JSON value null. With a registry, it skips the schema ID first.
func (f Format[T]) isNull(b []byte) bool {
	if f.registry != nil && len(b) > headerBytes && b[0] == 0 {
		b = b[headerBytes:]
	}
	return f.schemaType == sr.TypeJSON && jsondecode.IsNull(b)
}
