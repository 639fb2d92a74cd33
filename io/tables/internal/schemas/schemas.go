// Package schemas converts between JSON and the keys and values that start with the ID of a schema in a registry. A
// [Format] does the conversion for one type of schema, so this package links no library of Avro or Protobuf.
//
// Invariant: data is decoded with the schema that it was written with. An error that the data did not cause is an
// [Unavailable].
package schemas

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"

	"github.com/twmb/franz-go/pkg/sr"

	"github.com/millrace/millrace/internal/sql/value"
	"github.com/millrace/millrace/io/internal/schemaregistry"
	"github.com/millrace/millrace/transforms"
)

// A Format builds the codecs for one type of schema.
type Format struct {
	// Name is the value of the option format.
	Name string
	Type sr.SchemaType
	// Compile returns the codec of the last schema, which may refer to the earlier ones.
	Compile func(schemas []schemaregistry.Schema, opts Options) (Codec, error)
}

// Options are the settings of a table that affect a codec.
type Options struct {
	// Debezium is set for change events.
	Debezium bool
	// Message is the Protobuf message to write. The default is the first one.
	Message string
}

// A Codec converts the data of one schema, without its ID. It is safe for concurrent use, and may call [value.Fail].
type Codec interface {
	// AppendJSON appends the JSON of data to b.
	AppendJSON(b, data []byte) ([]byte, error)
	// AppendBinary appends the encoding of a JSON object to b.
	AppendBinary(b []byte, object string) ([]byte, error)
}

// JSON is the format of JSON with the ID of a JSON Schema. The data is not validated against the schema.
var JSON = Format{"json", sr.TypeJSON, func([]schemaregistry.Schema, Options) (Codec, error) { return jsonCodec{}, nil }}

type jsonCodec struct{}

func (jsonCodec) AppendJSON(b, data []byte) ([]byte, error) { return append(b, data...), nil }
func (jsonCodec) AppendBinary(b []byte, object string) ([]byte, error) {
	return append(b, object...), nil
}

// An Unavailable error means that a schema could not be fetched or used. The record may be valid, and must not be skipped.
type Unavailable struct{ error }

func (e Unavailable) Unwrap() error { return e.error }

// headerBytes is the size of the zero byte and the ID.
const headerBytes = 5

// HasID reports whether data can start with the ID of a schema.
func HasID(data []byte) bool { return len(data) >= headerBytes && data[0] == 0 }

// A Registry caches the codecs of one format. It sends no request before its first use, and is safe for concurrent use.
type Registry struct {
	format  Format
	options Options

	mu     sync.Mutex // serializes requests
	client schemaregistry.Client
	codecs sync.Map // schema ID -> *compiled
}

type compiled struct {
	Codec
	id       uint32
	mismatch error // set if the schema has another type than the format
}

// NewRegistry returns the registry of a format.
func NewRegistry(api *sr.Client, f Format, opts Options) *Registry {
	return &Registry{format: f, options: opts, client: schemaregistry.Client{API: api, Type: f.Type, Imports: f.Type == sr.TypeProtobuf}}
}

// request returns the context for requests. Protobuf schemas are requested as descriptors, which need no parser.
func (r *Registry) request(ctx context.Context) context.Context {
	if r.format.Type == sr.TypeProtobuf {
		return sr.WithParams(ctx, sr.Format("serialized"))
	}
	return ctx
}

// A Decoder converts the data of a registry to JSON. It is not safe for concurrent use.
type Decoder struct {
	Registry *Registry
	last     *compiled
	buffer   []byte
}

// JSON converts data that starts with the ID of its schema. The result is valid until the next call.
func (d *Decoder) JSON(ctx context.Context, data []byte) (_ []byte, err error) {
	defer value.Catch(&err)
	if !HasID(data) {
		return nil, fmt.Errorf("%.20q does not start with a zero byte and a schema ID; check the option format", data)
	}
	id := binary.BigEndian.Uint32(data[1:])
	if d.last == nil || d.last.id != id {
		d.last, err = d.Registry.byID(ctx, id)
		if err != nil {
			return nil, err
		}
	}
	if d.last.mismatch != nil {
		return nil, d.last.mismatch
	}

	d.buffer, err = d.last.AppendJSON(d.buffer[:0], data[headerBytes:])
	if err != nil {
		return nil, fmt.Errorf("the data does not match schema %d: %w", id, err)
	}
	return d.buffer, nil
}

func (r *Registry) byID(ctx context.Context, id uint32) (*compiled, error) {
	if c, ok := r.codecs.Load(id); ok {
		return c.(*compiled), nil
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if c, ok := r.codecs.Load(id); ok {
		return c.(*compiled), nil
	}

	c := &compiled{id: id}
	var unusable error
	mismatch, err := r.client.BindByID(r.request(ctx), int(id), func(schemas []schemaregistry.Schema) error {
		c.Codec, unusable = r.format.Compile(schemas, r.options)
		return unusable
	})
	switch {
	case errors.As(err, new(interface{ NoDeadLetter() })):
		return nil, Unavailable{err}
	case err != nil: // an unknown ID, as in data that starts with a zero byte by chance
		return nil, err
	case unusable != nil:
		return nil, Unavailable{transforms.Permanent(mismatch)}
	case mismatch != nil:
		c.mismatch = fmt.Errorf("%w; check the options format and key_format", mismatch)
	}
	r.codecs.Store(id, c)
	return c, nil
}

// An Encoder converts JSON objects to the data of a subject. It is safe for concurrent use.
type Encoder struct {
	Registry *Registry
	Subject  string
	// Oldest selects the first version of the subject instead of the latest one. Keys need that, because the ID of a new
	// version would change their bytes, and with them their partition.
	Oldest bool

	codec atomic.Pointer[compiled]
}

// Encode returns the data of an object, with the ID of its schema. The first call fetches the schema.
func (e *Encoder) Encode(ctx context.Context, object string) (_ []byte, err error) {
	defer value.Catch(&err)
	if e.codec.Load() == nil {
		if err := e.fetch(ctx); err != nil {
			return nil, transforms.NoDeadLetter(err)
		}
	}

	c := e.codec.Load()
	header := binary.BigEndian.AppendUint32(make([]byte, 1, headerBytes+len(object)), c.id)
	data, err := c.AppendBinary(header, object)
	if err != nil {
		return nil, transforms.Permanent(fmt.Errorf("the row %.200s does not match schema %d of subject %s: %w", object, c.id, e.Subject, err))
	}
	return data, nil
}

func (e *Encoder) fetch(ctx context.Context) error {
	r := e.Registry
	r.mu.Lock()
	defer r.mu.Unlock()
	if e.codec.Load() != nil {
		return nil
	}

	bind := r.client.BindLatest
	if e.Oldest {
		bind = r.client.BindOldest
	}
	var codec Codec
	id, err := bind(r.request(ctx), e.Subject, func(schemas []schemaregistry.Schema) (err error) {
		codec, err = r.format.Compile(schemas, r.options)
		return err
	})
	if err == nil {
		e.codec.Store(&compiled{Codec: codec, id: uint32(id)})
	}
	return err
}
