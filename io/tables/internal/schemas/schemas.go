// Package schemas converts between JSON and the keys and values that start with the ID of a schema in a registry. A
// [Format] does the conversion for one type of schema, so this package links no library of Avro or Protobuf.
//
// Invariant: data is decoded with the schema that it was written with, and then resolved against the table's columns. An
// error that the data did not cause is an [Unavailable].
package schemas

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/twmb/franz-go/pkg/sr"

	"github.com/millrace/millrace/internal/sql/value"
	"github.com/millrace/millrace/io/internal/schemaregistry"
	"github.com/millrace/millrace/io/tables/internal/logical"
	"github.com/millrace/millrace/io/tables/internal/service"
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
	// Message is the Protobuf message to read and write. By default, any message is read, and the first one is written.
	Message  string
	Mismatch Mismatch
}

// A Mismatch function returns the error for a value that changes when it is read or written, or nil if the table accepts
// the change. The field is one of the row itself, and not a nested one.
type Mismatch func(field string, isWritten bool, problem, remedy string) error

// ErrOtherMessage marks valid data whose message is not that of [Options].
var ErrOtherMessage = errors.New("the record has another message")

// A Codec converts the data of one schema, without its ID. It is safe for concurrent use, and may call [value.Fail].
type Codec interface {
	// AppendJSON appends the JSON of data to b. It also returns the shape of the data, or nil if the format has none.
	AppendJSON(b, data []byte) ([]byte, *Shape, error)
	// Shapes returns the shapes that data can have, starting with the one that AppendBinary writes.
	Shapes() []*Shape
	// AppendBinary appends the encoding of a JSON object to b.
	AppendBinary(b []byte, object string) ([]byte, error)
}

// JSON is the format of JSON with the ID of a JSON Schema. The data is not validated against the schema.
var JSON = Format{"json", sr.TypeJSON, func([]schemaregistry.Schema, Options) (Codec, error) { return jsonCodec{}, nil }}

type jsonCodec struct{}

func (jsonCodec) Shapes() []*Shape { return nil }

func (jsonCodec) AppendJSON(b, data []byte) ([]byte, *Shape, error) {
	return append(b, data...), nil, nil
}

func (jsonCodec) AppendBinary(b []byte, object string) ([]byte, error) {
	return append(b, object...), nil
}

// An Unavailable error means that a schema could not be fetched or used. The record may be valid, and must not be skipped.
type Unavailable struct{ error }

// Unusable returns the [Unavailable] for an error that a retry would repeat.
func Unusable(err error) error { return Unavailable{transforms.Permanent(err)} }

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
	codecs sync.Map         // schema ID -> *compiled
	shapes map[int][]*Shape // of the versions in a history, by schema ID
}

type compiled struct {
	Codec
	id       uint32
	mismatch error // set if the schema has another type than the format
	// omitted has the key columns that an Encoder does not write.
	omitted []string
}

// NewRegistry returns the registry of a format.
func NewRegistry(api *sr.Client, f Format, opts Options) *Registry {
	client := schemaregistry.Client{API: api, Type: f.Type, Imports: f.Type == sr.TypeProtobuf}
	return &Registry{format: f, options: opts, client: client, shapes: map[int][]*Shape{}}
}

func (r *Registry) compile(schemas []schemaregistry.Schema) (_ Codec, err error) {
	defer value.Catch(&err)
	return r.format.Compile(schemas, r.options)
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
	// buffer and shape describe the last data.
	buffer []byte
	shape  *Shape

	cached   cachedConversion
	resolved []byte

	// splitters has the result of NewSplitter for each schema and reader, and split describes the last call of Split.
	splitters map[splitterKey]schemaSplitter
	split     lastSplit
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

	d.buffer, d.shape, err = d.last.AppendJSON(d.buffer[:0], data[headerBytes:])
	if errors.Is(err, ErrOtherMessage) || errors.As(err, new(service.DeclarationError)) {
		return nil, err
	} else if err != nil {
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
		c.Codec, unusable = r.compile(schemas)
		return unusable
	})
	switch {
	case errors.As(err, new(interface{ NoDeadLetter() })):
		return nil, Unavailable{err}
	case err != nil: // an unknown ID, as in data that starts with a zero byte by chance
		return nil, err
	case unusable != nil:
		return nil, Unusable(mismatch)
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
	// KeyColumns has the columns that are also in the record's key, and therefore need no field.
	KeyColumns        []string
	HasOnlyKeyColumns bool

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
	data, err := c.AppendBinary(header, without(object, c.omitted))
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
		codec, err = r.compile(schemas)
		return err
	})
	if err == nil {
		e.codec.Store(&compiled{Codec: codec, id: uint32(id), omitted: e.omittedColumns(codec)})
	}
	return err
}

// omittedColumns returns the key columns that the schema has no place for.
func (e *Encoder) omittedColumns(codec Codec) []string {
	shapes := codec.Shapes()
	if shapes == nil {
		return nil
	}
	return slices.DeleteFunc(slices.Clone(e.KeyColumns), func(column string) bool {
		return slices.ContainsFunc(shapes[0].alternatives(), func(s *Shape) bool {
			if s.Kind == Record {
				return s.fieldFor(column) != nil
			}
			return s.Kind == Map || e.HasOnlyKeyColumns // a primitive schema holds the only column
		})
	})
}

func without(object string, keys []string) string {
	if len(keys) == 0 {
		return object
	}
	b := append(make([]byte, 0, len(object)), '{')
	for key, member := range value.Members(object) {
		if !slices.Contains(keys, key) {
			b = append(appendKey(logical.Separate(b), key), member...)
		}
	}
	return value.View(append(b, '}'))
}
